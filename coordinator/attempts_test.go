package coordinator

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// strand leaves an attempt of a request on one node alone, and cuts that node off.
func (b *busyKey) strand(n *testNode, req PutRequest) {
	b.t.Helper()
	b.setFault(func(_, _ int, endpoint string) *fault {
		return &fault{Lost: endpoint == EndpointMerge}
	})
	if _, err := b.put(n, req); err == nil {
		b.t.Fatal("acknowledged by one replica")
	}
	b.cutOff(n)
}

// An attempt of x stays on c alone. Another write follows, then the retry of x, and then many writes over two days. c returns.
func TestAStrandedAttemptStaysReplaced(t *testing.T) {
	type story struct {
		updates       int
		rereads       bool // as replace=true does
		grouped       bool
		older, marked bool
		returns       bool
	}
	for _, s := range []story{
		{updates: 10}, {updates: 63}, {updates: 100},
		{updates: 1, rereads: true}, {updates: 1, rereads: true, grouped: true}, {updates: 100, rereads: true},
		{updates: 100, older: true, marked: true},
		{updates: 100, older: true, returns: true}, // nothing tells the nodes of the retry
	} {
		t.Run(fmt.Sprintf("%+v", s), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 3)
				defer w.close()
				w.older = s.older
				k := newBusyKey(w, false, 0)
				a, c := k.own[0], k.own[2]
				k.update(a, s.updates)
				x := k.request(k.read(a).Context)
				k.strand(c, x)
				k.update(a, 1)
				if x.Write.Retry = s.marked; s.rereads {
					x.Write.Context, x.Write.ContextRead = k.read(a).Context, true
				}
				if s.grouped {
					x.Bucket, x.W, x.R = "b", 2, 2
					a.c.PutGroup(t.Context(), []PutRequest{x}, func(_ int, _ PutResult, err error) {
						if err != nil {
							t.Error(err)
						}
					})
				} else {
					k.send(a, x)
				}
				k.update(a, 80)
				w.setFault(nil) // c learns nothing by itself
				time.Sleep(48 * time.Hour)
				k.cutOff(c)
				last := k.update(a, 80)
				k.comesBack(c)
				time.Sleep(time.Minute)
				got, err := k.get(a, "k", 3)
				shown := values(got.Object)
				if err != nil || !slices.Contains(shown, string(last.Write.Value)) || len(shown) > 1 != s.returns {
					t.Errorf("the key shows %v; error: %v", shown, err)
				}
			})
		})
	}
}

// x is stored, and its coordinator fails before it answers. The key takes 200 writes before the retry comes.
func TestNodesRememberWhatABusyKeyForgets(t *testing.T) {
	for _, lww := range []bool{false, true} {
		for pause, isNew := range map[time.Duration]bool{time.Second: false, 2 * time.Hour: true} {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 3)
				defer w.close()
				k := newBusyKey(w, lww, 0)
				k.own[1].c.deps.Replaced = nil // the retry's coordinator must ask
				k.update(k.own[0], 70)
				x := k.update(k.own[2], 1)
				k.cutOff(k.own[2])
				k.update(k.own[0], 200)
				k.comesBack(k.own[2])
				time.Sleep(pause)
				k.cutOff(k.own[2])
				if got := k.secondEffect(x); got != isNew {
					t.Errorf("lww=%v, after %v: the retry is a new write: %v", lww, pause, got)
				}
			})
		}
	}
}

// Without a fault no request counts as retried.
func TestFirstAttemptsLeaveNoLastingNote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		defer w.close()
		k := newBusyKey(w, false, 0)
		for i := range 100 {
			k.update(w.nodes[i%4], 1)
		}
		got, err := k.get(k.own[0], "k", 3)
		if err != nil || slices.ContainsFunc(got.Object.Retired, got.Object.Lasts) {
			t.Errorf("notes: %v; error: %v", got.Object.Retired, err)
		}
	})
}

// showsOnly checks that all replicas together show the value of one request.
func (b *busyKey) showsOnly(req PutRequest) {
	b.t.Helper()
	time.Sleep(time.Minute) // suspicions end
	got, err := b.get(b.own[0], "k", 3)
	if live := got.Object.Answer(time.Now().UnixMilli(), b.lww).Live; err != nil || len(live) != 1 || live[0].ID != req.Write.ID {
		b.t.Errorf("the key holds %v, want %s; error: %v", values(got.Object), req.Write.Value, err)
	}
}

// x stays on c with the stamp of c. With the date of the client's slow clock, the later y would lose to that copy.
func TestOneAbsentNodeBackdatesNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		k := newBusyKey(w, true, 0)
		a, c := k.own[0], k.own[2]
		request := func() PutRequest {
			req := k.request(k.read(a).Context)
			req.Sloppy, req.FirstAttempt = true, time.Now().Add(-time.Minute).UnixMilli()
			return req
		}
		k.strand(c, request())
		y := request()
		k.send(a, y)
		k.comesBack(c)
		k.showsOnly(y)
	})
}

// x replaces a retried value, and stays on c, whose clock is fast. No note removes that copy, so the retry needs the same dot.
func TestARetryWithItsClientsContextKeepsItsDot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		k := newBusyKey(w, false, 0)
		a, c := k.own[0], k.own[2]
		retried := k.request(k.read(a).Context)
		retried.Write.Retry = true
		k.send(a, retried)
		synctest.Wait() // c may still be storing the write
		c.ahead = time.Minute
		x := k.request(k.read(a).Context)
		k.strand(c, x)
		k.send(a, x)
		y := k.update(a, 1)
		k.comesBack(c)
		k.showsOnly(y)
	})
}
