package api

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// holds checks the live values of a key.
func (w *world) holds(key string, want ...string) {
	w.t.Helper()
	w.kv.mu.Lock()
	defer w.kv.mu.Unlock()
	var got []string
	for _, v := range w.kv.records[[2]string{"b", key}].Answer(time.Now().UnixMilli(), false).Live {
		got = append(got, string(v.Value))
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		w.t.Errorf("%s holds %q, want %q", key, got, want)
	}
}

// The answer to a write shows no value, so its context must not cover what another client wrote meanwhile: a client
// that goes on with it would replace a value that nobody has read.
func TestContextOfAWriteCoversNothingUnseen(t *testing.T) {
	w := newWorld(t, Options{})
	w.put("/kv/b/k", "alice")
	bob := w.want(204, "PUT", "/kv/b/k", "bob")
	if bob.Header().Get(headerSiblings) != "2" || bob.Header().Get("ETag") != "" {
		t.Errorf("headers %v", bob.Header())
	}
	token := bob.Header().Get(headerContext)
	w.want(204, "PUT", "/kv/b/k", "bob again", headerContext, token)
	w.holds("k", "alice", "bob", "bob again") // one actor: what covers bob's write covers alice's

	read := w.want(300, "GET", "/kv/b/k", "").Header().Get(headerContext)
	res := w.want(204, "PUT", "/kv/b/k", "one", headerContext, read)
	w.want(204, "PUT", "/kv/b/k", "two", headerContext, res.Header().Get(headerContext))
	w.holds("k", "two")

	// A stale context covers what it covered, and an unseen value stays.
	stale := w.want(204, "PUT", "/kv/b/k", "three", headerContext, read).Header()
	w.want(204, "DELETE", "/kv/b/k", "", headerContext, stale.Get(headerContext))
	w.holds("k", "two", "three")

	shown := w.want(300, "PUT", "/kv/b/k?returnbody=true", "four").Header().Get(headerContext)
	w.want(204, "PUT", "/kv/b/k", "five", headerContext, shown)
	w.holds("k", "five")
}

// A retry tells its client that the write was applied, not what came after it.
func TestContextOfARepeatedWrite(t *testing.T) {
	w := newWorld(t, Options{})
	first := w.want(204, "PUT", "/kv/b/k", "v", headerIdempotency, "one").Header().Get(headerContext)
	w.want(204, "PUT", "/kv/b/k", "newer", headerContext, first)
	again := w.want(204, "PUT", "/kv/b/k", "v", headerIdempotency, "one").Header()
	if again.Get(headerRepeated) != "true" {
		t.Error("not told that it was repeated")
	}
	w.want(204, "PUT", "/kv/b/k", "w", headerContext, again.Get(headerContext))
	w.holds("k", "newer", "w")
}

func TestDeleteOfNothing(t *testing.T) {
	w := newWorld(t, Options{})
	for range 2 {
		res := w.want(204, "DELETE", "/kv/b/k", "").Header()
		if res.Get(headerContext) == "" || res.Get(headerRepeated) != "" {
			t.Errorf("headers %v", res)
		}
		w.want(204, "PUT", "/kv/b/k", "v", headerContext, res.Get(headerContext))
		w.want(204, "DELETE", "/kv/b/k", "")
	}
}

// Whatever is answered about a key with siblings says how many there are.
func TestRefusalsTellSiblings(t *testing.T) {
	w := newWorld(t, Options{})
	w.put("/kv/b/k", "one", headerIdempotency, "used")
	w.put("/kv/b/k", "two")
	for _, c := range []struct {
		status int
		method string
		header []string
	}{
		{412, "GET", []string{"If-Match", `"x"`}},
		{412, "PUT", []string{"If-Match", `"x"`}},
		{412, "DELETE", []string{"If-Match", `"x"`}},
		{422, "PUT", []string{headerIdempotency, "used"}},
	} {
		res := w.want(c.status, c.method, "/kv/b/k", "x", c.header...).Header()
		if res.Get(headerSiblings) != "2" || res.Get(headerContext) != "" {
			t.Errorf("%d %s: headers %v", c.status, c.method, res)
		}
	}
	for range 8 {
		w.put("/kv/b/k", "more")
	}
	if got := w.want(409, "PUT", "/kv/b/k", "x").Header().Get(headerSiblings); got != "10" {
		t.Errorf("at the cap: %q siblings", got)
	}
}

// One request that two coordinators minted is shown once. The context of somebody else's write must cover neither copy:
// covering the one that is not shown retires the request, and with it the one that is.
func TestContextOfAWriteCoversNoHiddenTwin(t *testing.T) {
	w := newWorld(t, Options{})
	w.put("/kv/b/k", "alice", headerIdempotency, "alice-1")

	// The same request, minted by another coordinator at the same moment, has reached this replica.
	id := [2]string{"b", "k"}
	rec := w.kv.records[id]
	twin := rec.Siblings[0]
	twin.Dot = vclock.Dot{Actor: vclock.Actor{Node: ring.NodeID{0, 1}, Birth: vclock.Birth{Millis: 1, Rand: 1}}, Counter: 1}
	rec.Object = vclock.Merge(rec.Object, vclock.Object{Context: vclock.VersionVector{twin.Dot}, Siblings: []vclock.Sibling{twin}})
	w.kv.records[id] = rec

	bob := w.want(204, "PUT", "/kv/b/k", "bob").Header()
	if bob.Get(headerSiblings) != "2" {
		t.Fatalf("headers %v", bob)
	}
	w.want(204, "PUT", "/kv/b/k", "bob again", headerContext, bob.Get(headerContext))
	for _, v := range w.kv.records[id].Answer(0, false).Live {
		if string(v.Value) == "alice" {
			return
		}
	}
	t.Error("alice's value is gone, and bob has never been shown it")
}

// A PUT with replace=true reaches one replica, and its client repeats the PUT. The read finds the first attempt, the coordinator
// does not. Another client has read the first attempt, and replaces the value. The second attempt does not bring the value back.
func TestARepeatedReplaceIsNoSecondWrite(t *testing.T) {
	w := newWorld(t, Options{})
	key := [2]string{"b", "k"}
	w.put("/kv/b/k", "old")
	other := vclock.Record{Object: w.kv.records[key].Object}
	w.put("/kv/b/k?replace=true", "mine", headerIdempotency, "one")
	first := w.kv.records[key]
	read := w.want(http.StatusOK, "GET", "/kv/b/k", "").Header().Get(headerContext)

	calls := 0
	w.kv.block = func(context.Context) {
		if calls++; calls == 2 { // the write, after its read
			w.kv.records[key] = other
		}
	}
	w.put("/kv/b/k?replace=true", "mine", headerIdempotency, "one")
	w.holds("k", "mine")

	w.kv.records[key] = w.kv.records[key].Absorb(first.Object)
	w.put("/kv/b/k", "next", headerContext, read)
	w.holds("k", "next")
}

// The first attempt of a conditional delete reached one replica. Somebody else has written a value beside since. The client
// repeats the delete: the node's read hears the replica with the tombstone, the coordinator's read the two others. The delete is
// acknowledged by these two, and must have deleted there what it named.
func TestARepeatedWriteReplacesWhereItIsAcknowledged(t *testing.T) {
	for name, method := range map[string]string{"delete": "DELETE", "replace": "PUT"} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, Options{})
			id := [2]string{"b", "k"}
			w.put("/kv/b/k", "zero")
			zero := maps.Clone(w.kv.records)
			etag := w.want(200, "GET", "/kv/b/k", "").Header().Get("ETag")
			target, body, headers := "/kv/b/k", "", []string{"Idempotency-Key", "x"}
			if method == "PUT" {
				target, body = target+"?replace=true", "mine"
			} else {
				headers = append(headers, "If-Match", etag)
			}
			w.want(204, method, target, body, headers...)
			first := w.kv.records // of the replica that the first attempt reached

			rest := zero[id]
			rest.Own = vclock.Own{} // another node's
			w.kv.records = map[[2]string]vclock.Record{id: rest}
			w.put("/kv/b/k", "other")
			others := w.kv.records

			calls := 0
			w.kv.block = func(context.Context) {
				if calls++; calls == 1 {
					w.kv.records = map[[2]string]vclock.Record{id: {Object: vclock.Merge(first[id].Object, others[id].Object)}}
				} else {
					w.kv.records = others
				}
			}
			w.want(204, method, target, body, headers...)
			for _, s := range w.kv.records[id].Answer(w.clock.UnixMilli(), false).Live {
				if string(s.Value) == "zero" {
					t.Errorf("%d calls; two replicas have acknowledged the write, and still show what it was to replace", calls)
				}
			}
		})
	}
}

// A PUT with replace=true is slow, and its client sends it again. Bob writes meanwhile. The second attempt reads Bob's value, then the first one is
// stored, beside that value; the second one is answered as repeated. Its context must not cover Bob's value, which nobody has read or replaced.
func TestContextOfARepeatedReplaceCoversNothingUnseen(t *testing.T) {
	w := newWorld(t, Options{})
	calls, late, stored := 0, make(chan struct{}), make(chan struct{})
	slow := make(chan struct{})
	w.kv.block = func(context.Context) {
		switch calls++; calls {
		case 2: // the first attempt has read, and is to be written
			close(slow)
			<-late
		case 5: // the second attempt has read
			close(late)
			<-stored
		}
	}
	go func() {
		defer close(stored)
		w.do("PUT", "/kv/b/k?replace=true", "alice", headerIdempotency, "one")
	}()
	<-slow
	w.put("/kv/b/k", "bob")
	again := w.want(204, "PUT", "/kv/b/k?replace=true", "alice", headerIdempotency, "one").Header()
	w.holds("k", "alice", "bob")
	if again.Get(headerRepeated) != "true" {
		t.Fatalf("not repeated: the test shows nothing: %v", again)
	}
	if tag := again.Get("ETag"); tag != "" {
		t.Errorf("ETag %s names a value that the client has not read", tag)
	}
	w.want(204, "PUT", "/kv/b/k", "alice again", headerContext, again.Get(headerContext))
	w.holds("k", "alice", "alice again", "bob") // the context cannot say what the first attempt has replaced, so it does not cover that attempt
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

	context, _ := seenBy(shown{Answer: both.Answer(1e12, false)}, vclock.Context{}, id, true)
	after := mint(3, both, vclock.Write{Value: []byte("next"), Context: context})
	for _, s := range after.Answer(1e12, false).Live {
		if string(s.Value) == "x" {
			t.Error("the client has replaced x, and x is still there")
		}
	}
}
