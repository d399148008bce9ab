// Command s3 is an S3 store in memory. Its argument is the address at which it listens.
package main

import (
	"log"
	"net/http"
	"os"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

func main() {
	log.Fatal(http.ListenAndServe(os.Args[1], gofakes3.New(s3mem.New(), gofakes3.WithAutoBucket(true)).Server()))
}
