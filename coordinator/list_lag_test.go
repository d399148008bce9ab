package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// While c is away, a write is acknowledged by a and a stand-in, before b has stored it. c returns, and answers a listing sooner than a.
func TestAListingDoesNotRelyOnANodeThatHasJustReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		defer w.close()
		own, _ := w.primaries("k")
		a, b, c := own[0], own[1], own[2]
		w.down[c.id] = true
		w.setFault(func(_, to int, _ string) *fault { return &fault{Lost: to == b.index} })
		if _, err := w.put(a, PutRequest{Key: "k", Write: value("v"), Sloppy: true}); err != nil {
			t.Fatal(err)
		}
		w.comesBack(c)
		w.setFault(func(_, to int, _ string) *fault {
			if to == a.index {
				return &fault{Delay: time.Millisecond}
			}
			return nil
		})
		b.c.peers.SetStandings(nil, map[ring.NodeID]int{a.id: 1, b.id: 1, c.id: 2})
		page, err := b.c.List(t.Context(), ListRequest{Bucket: "b", Limit: 10, R: 2})
		if err != nil || len(page.Keys) != 1 {
			t.Errorf("keys: %v, %v", page.Keys, err)
		}
	})
}
