package client_test

import (
	"flag"
	"log"
	"strings"
	"testing"
)

// nodes are the URLs of the cluster that the examples use.
var nodes []string

// TestMain skips the examples unless -nodes names an empty cluster. The tests of this package must not import the server, because
// go mod tidy would download it for every user. TestGoClientExamples in internal/proof/e2e starts a node and runs the examples.
func TestMain(m *testing.M) {
	urls := flag.String("nodes", "", "URLs of an empty cluster for the examples, separated by commas")
	flag.Parse()
	nodes = strings.Split(*urls, ",")
	if *urls == "" {
		skip := "^Example"
		if given := flag.Lookup("test.skip").Value.String(); given != "" {
			skip += "|" + given
		}
		if err := flag.Set("test.skip", skip); err != nil {
			log.Fatal(err)
		}
	}
	m.Run()
}
