package survey

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

func TestAtMostOneClaimOfAStopSucceeds(t *testing.T) {
	three := ringOf(t, 1, 3)
	for seed := range uint64(50) {
		synctest.Test(t, func(t *testing.T) {
			random, all := rand.New(rand.NewPCG(seed, 0)), map[ring.NodeID]*Surveyor{}
			for i := 1; i <= 3; i++ {
				s, delay := surveyor(t, nil, three), time.Duration(1+random.IntN(5))*time.Millisecond
				s.Self, all[id(i)] = id(i), s
				s.Call = func(ctx context.Context, to ring.NodeID, _ string, body []byte) ([]byte, error) {
					time.Sleep(delay)
					return all[to].Serve(ctx, s.Self, body)
				}
			}
			var stops atomic.Int64
			claim := func(s *Surveyor) {
				if s.ClaimStop(s.TakeWithLinks()).Yes {
					stops.Add(1)
				}
			}
			var together sync.WaitGroup
			for _, s := range all {
				together.Go(func() { claim(s) })
			}
			if together.Wait(); stops.Load() == 0 { // refused claims must leave no trace
				claim(all[id(1)])
			}
			if stops.Load() != 1 {
				t.Errorf("seed %d: %d nodes stop", seed, stops.Load())
			}
		})
	}
}

func TestOthersStay(t *testing.T) {
	for name, c := range map[string]struct {
		answers map[int]any
		want    bool
	}{
		"one stays":  {map[int]any{2: Report{Ending: true}}, true},
		"one starts": {map[int]any{2: errDead, 3: doubts(NotReady)}, true},
		"all end":    {map[int]any{2: Report{Ending: true}, 3: Report{Stopping: true}}, false},
		"cut off":    {map[int]any{2: errDead, 3: errFrozen}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := surveyor(t, c.answers, ringOf(t, 1, 3)).TakeWithLinks().OthersStay(); got != c.want {
				t.Errorf("%s: %v", name, got)
			}
		})
	}
}
