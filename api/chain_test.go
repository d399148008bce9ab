package api

import (
	"fmt"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

// prune does to the key b/k what the reaper does: from 24 entries on, if 12 can go.
func (w *world) prune() {
	id := [2]string{"b", "k"}
	if r := w.kv.records[id]; len(r.Context) >= 24 && len(r.Context)-len(r.Pruned().Context) >= 12 {
		r.Object = r.Pruned()
		w.kv.records[id] = r
	}
}

// chain writes b/k every ten minutes, each time with a new Idempotency-Key and the context of the last answer.
type chain struct {
	*world
	contexts []string // contexts[i] is sent with write i
}

func (c *chain) send(i int) (status int, context, body string) {
	rec := c.do("PUT", "/kv/b/k", fmt.Sprint("v", i), headerIdempotency, fmt.Sprint("id", i), headerContext, c.contexts[i])
	return rec.Code, rec.Header().Get(headerContext), rec.Body.String()
}

func (c *chain) next() {
	c.t.Helper()
	c.clock = c.clock.Add(10 * time.Minute)
	i := len(c.contexts) - 1
	status, context, body := c.send(i)
	if status != 204 {
		c.t.Fatalf("write %d, with a context of %d bytes: %d %s", i+1, len(c.contexts[i]), status, body)
	}
	c.contexts = append(c.contexts, context)
}

// No node fails. A key has a sibling that a client never reads. The client writes every ten minutes with the context of its last answer, and the reaper
// prunes the key. Ids of long ago must not push out a request that was replaced ten minutes ago, and is sent again.
func TestAChainOfContextsPushesOutNoRequest(t *testing.T) {
	for _, sibling := range []bool{false, true} {
		t.Run(fmt.Sprint("sibling=", sibling), func(t *testing.T) {
			c := &chain{newWorld(t, Options{}), []string{""}}
			want := []string{"v140"}
			if sibling {
				c.put("/kv/b/k", "other", headerIdempotency, "other")
				want = append(want, "other")
			}
			for range 140 {
				c.prune()
				c.next()
			}
			c.prune()
			c.next()
			c.holds("k", want...)
			c.send(138)
			c.holds("k", want...)
		})
	}
}

// A client writes with the context of its last answer, and the reaper prunes the key between the writes. The context brings the pruned entries back,
// so the write must not add one just because the pruned copy has room.
func TestAChainOfContextsDoesNotFillTheClock(t *testing.T) {
	for _, prune := range []bool{false, true} {
		t.Run(fmt.Sprint("pruned=", prune), func(t *testing.T) {
			c := &chain{newWorld(t, Options{}), []string{""}}
			for range 300 {
				if prune {
					c.prune()
				}
				c.next()
			}
		})
	}
}

// Beside a sibling that the client never reads, the context must not grow with each answer until the node refuses it.
func TestAChainOfContextsStaysAContext(t *testing.T) {
	c := &chain{newWorld(t, Options{}), []string{""}}
	c.put("/kv/b/k", "other", headerIdempotency, "other")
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
			w := newWorld(t, Options{})
			id := [2]string{"b", "k"}
			for i := range earlier {
				w.clock = w.clock.Add(time.Second)
				w.put("/kv/b/k?replace=true", "old", headerIdempotency, fmt.Sprint("id", i))
			}
			c := vclock.Record{Object: w.kv.records[id].Object}
			throughC := func(write func()) { // a gets c's write
				a := w.kv.records[id]
				w.kv.records[id] = c
				write()
				c = w.kv.records[id]
				w.kv.records[id] = a.Absorb(c.Object)
			}
			w.want(204, "DELETE", "/kv/b/k", "", headerIdempotency, "delete")
			throughC(func() { w.put("/kv/b/k", "other") })
			context := w.put("/kv/b/k", "v1")
			throughC(func() { w.put("/kv/b/k", "v2", headerContext, context) })
			w.holds("k", want...)
			w.want(204, "DELETE", "/kv/b/k", "", headerIdempotency, "delete")
			w.holds("k", want...)
		})
	}
}

// On a busy key, requests get dots of their coordinators. Replica c misses a PUT x, its DELETE, and a PUT v1, all through a. Beside an unseen sibling,
// the context of v1's answer must not cover x, an earlier dot of the same actor, without naming it. c coordinates the client's next write, and would have
// the digest of a from then on: so its look for x would hear no note. x is sent again through c.
func TestAnAnswerCoversNoReplacedRequestThatItDoesNotName(t *testing.T) {
	for _, sibling := range []bool{false, true} {
		t.Run(fmt.Sprint("sibling=", sibling), func(t *testing.T) {
			w := newWorld(t, Options{})
			id := [2]string{"b", "k"}
			for i := range 64 {
				w.clock = w.clock.Add(time.Second)
				w.put("/kv/b/k?replace=true", "old", headerIdempotency, fmt.Sprint("id", i))
			}
			c := vclock.Record{Object: w.kv.records[id].Object}
			throughC := func(write func()) { // a gets c's write
				w.clock = w.clock.Add(time.Second)
				a := w.kv.records[id]
				w.kv.records[id] = c
				write()
				c = w.kv.records[id]
				w.kv.records[id] = a.Absorb(c.Object)
			}
			w.clock = w.clock.Add(time.Second)
			w.put("/kv/b/k", "x", headerIdempotency, "x")
			w.clock = w.clock.Add(time.Second)
			w.want(204, "DELETE", "/kv/b/k", "", headerIdempotency, "delete")
			want := []string{"v2"}
			if sibling {
				throughC(func() { w.put("/kv/b/k?replace=true", "other") })
				want = append(want, "other", "v1")
			}
			context := w.put("/kv/b/k", "v1")
			throughC(func() { w.put("/kv/b/k", "v2", headerContext, context) })
			w.holds("k", want...)
			if a := w.kv.records[id]; a.Digest("b", "k") != c.Digest("b", "k") {
				c = c.Absorb(a.Object) // the look fetches only copies with another digest
			}
			throughC(func() { w.put("/kv/b/k", "x", headerIdempotency, "x") })
			w.holds("k", want...)
		})
	}
}
