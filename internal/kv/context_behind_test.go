package kv

import (
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/vclock"
)

// trio keeps three copies of the key.
type trio struct {
	*world
	copies [3]vclock.Record
}

// at serves a request from the coordinator's copy. The result reaches the other copies that are named.
func (r *trio) at(coordinator int, reaches []int, request func()) {
	r.clock = r.clock.Add(time.Second)
	r.record = r.copies[coordinator]
	request()
	r.copies[coordinator] = r.record
	for _, i := range reaches {
		r.copies[i] = r.copies[i].Absorb(r.record.Object)
	}
}

// showsNoOld checks that a copy which knows all names of the session, and so answers its reads alone, does not hold "old".
func (r *trio) showsNoOld(copy int, s *session.Session, names int) {
	r.t.Helper()
	r.at(copy, nil, func() { r.get(s) })
	if len(r.lastGet.Seen) != names {
		r.t.Fatalf("the session names %d writes, want %d", len(r.lastGet.Seen), names)
	}
	asksOthers := slices.ContainsFunc(r.lastGet.Seen, func(n session.Name) bool { return !n.KnownTo(r.record.Context) })
	if got := values(r.record.Object); !asksOthers && slices.Contains(got, "old") {
		r.t.Errorf("the copy answers alone, with %q", got)
	}
}

// All replicas hold y. Replica a is cut off. Through a, Alice replaces y by z, with an Idempotency-Key, and Bob writes v1 without a context, both with w=1.
// Bob goes on through b with the context of his answer. He has never seen y, so a quorum of b and c must show y or z.
func TestAnAnswerCoversNoValueWithoutWhatReplacedIt(t *testing.T) {
	const a, b, c = 0, 1, 2
	r := &trio{world: newWorld(t)}
	var alice, bob Result
	r.at(a, []int{b, c}, func() { alice = r.put("y") })
	r.at(a, nil, func() { r.put("z", after(alice), named("z")) })
	r.at(a, nil, func() { bob = r.put("v1") })
	r.at(b, []int{c}, func() { r.put("v2", after(bob)) })
	if got := values(r.copies[c].Object); !slices.Contains(got, "y") && !slices.Contains(got, "z") {
		t.Errorf("b and c hold %q: neither y, which three replicas acknowledged, nor what replaced it", got)
	}
}

// All writes have w=2, and c misses three. A session deletes "old" through a, somebody writes "other" through b, and the session writes v1 through a
// without a context. It writes v2 through c with the context of that answer. c must not know every name of the session then, and still hold "old".
func TestASessionIsNotShownWhatItDeletedAfterAChainOfContexts(t *testing.T) {
	const a, b, c = 0, 1, 2
	r, s := &trio{world: newWorld(t)}, new(session.Session)
	var last Result
	r.at(b, []int{a, c}, func() { last = r.put("old") })
	r.at(a, []int{b}, func() { r.put("", deleting, in(s), after(last)) })
	r.at(b, []int{a}, func() { r.put("other") })
	r.at(a, []int{b}, func() { last = r.put("v1", in(s)) })
	r.at(c, []int{a}, func() { r.put("v2", in(s), after(last)) })
	r.showsNoOld(c, s, 3)
}

// All writes have w=2, and c misses two. A session replaces "old" with replace=true, and the answer is lost. Somebody writes "other". The context of
// the retry's answer must not cover the write without "old": the session writes v2 through c, which would then answer its reads alone.
func TestASessionIsNotShownWhatItReplacedAfterARetry(t *testing.T) {
	const a, b, c = 0, 1, 2
	r, s := &trio{world: newWorld(t)}, new(session.Session)
	var retry Result
	r.at(b, []int{a, c}, func() { r.put("old") })
	r.at(a, []int{b}, func() { r.put("v1", replacing, named("v1"), in(new(session.Session))) })
	r.at(b, []int{a}, func() { r.put("other") })
	r.at(a, []int{b}, func() { retry = r.put("v1", replacing, named("v1"), in(s)) })
	r.at(c, []int{a}, func() { r.put("v2", in(s), after(retry)) })
	r.showsNoOld(c, s, 2)
}

// a and c hold "old". A session replaces it through a with replace=true, w=1 and r=1; the answer is lost. Somebody writes "other". The retry's first read
// finds b empty, then a's copy arrives, and the coordinator finds the attempt. The answer's context must not cover v1 without "old": the session
// writes v2 through c, which would then answer its reads alone.
func TestASessionIsNotShownWhatItReplacedWhenOnlyTheCoordinatorFindsTheRetry(t *testing.T) {
	const a, b, c = 0, 1, 2
	r, s := &trio{world: newWorld(t)}, new(session.Session)
	var retry Result
	r.at(a, []int{c}, func() { r.put("old") })
	r.at(a, nil, func() { r.put("v1", replacing, named("v1"), in(new(session.Session))) })
	r.at(a, nil, func() { r.put("other") })
	r.beforeCall(2, func() { r.record = r.copies[b].Absorb(r.copies[a].Object) }) // after the first read
	r.at(b, nil, func() { retry = r.put("v1", replacing, named("v1"), in(s)) })
	r.at(c, nil, func() { r.put("v2", in(s), after(retry)) })
	r.showsNoOld(c, s, 2)
}
