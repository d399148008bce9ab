package coordinator

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

// replacing gives a request the context of its first read, as package kv does for replace=true.
func replacing(req PutRequest, got *GetResult) PutRequest {
	req.Read, req.HasContext = got, true
	req.Write.Context, req.Write.ContextRead = got.Object.Answer(time.Now().UnixMilli(), req.Write.LastWriteWins).Context, true
	return req
}

// readFirst does the first read of a request with replace=true.
func (b *busyKey) readFirst(n *testNode, req PutRequest, r int) PutRequest {
	b.t.Helper()
	got, err := n.c.Get(b.t.Context(), GetRequest{Bucket: "b", Key: "k", R: r, Precedes: req.Write.ID})
	if err != nil {
		b.t.Fatal(err)
	}
	req.R = r
	return replacing(req, &got)
}

func (b *busyKey) replace(n *testNode, req PutRequest, r int) PutResult {
	b.t.Helper()
	return b.send(n, b.readFirst(n, req, r))
}

// replaceGroup overwrites the keys of groupOf. Each round has other requests.
func (w *world) replaceGroup(n *testNode, keys, round int) []groupResult {
	w.t.Helper()
	reqs, reads := groupOf(keys, true), make([]GetRequest, keys)
	for i := range reqs {
		reqs[i].Write.ID.Key[1] = byte(round)
		reads[i] = GetRequest{Bucket: "b", Key: reqs[i].Key, R: 2, Precedes: reqs[i].Write.ID}
	}
	for i, got := range n.c.GetGroup(w.t.Context(), reads) {
		if got == nil {
			w.t.Fatalf("round %d: read %d has left its group", round, i)
		}
		reqs[i] = replacing(reqs[i], got)
	}
	return w.putGroup(n, reqs)
}

// forgetNotes leaves the node only so many notes of a key, as a write with a short context does. The digest stays.
func (n *testNode) forgetNotes(key string, keep int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	r := n.records[n.key(key)]
	r.Object = r.Purge(n.now().Add(-time.Hour).UnixMilli(), keep)
	n.records[n.key(key)] = r
}

func TestAReplaceReadsOnceAndPinsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		k := newBusyKey(w, false, 0)
		for i := range 100 {
			n, want := w.nodes[i%5], 3
			if n.c.opt.CheckEvery = -1; slices.Contains(k.own, n) {
				want = 1
			}
			w.takeCalls()
			res := k.replace(n, k.request(vclock.Context{}), 2)
			reads := slices.DeleteFunc(w.takeCalls(), func(c string) bool { return !strings.HasSuffix(c, EndpointRead) })
			if len(reads) != want || res.Object.HasPins() || len(res.Object.Siblings) != 1 {
				t.Fatalf("write %d: reads %v, want %d; pins: %v", i, reads, want, res.Object.HasPins())
			}
		}
	})
}

// While a reads for x, b acknowledges another attempt of x, and then c a later write. a hears b before that, and c after.
func TestAReadThatFindsNewsIsNoLook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		k := newBusyKey(w, false, 0)
		a, b, c := k.own[0], k.own[1], k.own[2]
		w.setFault(func(from, to int, endpoint string) *fault {
			if from == a.index && to == c.index {
				return &fault{Delay: 100 * time.Millisecond}
			}
			return &fault{Lost: from != a.index && endpoint == EndpointMerge}
		})
		x := k.request(vclock.Context{})
		x.W, x.R = 1, 1
		go func() {
			time.Sleep(10 * time.Millisecond)
			k.send(b, x)
			k.send(c, PutRequest{Key: "k", Write: value("later"), W: 1})
		}()
		res := k.replace(a, x, 3)
		if got, err := w.get(a, "k", 3); err != nil || !res.Repeated || !slices.Contains(values(got.Object), "later") {
			t.Errorf("the key shows %v; repeated: %v; error: %v", values(got.Object), res.Repeated, err)
		}
	})
}

// The one read tells of an attempt that never left its coordinator.
func TestTheOneReadRecognizesARetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		k := newBusyKey(w, false, 0)
		k.update(k.own[0], 70)
		x := k.request(k.read(k.own[0]).Context)
		k.strand(k.own[2], x)
		if res := k.replace(k.own[0], x, 2); !res.Object.HasPins() {
			t.Error("the retry is not pinned")
		}
	})
}

// Only the other replicas still have the note of x. Their digests are the same as the coordinator's.
func TestTheOneReadGetsNotesThatItsNodeLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		k := newBusyKey(w, false, 0)
		x := k.update(k.own[0], 1)
		k.update(k.own[0], 10)
		k.own[0].forgetNotes("k", 4)
		if res := k.replace(k.own[0], x, 2); !res.Repeated {
			t.Error("the retry is a new write")
		}
	})
}

func TestAWriteLooksAgainUnlessItsFirstReadServes(t *testing.T) {
	for name, x := range map[string]struct {
		change func(*PutRequest)
		looks  bool
	}{
		"nothing changes":     {func(*PutRequest) {}, false},
		"another request":     {func(req *PutRequest) { req.Write.ID.Key[0]++ }, true},
		"too few were heard":  {func(req *PutRequest) { req.R = 3 }, true},
		"the read fell short": {func(req *PutRequest) { req.Read.Degraded = true }, true},
		"other epochs":        {func(req *PutRequest) { req.Read.look.epochs = nil }, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3)
			defer w.close()
			k := newBusyKey(w, false, 0)
			n := k.own[0]
			n.c.opt.CheckEvery = -1
			req := k.readFirst(n, k.request(vclock.Context{}), 2)
			x.change(&req)
			w.takeCalls()
			k.send(n, req)
			if calls := w.takeCalls(); slices.ContainsFunc(calls, func(c string) bool { return strings.HasSuffix(c, EndpointRead) }) != x.looks {
				t.Errorf("%s: calls %q", name, calls)
			}
		})
	}
}

func TestReplacesOfBusyKeysStayGrouped(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, nodes)
			defer w.close()
			for round := range 70 {
				n := w.nodes[round%nodes]
				n.c.opt.CheckEvery = -1
				for i, r := range w.replaceGroup(n, 20, round) {
					if r.err != nil || r.Repeated || r.Object.HasPins() || len(r.Object.Siblings) != 1 {
						t.Fatalf("%d nodes, round %d, write %d: %+v", nodes, round, i, r)
					}
				}
				calls := w.takeCalls()
				single := func(call string) bool { return !strings.HasSuffix(call, "s") }
				if slices.ContainsFunc(calls, single) || nodes == 3 && len(calls) != 3 {
					t.Fatalf("%d nodes, round %d: calls %q", nodes, round, calls)
				}
			}
		})
	}
}

func TestAGroupGetsNotesThatItsNodeLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		n := w.nodes[0]
		n.c.opt.CheckEvery = -1
		for round := range 10 {
			w.replaceGroup(n, 1, round)
		}
		n.forgetNotes("k0", 4)
		w.takeCalls()
		if r, calls := w.replaceGroup(n, 1, 10)[0], w.takeCalls(); r.err != nil || r.Repeated || len(calls) != 3 {
			t.Errorf("a new request: %+v, calls %q", r, calls)
		}
		if r := w.replaceGroup(n, 1, 0)[0]; r.err != nil || !r.Repeated {
			t.Errorf("a retry: %+v", r)
		}
	})
}

// sendIn sends a write alone, or as a group of one.
func (b *busyKey) sendIn(group bool, n *testNode, req PutRequest) {
	b.t.Helper()
	if req.Bucket, req.W = "b", 2; !group {
		b.send(n, req)
	} else if r := b.putGroup(n, []PutRequest{req})[0]; r.err != nil {
		b.t.Fatal(r.err)
	}
}

// The coordinator stalls after the first read of x. Under lww, x must not win over a write that came meanwhile.
func TestAWriteHasTheStampOfItsFirstRead(t *testing.T) {
	for _, group := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3)
			defer w.close()
			k := newBusyKey(w, true, 0)
			x := k.readFirst(k.own[0], k.request(vclock.Context{}), 2)
			time.Sleep(time.Second)
			later := k.update(k.own[1], 1)
			k.sendIn(group, k.own[0], x)
			if got := k.read(k.own[0]).Live[0]; got.ID != later.Write.ID {
				t.Errorf("group %v: %s has won", group, got.Value)
			}
		})
	}
}

// A node has missed ten writes, and coordinates one with a short context. Its own reads with R=1 show nothing of the ten.
func TestAReadThatLacksTheContextDoesNotCompleteIt(t *testing.T) {
	for _, x := range []struct{ group, keyed, condition, replace bool }{
		{group: true}, {group: true, keyed: true}, {keyed: true, condition: true}, {keyed: true, replace: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3)
			defer w.close()
			k := newBusyKey(w, false, 0)
			n := k.own[2]
			first, seen := missTen(w, k.own[0], n)
			req := k.request(seen)
			req.Write.ID.Client, req.Write.ContextRead, req.R = x.keyed, x.replace, 1
			if x.condition || x.replace {
				req.Read = k.readFirst(n, req, 1).Read
			}
			k.sendIn(x.group, n, req)
			own, _ := n.Get(n.key("k"))
			if known, _ := own.Object.Applied(first.Write.ID); !known {
				t.Errorf("%+v: the node lacks the oldest note", x)
			}
		})
	}
}
