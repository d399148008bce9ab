package coordinator

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/dunlindb/dunlin/vclock"
)

// A primary takes a forwarded write, and its leave ends before it mints. The next primary must coordinate.
func TestAForwardOutlastsItsPrimarysLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		defer w.close()
		own, other := w.primaries("k")
		var first sync.Once
		for _, n := range own {
			n.begins = func() { first.Do(func() { n.left.Store(true) }) }
		}
		if res, err := w.put(other, newBusyKey(w, false, 0).request(vclock.Context{})); err != nil || len(res.Object.Siblings) != 1 {
			t.Errorf("%+v, %v", res, err)
		}
	})
}
