package kv

import (
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// A retry tells its client that the write was applied, not what came after it.
func TestContextOfARepeatedWrite(t *testing.T) {
	w := newWorld(t)
	w.put("newer", after(w.put("v", named("one"))))
	again := w.put("v", named("one"))
	if !again.Repeated {
		t.Error("the retry is not reported as repeated")
	}
	w.put("w", after(again))
	w.holds("newer", "w")
}

// One request that two coordinators minted is shown once. The context of somebody else's write must cover neither copy:
// covering the one that is not shown retires the request, and with it the one that is.
func TestContextOfAWriteCoversNoHiddenTwin(t *testing.T) {
	w := newWorld(t)
	w.put("alice", named("alice-1"))

	// The same request, minted by another coordinator at the same moment, has reached this replica.
	twin := w.record.Siblings[0]
	twin.Dot = vclock.Dot{Actor: vclock.Actor{Node: ring.NodeID{0, 1}, Birth: vclock.Birth{Millis: 1, Rand: 1}}, Counter: 1}
	w.record.Object = vclock.Merge(w.record.Object, vclock.Object{Context: vclock.VersionVector{twin.Dot}, Siblings: []vclock.Sibling{twin}})

	bob := w.put("bob")
	if len(bob.Live) != 2 {
		t.Fatalf("%d siblings", len(bob.Live))
	}
	w.put("bob again", after(bob))
	if !slices.Contains(values(w.record.Object), "alice") {
		t.Error("alice's value is gone, and bob has never been shown it")
	}
}

// A PUT with replace=true is slow, and its client sends it again. Bob writes meanwhile. The second attempt reads Bob's value, then the first one is
// stored, beside that value; the second one is answered as repeated. Its context must not cover Bob's value, which nobody has read or replaced.
func TestContextOfARepeatedReplaceCoversNothingUnseen(t *testing.T) {
	w := newWorld(t)
	slow, late, stored := make(chan struct{}), make(chan struct{}), make(chan struct{})
	w.beforeCall(2, func() { close(slow); <-late })   // the first attempt has read, and is to be written
	w.beforeCall(5, func() { close(late); <-stored }) // the second attempt has read
	go func() {
		defer close(stored)
		if _, err := w.try("alice", replacing, named("one")); err != nil {
			t.Error(err)
		}
	}()
	<-slow
	w.put("bob")
	again := w.put("alice", replacing, named("one"))
	w.holds("alice", "bob")
	if !again.Repeated {
		t.Fatal("not repeated: the test shows nothing")
	}
	if again.Version != "" {
		t.Errorf("version %s names a value that the client has not read", again.Version)
	}
	w.put("alice again", after(again))
	w.holds("alice", "alice again", "bob") // the context cannot say what the first attempt has replaced, so it does not cover that attempt
}

// Two attempts of a PUT with replace=true have found something else to replace, so they left two copies. A third attempt finds both, and
// a value of another client. Its answer's context covers both copies: the next write of the client replaces the value, and no copy of it stays.
func TestAnAnswerCoversAllCopiesOfItsWrite(t *testing.T) {
	births := uint64(0)
	mint := func(node byte, cur vclock.Record, w vclock.Write) vclock.Record {
		t.Helper()
		m, err := vclock.Minter{
			Node: [16]byte{node}, Incarnation: 1, Now: 1e12, Stamp: vclock.StampAt(1e12), Limits: vclock.DefaultLimits(1 << 20),
			Birth: func() vclock.Birth { births++; return vclock.Birth{Millis: 1e12, Rand: births} },
		}.Mint(cur, w)
		if err != nil {
			t.Fatal(err)
		}
		return m.Record
	}
	seen := func(r vclock.Record) vclock.Context { return r.Answer(1e12, false).Context }
	id := vclock.WriteID{Key: [16]byte{1}, Body: [16]byte{1}, Client: true}
	request := func(r vclock.Record) vclock.Write { // as readFirst and the coordinator complete it
		return vclock.Write{Value: []byte("x"), ID: id, Context: seen(r)}.After(r.Object, 1e12)
	}
	zero := mint(1, vclock.Record{}, vclock.Write{Value: []byte("zero")})
	a := mint(1, zero, request(zero))
	b := mint(2, vclock.Record{Object: zero.Object}, vclock.Write{Value: []byte("z")})
	b = mint(2, b, request(b))
	b = mint(2, b, vclock.Write{Value: []byte("other")})
	both := vclock.Record{Object: vclock.Merge(a.Object, b.Object)}

	context, _ := seenBy(both.Answer(1e12, false), vclock.Context{}, id, true)
	after := mint(3, both, vclock.Write{Value: []byte("next"), Context: context})
	for _, s := range after.Answer(1e12, false).Live {
		if string(s.Value) == "x" {
			t.Error("the client has replaced x, and x is still there")
		}
	}
}

// A session under lww gives its write a context that has only a stamp.
func TestAUnionKeepsALoneStamp(t *testing.T) {
	if got := union(vclock.Context{Stamp: 9}, vclock.Context{Stamp: 3}); got.Stamp != 9 {
		t.Errorf("stamp %d", got.Stamp)
	}
}
