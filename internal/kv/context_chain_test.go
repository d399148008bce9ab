package kv

import (
	"fmt"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

// prune does to the key what the reaper does: from 24 entries on, if 12 can go.
func (w *world) prune() {
	if r := w.record; len(r.Context) >= 24 && len(r.Context)-len(r.Pruned().Context) >= 12 {
		w.record.Object = r.Pruned()
	}
}

// chain writes the key every ten minutes, each time with a new Idempotency-Key and the context of the last answer.
type chain struct {
	*world
	answers []Result // write i sends the context of answers[i]
}

func newChain(t *testing.T) *chain { return &chain{newWorld(t), []Result{{}}} }

func (c *chain) send(i int) Result {
	return c.put(fmt.Sprint("v", i), named(fmt.Sprint("id", i)), after(c.answers[i]))
}

func (c *chain) next() {
	c.clock = c.clock.Add(10 * time.Minute)
	c.answers = append(c.answers, c.send(len(c.answers)-1))
}

// busy makes n writes with Idempotency-Keys, and returns a second copy of the key.
func (w *world) busy(n int) *vclock.Record {
	for i := range n {
		w.clock = w.clock.Add(time.Second)
		w.put("old", replacing, named(fmt.Sprint("id", i)))
	}
	return &vclock.Record{Object: w.record.Object}
}

// through makes a write in another copy. The world's own copy gets the result.
func (w *world) through(other *vclock.Record, value string, options ...option) {
	own := w.record
	w.record = *other
	w.put(value, options...)
	*other = w.record
	w.record = own.Absorb(other.Object)
}

// No node fails. A key has a sibling that a client never reads. The client writes every ten minutes with the context of its last answer, and the reaper
// prunes the key. Ids of long ago must not push out a request that was replaced ten minutes ago, and is sent again.
func TestAChainOfContextsPushesOutNoRequest(t *testing.T) {
	for _, sibling := range []bool{false, true} {
		t.Run(fmt.Sprint("sibling=", sibling), func(t *testing.T) {
			c := newChain(t)
			want := []string{"v140"}
			if sibling {
				c.put("other", named("other"))
				want = append(want, "other")
			}
			for range 141 {
				c.prune()
				c.next()
			}
			c.holds(want...)
			c.send(138)
			c.holds(want...)
		})
	}
}

// A client writes with the context of its last answer, and the reaper prunes the key between the writes. The context brings the pruned entries back,
// so the write must not add one just because the pruned copy has room.
func TestAChainOfContextsDoesNotFillTheClock(t *testing.T) {
	for _, prune := range []bool{false, true} {
		t.Run(fmt.Sprint("pruned=", prune), func(t *testing.T) {
			c := newChain(t)
			for range 300 {
				if prune {
					c.prune()
				}
				c.next()
			}
			c.holds("v299")
		})
	}
}

// Beside a sibling that the client never reads, the context must not grow with each answer until the node refuses it.
func TestAChainOfContextsStaysAContext(t *testing.T) {
	c := newChain(t)
	c.put("other", named("other"))
	for range 1100 {
		c.next()
	}
}

// On a busy key, requests get dots of their coordinators. Replica c misses a DELETE and a PUT that a coordinates. Beside an unseen sibling, the context of
// the PUT's answer must not cover the tombstone, an earlier dot of the same actor, without naming it: c coordinates the client's next write, which
// would remove the tombstone everywhere. The DELETE is sent again.
func TestAnAnswerCoversNoTombstoneThatItDoesNotName(t *testing.T) {
	for earlier, want := range map[int][]string{3: {"other", "v2"}, 64: {"other", "v1", "v2"}} {
		t.Run(fmt.Sprint(earlier, " earlier writes"), func(t *testing.T) {
			w := newWorld(t)
			c := w.busy(earlier)
			w.put("", deleting, named("delete"))
			w.through(c, "other")
			w.through(c, "v2", after(w.put("v1")))
			w.holds(want...)
			w.put("", deleting, named("delete"))
			w.holds(want...)
		})
	}
}

// On a busy key, requests get dots of their coordinators. Replica c misses a PUT x, its DELETE, and a PUT v1, all through a. Beside an unseen sibling,
// the context of v1's answer must not cover x, an earlier dot of the same actor, without naming it. c coordinates the client's next write, and would have
// the digest of a from then on: so its look for x would hear no note. x is sent again through c.
func TestAnAnswerCoversNoReplacedRequestThatItDoesNotName(t *testing.T) {
	for _, sibling := range []bool{false, true} {
		t.Run(fmt.Sprint("sibling=", sibling), func(t *testing.T) {
			w := newWorld(t)
			c := w.busy(64)
			later := func(*Write) { w.clock = w.clock.Add(time.Second) }
			w.put("x", later, named("x"))
			w.put("", later, deleting, named("delete"))
			want := []string{"v2"}
			if sibling {
				w.through(c, "other", later, replacing)
				want = append(want, "other", "v1")
			}
			w.through(c, "v2", later, after(w.put("v1")))
			w.holds(want...)
			if w.record.Digest("b", "k") != c.Digest("b", "k") {
				*c = c.Absorb(w.record.Object) // the look fetches only copies with another digest
			}
			w.through(c, "x", later, named("x"))
			w.holds(want...)
		})
	}
}
