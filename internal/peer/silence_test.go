package peer

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// A peer that answers now and then is not doubted, however many calls are open. A peer that falls silent is.
func TestSilenceIsDoubted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		doubts := make(chan time.Duration, 10)
		begin := time.Now()
		s := unansweredCalls{doubt: func(ring.NodeID) { doubts <- time.Since(begin) }, peers: make(map[ring.NodeID]*silence)}
		id := ring.NodeID{1}
		for range 10 {
			s.called(id)
			s.called(id)
			time.Sleep(SlowCall - time.Millisecond)
			s.ended(id, nil)
		}
		last := time.Since(begin)
		if len(doubts) > 0 {
			t.Errorf("doubted after %v", <-doubts)
		}
		time.Sleep(SlowCall)
		if synctest.Wait(); len(doubts) != 1 || <-doubts != last+SlowCall {
			t.Error("not doubted in time")
		}
		for range 10 {
			s.ended(id, nil)
		}
		time.Sleep(10 * SlowCall)
		synctest.Wait()
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(doubts) > 0 || len(s.peers) > 0 {
			t.Error("watched, with nothing to answer")
		}
	})
}
