package strong

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/peernet"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// A and B acknowledge a write. A loses it, and must not answer together with C.
func TestOnlyWholeCopiesVote(t *testing.T) {
	for name, flawed := range map[string]Copy{"damaged": {Damaged: true}, "unsynced": {Unsynced: true}, "filling": {Filling: true}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(w *world) {
				a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
				w.set(func() { c.down = true })
				a.must(put("1"))
				w.set(func() { a.held, b.down, c.down = flawed, true, false })
				a.fails(get, peer.CauseUnavailable, false)
				c.fails(get, peer.CauseUnavailable, false)
				c.fails(put("2"), peer.CauseUnavailable, false)
				w.set(func() { b.down = false })
				c.shows("1")
			})
		})
	}
}

func TestBallotsGrowOverReaping(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		a := w.nodes[0]
		a.must(put("1"))
		gone := a.must(register.Op{Kind: register.Delete})
		var late call
		w.set(func() {
			late = w.sent[len(w.sent)-3].call // the accept of the value
			a.held.Object = vclock.Object{}   // this node has not heard of the round
			w.nodes[1].held, w.nodes[2].held = Copy{Round: 2}, Copy{Round: 2}
		})
		for _, n := range w.nodes[1:] {
			n.merge(&late, time.Second, func(r report, err error) {
				if !r.stale || r.round != 2 || err != nil {
					t.Errorf("a late accept got %+v, %v", r, err)
				}
			})
		}
		w.nodes[1].shows("")
		if res := a.must(put("2")); register.Round(res.Version) != 2 || res.Fence <= gone.Version {
			t.Errorf("version %d, fence %d after %d", res.Version, res.Fence, gone.Version)
		}
	})
}

func TestOldVotesDoNotCount(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.meddleWith(func(m message) peernet.Fault {
			if m.is(register.Accepting) && m.call.ballot == 256 {
				return peernet.Fault{Delay: register.VoteLife}
			}
			return delivered
		})
		w.nodes[0].must(put("1"))
		if prepares := w.count(register.Preparing) / 2; prepares != 2 {
			t.Errorf("%d prepares: the late votes were counted", prepares)
		}
	})
}

// change returns the epochs of a change from the primaries A, B, C to A, B, D.
func (w *world) change() (old, both, settled, ended *ring.Epochs) {
	a, b, c, d := w.nodes[0].id, w.nodes[1].id, w.nodes[2].id, w.nodes[3].id
	from, to := ringOf(w.t, 1, a, b, c), ringOf(w.t, 2, a, b, d)
	return epochsOf(w.t, 1, from), epochsOf(w.t, 1, from, to), epochsOf(w.t, 2, from, to), epochsOf(w.t, 2, to)
}

func (w *world) adopt(e *ring.Epochs, nodes ...*node) {
	w.set(func() {
		for _, n := range nodes {
			n.epochs = e
		}
	})
}

func TestEachLiveEpochNeedsAMajority(t *testing.T) {
	inWorld(t, 4, func(w *world) {
		a, b, c, d := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		_, both, _, ended := w.change()
		w.adopt(both, w.nodes...)
		w.set(func() { d.held.Filling, b.down = true, true })
		a.must(put("1")) // a new owner votes while it is filled
		w.set(func() { b.down = false })

		w.meddleWith(func(m message) peernet.Fault {
			if m.is(register.Accepting) && m.to != c {
				return lost
			}
			return delivered
		})
		a.fails(put("unfinished"), peer.CauseUnavailable, true) // only A and C have it
		w.meddleWith(nil)
		time.Sleep(5 * time.Second)
		c.shows("unfinished")

		w.adopt(ended, w.nodes...)
		w.set(func() { d.held.Filling, a.down = false, true })
		d.shows("unfinished")
	})
}

func TestSettledEpochFencesOldRequests(t *testing.T) {
	inWorld(t, 4, func(w *world) {
		a, b, c, d := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		old, _, settled, _ := w.change()
		w.adopt(old, a, b, c)
		w.adopt(settled, d)
		w.set(func() { c.down = true })
		a.must(put("1"))
		w.set(func() { b.merged = func() { b.epochs = settled } }) // while B stores the next accept
		a.must(put("2"))
		if a.Epochs() != settled || register.Ballot(d.copy().Object.Context) == 0 {
			t.Error("the write was acknowledged without the new owner")
		}
	})
}

// C has left with an old value, and has not heard that its epoch has ended. The others have reaped the tombstone.
func TestEndedEpochFencesOldRequests(t *testing.T) {
	inWorld(t, 4, func(w *world) {
		a, b, c, d := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		_, _, settled, ended := w.change()
		w.adopt(settled, w.nodes...)
		a.must(put("deleted"))
		w.adopt(ended, a, b, d)
		w.set(func() { a.held, b.held, d.held = Copy{Round: 2}, Copy{Round: 2}, Copy{Round: 2} })
		w.meddleWith(func(m message) peernet.Fault {
			if m.to == d {
				return peernet.Fault{Delay: hop} // so C's own vote is among the first
			}
			return delivered
		})
		res, failure := c.conduct(context.Background(), &Request{Bucket: "b", Key: "k", Op: lock(time.Minute)})
		if failure != nil || res.Verdict != register.Done {
			t.Errorf("the deleted value is back: %+v, %v", res, failure)
		}
	})
}

func (n *node) copy() (c Copy) {
	n.w.set(func() { c = n.held })
	return c
}

// Whichever clock is wrong, a lock lasts its time, and not much longer.
func TestLockLastsItsTimeWithAWrongClock(t *testing.T) {
	for wrong := range 3 {
		for _, skew := range []time.Duration{-40 * time.Second, 20 * time.Minute} {
			inWorld(t, 3, func(w *world) {
				w.set(func() { w.nodes[wrong].skew = skew })
				w.nodes[0].must(register.Op{Kind: register.Delete, ID: register.ID{Key: [16]byte{1}}}) // leaves a ballot to go on with
				first := w.nodes[0].must(lock(30 * time.Second))
				time.Sleep(29 * time.Second)
				for _, n := range w.nodes {
					n.shows("mine")
					if _, err := n.try(lock(time.Second)); !errors.Is(err, register.ErrMismatch) {
						t.Fatalf("clock %d is off by %v: a second holder got %v", wrong, skew, err)
					}
				}
				time.Sleep(2 * time.Second)
				w.nodes[wrong].shows("")
				if second := w.nodes[1].must(lock(time.Second)); second.Fence <= first.Fence {
					t.Errorf("fence %d after %d", second.Fence, first.Fence)
				}
			})
		}
	}
}

// The lock is granted while only a slow clock and a right one answer.
func TestTTLCountsFromTheLatestClock(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		w.set(func() { a.skew, c.down = -40*time.Second, true })
		a.must(lock(30 * time.Second))
		w.set(func() { a.down, c.down = true, false })
		time.Sleep(29 * time.Second)
		b.shows("mine")
	})
}

// Two clocks are fast. Once they have said that the value is gone, the right clock cannot bring it back.
func TestExpiredValueStaysGone(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		a.must(lock(30 * time.Second))
		w.set(func() { a.skew, b.skew, c.down = time.Minute, time.Minute, true })
		b.shows("")
		w.set(func() { a.down, c.down = true, false })
		c.shows("")
	})
}

// The coordinator of a new cluster has started with a clock of 1970. A lost cluster has given fences up to the present time.
func TestOneSlowClockGivesNoLowFence(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		time.Sleep(time.Hour)
		var lost register.Proposer
		lost.ObserveClock(time.Now().UnixMilli())
		given, _ := lost.Prepare()
		w.locked(func() { w.clockBallots, w.nodes[0].skew = true, -30*365*24*time.Hour })
		if res := w.nodes[0].must(put("1")); res.Fence <= given {
			t.Errorf("the fence %d follows %d", res.Fence, given)
		}
	})
}
