package peer

import (
	"context"
	"sync"
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

// A peer that becomes suspected just as its watch ends gets a new watch. Otherwise it would stay suspected for ever.
func TestSuspicionBesideAnAnswer(t *testing.T) {
	var watches sync.WaitGroup
	h := newSuspicion(func(context.Context, ring.NodeID) error { return nil }, func(f func(context.Context)) {
		watches.Go(func() { f(t.Context()) })
	})
	id := ring.NodeID{1}
	for range 2000 {
		var callers sync.WaitGroup
		for range 4 {
			callers.Go(func() {
				for range 200 {
					h.suspect(id)
				}
			})
		}
		callers.Wait()
		watches.Wait()
		if h.suspected(id) {
			t.Fatal("it answers pings, nobody pings it any more, and it is suspected")
		}
	}
}
