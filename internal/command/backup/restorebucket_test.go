package backup

import (
	"testing"

	"github.com/dunlindb/dunlin/internal/catalog/buckets"
)

// A backup omits a later property that has its default. A restore must still notice that the target bucket has another value.
func TestEveryPropertyHasItsDefault(t *testing.T) {
	for _, f := range buckets.Features() {
		if _, ok := fixedDefaults[string(f)]; !ok && f != buckets.Regions {
			t.Errorf("add %s to fixedDefaults", f)
		}
	}
}
