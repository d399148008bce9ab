package index

import (
	"os"
	"regexp"
	"testing"
)

// checkedBadger is the version of badger whose source was read against the table in DESIGN.md.
const checkedBadger = "v4.9.6"

// The package relies on behaviour that badger does not document, and tests cannot show all of it. A replace directive fails the test, too.
func TestBadgerIsTheCheckedVersion(t *testing.T) {
	mod, err := os.ReadFile("../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	named := regexp.MustCompile(`github\.com/dgraph-io/badger\S*[ \t]+(\S+)`).FindAllSubmatch(mod, -1)
	if len(named) != 1 || string(named[0][1]) != checkedBadger {
		t.Errorf("go.mod names %q, but this package was checked against badger %s; see \"Updating badger\" in CONTRIBUTING.md", named, checkedBadger)
	}
}
