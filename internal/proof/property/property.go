// Package property runs rapid's property tests with the seed of package tier, so that each run tries the same inputs.
//
// It knows nothing of the product, and owns no goroutine. It is separate from tier, so that users of tier need not import rapid.
package property

import (
	"flag"
	"strconv"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// seed sets rapid's flag, which is the only way to give rapid a seed. With the value 0, rapid draws a new one.
var seed = sync.OnceValue(func() error {
	value := flag.Lookup("rapid.seed").Value
	if value.String() != "0" {
		return nil
	}
	return value.Set(strconv.FormatUint(tier.Seed()+1, 10))
})

// Check is rapid.Check with a fixed seed. The flag -rapid.seed, which a failure prints, overrides that seed. Check is safe for
// concurrent use.
func Check(t *testing.T, holds func(*rapid.T)) {
	t.Helper()
	if err := seed(); err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, holds)
}
