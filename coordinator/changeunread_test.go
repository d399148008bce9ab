package coordinator

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/dunlindb/dunlin/internal/peer"
)

// A change cannot keep an expiry that it has not seen.
func TestKeepTTLNeedsAPrimary(t *testing.T) {
	keep, add := increment(1), increment(1)
	keep.Write.KeepExpiry, keep.Sloppy, add.Sloppy = true, true, true
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		own, other := w.primaries("k")
		for _, n := range own {
			w.setDown(n, true)
		}
		for range 2 { // without hints, and with them
			_, err := w.change(other, keep)
			if q, ok := errors.AsType[*peer.QuorumError](err); !ok || q.Cause != peer.CauseUnavailable || q.Outcome != peer.None {
				t.Errorf("got %v, want a refusal", err)
			}
			if _, err := w.change(other, add); err != nil {
				t.Errorf("a plain increment is refused: %v", err)
			}
		}
	})
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		own, other := w.primaries("k")
		w.setDown(own[1], true)
		w.setDown(own[2], true)
		if res, err := w.change(other, keep); err != nil || !res.Degraded {
			t.Errorf("a new key, with one primary: degraded %v, %v", res.Degraded, err)
		}
	})
}
