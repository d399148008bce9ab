package house

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// Each module in the program is code that users download and must trust. So adding one is a decision, also when another module brings it.
func TestTheLinkedModulesAreTheListedOnes(t *testing.T) {
	const list = "testdata/linked.txt"
	text, err := os.ReadFile(list)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", "{{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}",
		module+"/cmd/dunlin")
	cmd.Env = append(os.Environ(), "GOOS=linux", "GOARCH=amd64")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	listed, linked := strings.Fields(string(text)), slices.Compact(slices.Sorted(strings.FieldsSeq(string(out))))
	for _, m := range linked {
		if !slices.Contains(listed, m) {
			t.Errorf("the program links %s: check its licence, upkeep and size, and add it to %s", m, list)
		}
	}
	for _, m := range listed {
		if !slices.Contains(linked, m) {
			t.Errorf("the program no longer links %s: remove it from %s", m, list)
		}
	}
}
