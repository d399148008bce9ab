package peer

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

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

// The pings of a busy peer wait behind large values, while its other answers arrive.
func TestAPeerThatAnswersOtherCallsIsNotSuspected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, id := newSuspicion(func(ctx context.Context, _ ring.NodeID) error {
			ctx, cancel := context.WithTimeout(ctx, pingTimeout)
			defer cancel()
			<-ctx.Done()
			return ctx.Err()
		}, func(f func(context.Context)) { go f(t.Context()) }), ring.NodeID{1}
		s.doubt(id)
		for range 20 {
			time.Sleep(450 * time.Millisecond)
			s.clear(id)
		}
		if s.failedWithin(id, time.Hour) {
			t.Error("the busy peer was suspected")
		}
		if time.Sleep(2 * time.Second); !s.suspected(id) {
			t.Error("the peer has become silent, and is not suspected")
		}
	})
}
