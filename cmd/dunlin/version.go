package main

import (
	"fmt"
	"runtime"

	"github.com/dunlindb/dunlin/internal/version"
)

type versionCmd struct{}

// Run prints one line.
func (versionCmd) Run(s *streams) error {
	_, err := fmt.Fprintf(s.out, "dunlin %s %s %s/%s\n", version.Get(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
	return err
}
