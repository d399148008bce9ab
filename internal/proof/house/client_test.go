package house

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// In a program that imports client, go mod tidy downloads every module that the package or its tests import.
func TestTheClientNeedsNoModulesOfTheServer(t *testing.T) {
	allowed := []string{module, "github.com/cenkalti/backoff/v5", "github.com/google/go-cmp", "github.com/google/uuid"}
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-test", "-f", "{{with .Module}}{{.Path}}{{end}}", module+"/client").Output()
	modules := slices.Compact(slices.Sorted(strings.FieldsSeq(string(out))))
	if err != nil || !slices.Contains(modules, module) {
		t.Fatalf("go list: %v, %v", modules, err)
	}
	for _, m := range modules {
		if !slices.Contains(allowed, m) {
			t.Errorf("package client or its tests need %s; put tests with real nodes into internal/proof/e2e/goclient_test.go", m)
		}
	}
}
