package api

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

// trio keeps three copies of b/k. A request is served from one of them, and its result reaches the others that are named.
type trio struct {
	*world
	copies [3]vclock.Record
}

func (r *trio) at(coordinator int, reaches []int, request func()) {
	id := [2]string{"b", "k"}
	r.clock = r.clock.Add(time.Second)
	r.kv.records[id] = r.copies[coordinator]
	request()
	r.copies[coordinator] = r.kv.records[id]
	for _, i := range reaches {
		r.copies[i] = r.copies[i].Absorb(r.copies[coordinator].Object)
	}
}

func (r *trio) read(from ...int) (values []string) {
	var o vclock.Object
	for _, i := range from {
		o = vclock.Merge(o, r.copies[i].Object)
	}
	for _, s := range o.Answer(r.clock.UnixMilli(), false).Live {
		values = append(values, string(s.Value))
	}
	slices.Sort(values)
	return values
}

// All replicas hold y. Replica a is cut off. Through a, Alice replaces y by z, with an Idempotency-Key, and Bob writes v1 without a context, both with w=1.
// Bob goes on through b with the context of his answer. He has never seen y, so a quorum of b and c must show y or z.
func TestAnAnswerCoversNoValueWithoutWhatReplacedIt(t *testing.T) {
	const a, b, c = 0, 1, 2
	r := &trio{world: newWorld(t, Options{})}
	var alice, bob string
	r.at(a, []int{b, c}, func() { alice = r.put("/kv/b/k?w=3", "y") })
	r.at(a, nil, func() { r.put("/kv/b/k?w=1", "z", headerContext, alice, headerIdempotency, "z") })
	r.at(a, nil, func() { bob = r.put("/kv/b/k?w=1", "v1") })
	r.at(b, []int{c}, func() { r.put("/kv/b/k", "v2", headerContext, bob) })
	if got := r.read(b, c); !slices.Contains(got, "y") && !slices.Contains(got, "z") {
		t.Errorf("b and c hold %q: neither y, which three replicas acknowledged, nor what replaced it", got)
	}
}

// All writes have w=2, and c misses three. A session deletes "old" through a, somebody writes "other" through b, and the session writes v1 through a
// without a context. It writes v2 through c with the context of that answer. c must not know every name of the session then, and still hold "old".
func TestASessionIsNotShownWhatItDeletedAfterAChainOfContexts(t *testing.T) {
	const a, b, c = 0, 1, 2
	r := &trio{world: newWorld(t, Options{})}
	text, context := "new", ""
	send := func(status int, method, target, body, with string) func() {
		return func() {
			h := r.want(status, method, target, body, "Dunlin-Session", text, headerContext, with).Header()
			text, context = h.Get("Dunlin-Session"), h.Get(headerContext)
		}
	}
	r.at(b, []int{a, c}, func() { context = r.put("/kv/b/k?w=3", "old") })
	r.at(a, []int{b}, send(204, "DELETE", "/kv/b/k", "", context))
	r.at(b, []int{a}, func() { r.put("/kv/b/k", "other") })
	r.at(a, []int{b}, send(204, "PUT", "/kv/b/k", "v1", ""))
	r.at(c, []int{a}, send(204, "PUT", "/kv/b/k", "v2", context))
	r.at(c, nil, func() { r.do("GET", "/kv/b/k?r=1", "", "Dunlin-Session", text) })
	get := r.kv.gets[len(r.kv.gets)-1]
	if len(get.Seen) != 3 {
		t.Fatalf("the session names %d writes", len(get.Seen))
	}
	for _, n := range get.Seen {
		if !n.KnownTo(r.copies[c].Context) {
			return // the coordinator asks the others
		}
	}
	if got := r.read(c); slices.Contains(got, "old") {
		t.Errorf("c answers alone (hears %v), with %q", get.Hears, got)
	}
}

// All writes have w=2, and c misses two. A session replaces "old" with replace=true, and the answer is lost. Somebody writes "other". The context of
// the retry's answer must not cover the write without "old": the session writes v2 through c, which would then answer its reads alone.
func TestASessionIsNotShownWhatItReplacedAfterARetry(t *testing.T) {
	const a, b, c = 0, 1, 2
	r := &trio{world: newWorld(t, Options{})}
	var text, context string
	replace := func() {
		h := r.want(204, "PUT", "/kv/b/k?replace=true", "v1", "Dunlin-Session", "new", headerIdempotency, "v1").Header()
		text, context = h.Get("Dunlin-Session"), h.Get(headerContext)
	}
	r.at(b, []int{a, c}, func() { r.put("/kv/b/k?w=3", "old") })
	r.at(a, []int{b}, replace)
	r.at(b, []int{a}, func() { r.put("/kv/b/k", "other") })
	r.at(a, []int{b}, replace)
	r.at(c, []int{a}, func() {
		text = r.want(204, "PUT", "/kv/b/k", "v2", "Dunlin-Session", text, headerContext, context).Header().Get("Dunlin-Session")
	})
	r.at(c, nil, func() { r.do("GET", "/kv/b/k?r=1", "", "Dunlin-Session", text) })
	get := r.kv.gets[len(r.kv.gets)-1]
	if len(get.Seen) != 2 {
		t.Fatalf("the session names %d writes", len(get.Seen))
	}
	for _, n := range get.Seen {
		if !n.KnownTo(r.copies[c].Context) {
			return // the coordinator asks the others
		}
	}
	if got := r.read(c); slices.Contains(got, "old") {
		t.Errorf("c answers alone (hears %v), with %q", get.Hears, got)
	}
}

// a and c hold "old". A session replaces it through a with replace=true, w=1 and r=1; the answer is lost. Somebody writes "other". The retry's first read
// finds b empty, then a's copy arrives, and the coordinator finds the attempt. The answer's context must not cover v1 without "old": the session
// writes v2 through c, which would then answer its reads alone.
func TestASessionIsNotShownWhatItReplacedWhenOnlyTheCoordinatorFindsTheRetry(t *testing.T) {
	const a, b, c = 0, 1, 2
	r := &trio{world: newWorld(t, Options{})}
	var text, token string
	replace := func() {
		h := r.want(204, "PUT", "/kv/b/k?replace=true&w=1&r=1", "v1", "Dunlin-Session", "new", headerIdempotency, "v1").Header()
		text, token = h.Get("Dunlin-Session"), h.Get(headerContext)
	}
	r.at(a, []int{c}, func() { r.put("/kv/b/k", "old") })
	r.at(a, nil, replace)
	r.at(a, nil, func() { r.put("/kv/b/k?w=1", "other") })
	calls := 0
	r.kv.block = func(context.Context) {
		if calls++; calls == 2 { // after the first read
			r.kv.records[[2]string{"b", "k"}] = r.copies[b].Absorb(r.copies[a].Object)
		}
	}
	r.at(b, nil, replace)
	r.at(c, nil, func() {
		text = r.want(204, "PUT", "/kv/b/k?w=1", "v2", "Dunlin-Session", text, headerContext, token).Header().Get("Dunlin-Session")
	})
	r.at(c, nil, func() { r.do("GET", "/kv/b/k?r=1", "", "Dunlin-Session", text) })
	get := r.kv.gets[len(r.kv.gets)-1]
	for _, n := range get.Seen {
		if !n.KnownTo(r.copies[c].Context) {
			return // the coordinator asks the others
		}
	}
	if got := r.read(c); slices.Contains(got, "old") {
		t.Errorf("c answers alone (hears %v, %d names), with %q", get.Hears, len(get.Seen), got)
	}
}
