package coordinator

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/recall"
	"github.com/dunlindb/dunlin/vclock"
)

// busyKey has clients that read the key "k" and write it again, each time with a new Idempotency-Key. All quorums are strict, w=2 and r=2.
type busyKey struct {
	*world
	own  []*testNode
	lww  bool
	salt int // varies the ids, which are hashes
	n    int
}

func newBusyKey(w *world, lww bool, salt int) *busyKey {
	own, _ := w.primaries("k")
	return &busyKey{world: w, own: own, lww: lww, salt: salt}
}

func (b *busyKey) read(n *testNode) vclock.Answer {
	b.t.Helper()
	got, err := b.get(n, "k", 2)
	if err != nil {
		b.t.Fatal(err)
	}
	return got.Object.Answer(n.now().UnixMilli(), b.lww)
}

func (b *busyKey) request(c vclock.Context) PutRequest {
	b.n++
	req := PutRequest{Key: "k", Write: value(fmt.Sprint("v", b.n)), HasContext: true}
	sum := sha256.Sum256(fmt.Append(nil, b.salt, b.n))
	req.Write.ID = vclock.WriteID{Key: [16]byte(sum[:16]), Body: [16]byte(sum[16:]), Client: true}
	req.Write.Context, req.Write.LastWriteWins = c, b.lww
	return req
}

func (b *busyKey) send(n *testNode, req PutRequest) PutResult {
	b.t.Helper()
	res, err := b.put(n, req)
	if err != nil {
		b.t.Fatal(err)
	}
	time.Sleep(10 * time.Millisecond)
	return res
}

func (b *busyKey) update(n *testNode, times int) (last PutRequest) {
	b.t.Helper()
	for range times {
		last = b.request(b.read(n).Context)
		b.send(n, last)
	}
	return last
}

// secondEffect sends an acknowledged request again, and reports whether its value is shown then.
func (b *busyKey) secondEffect(req PutRequest) bool {
	b.send(b.own[1], req)
	for _, s := range b.read(b.own[1]).Live {
		if s.ID == req.Write.ID {
			return true
		}
	}
	return false
}

// forgetRequests empties each node's memory of requests, as a restart does.
func (b *busyKey) forgetRequests() {
	synctest.Wait()
	for _, n := range b.own {
		n.c.attempts, n.replaced = recall.Attempts{}, recall.Replaced{}
	}
}

// wantNoSecondEffect runs a story with 20 sets of ids, under both policies. The story returns a request that was acknowledged and replaced.
// Each set runs with and without the nodes' memory of requests, because that memory hides what the key has forgotten.
func wantNoSecondEffect(t *testing.T, policies []bool, story func(b *busyKey) PutRequest) {
	for _, lww := range policies {
		t.Run(fmt.Sprint("lww=", lww), func(t *testing.T) {
			const runs = 40
			failed := 0
			for run := range runs {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, 3)
					defer w.close()
					b := newBusyKey(w, lww, run/2)
					req := story(b)
					if run%2 == 1 {
						b.forgetRequests()
					}
					if b.secondEffect(req) {
						failed++
					}
				})
			}
			if failed > 0 {
				t.Errorf("the retry brings the replaced value back in %d of %d runs", failed, runs)
			}
		})
	}
}

// No node fails. A client reads a key that was written 70 times. The reaper prunes its vector. Somebody writes x, and replaces it. Then the
// client writes with its context, which the pruned copy does not cover: so the ids in it are noted again. They must not push out x, which is sent again.
func TestAContextOfBeforeAPruningPushesOutNoRequest(t *testing.T) {
	for _, prune := range []bool{false, true} {
		t.Run(fmt.Sprint("pruned=", prune), func(t *testing.T) {
			wantNoSecondEffect(t, []bool{false}, func(b *busyKey) PutRequest {
				a := b.own[0]
				b.update(a, 70)
				old := b.read(a).Context
				time.Sleep(2 * time.Hour)
				for _, n := range b.own {
					if r := n.records[n.key("k")]; prune {
						r.Object = r.Pruned()
						n.records[n.key("k")] = r
					}
				}
				x := b.update(a, 1)
				b.update(a, 1)
				b.send(a, b.request(old))
				return x
			})
		})
	}
}

// A primary is away while a key is written 70 times, and a client reads it. x is written, and replaced. The primary is back, has no hint yet, and
// coordinates the client's write: it notes the ids of the context. They must not push out x, which is sent again.
func TestAReplicaThatIsBehindPushesOutNoRequest(t *testing.T) {
	for _, away := range []bool{false, true} {
		t.Run(fmt.Sprint("away=", away), func(t *testing.T) {
			wantNoSecondEffect(t, []bool{false, true}, func(b *busyKey) PutRequest {
				a, c := b.own[0], b.own[2]
				if away {
					b.cutOff(c)
				}
				b.update(a, 70)
				old := b.read(a).Context
				x := b.update(a, 1)
				b.update(a, 1)
				b.comesBack(c)
				time.Sleep(5 * time.Second)
				b.send(c, b.unnamed(old))
				return x
			})
		})
	}
}

// x is on a and c. y replaces it on a alone. A client reads y, and replaces it through b, which has neither, while a is away. Only the
// context can tell b and c that x was applied: so contexts need the ids of replaced requests, too.
func TestAContextHandsOnWhatOneReplicaNoted(t *testing.T) {
	wantNoSecondEffect(t, []bool{false, true}, func(k *busyKey) PutRequest {
		a, b := k.own[0], k.own[1]
		k.cutOff(b)
		x := k.update(a, 1)
		k.setFault(func(_, _ int, endpoint string) *fault {
			if endpoint == EndpointMerge {
				return &fault{Lost: true}
			}
			return nil
		})
		if _, err := k.put(a, k.request(k.read(a).Context)); err == nil {
			k.t.Fatal("acknowledged by one replica")
		}
		z := k.unnamed(k.read(a).Context)
		k.comesBack(b)
		k.cutOff(a)
		time.Sleep(5 * time.Second)
		k.send(b, z)
		return x
	})
}

// unnamed is a write without an Idempotency-Key: it does not look first, so no repair is under way.
func (b *busyKey) unnamed(c vclock.Context) PutRequest {
	req := b.request(c)
	req.Write.ID = vclock.WriteID{}
	return req
}

// b is away while x is written, and replaced by nine more writes. b is back, and coordinates a write with a fresh context. Then all digests are equal, so
// b's look for x hears no note of the others: the context must have brought them all.
func TestEqualDigestsHideNoNote(t *testing.T) {
	wantNoSecondEffect(t, []bool{false, true}, func(k *busyKey) PutRequest {
		a, b := k.own[0], k.own[1]
		k.cutOff(b)
		x := k.update(a, 1)
		k.update(a, 9)
		z := k.unnamed(k.read(a).Context)
		k.comesBack(b)
		time.Sleep(5 * time.Second)
		k.send(b, z)
		time.Sleep(time.Minute)
		return x
	})
}

// c is away. A client reads 70 siblings, which somebody else merges. Two hours later x is written, and replaced. c is back, and coordinates the
// client's write. The ids of the siblings must not push out x.
func TestAnOldContextOfSiblingsPushesOutNoRequest(t *testing.T) {
	wantNoSecondEffect(t, []bool{false}, func(k *busyKey) PutRequest {
		a, c := k.own[0], k.own[2]
		k.cutOff(c)
		for range 70 {
			k.send(a, k.request(vclock.Context{}))
		}
		old := k.read(a).Context
		k.update(a, 1)
		time.Sleep(2 * time.Hour)
		x := k.update(a, 1)
		k.update(a, 1)
		k.comesBack(c)
		time.Sleep(5 * time.Second)
		k.send(c, k.unnamed(old))
		return x
	})
}

// A replacing write x reaches a alone. y is acknowledged by all, and replaced by z on a alone. The retry of x comes through a node that is no primary, and
// whose read repairs take 50 ms. Its first read finds x and z. Then a goes down. b and c must get both.
func TestARetryThatOnlyItsFirstReadFindsKeepsAnAcknowledgedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		defer w.close()
		own, edge := w.primaries("k")
		a, b, c := own[0], own[1], own[2]
		must := func(res PutResult, err error) vclock.Context {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			return res.Object.Answer(time.Now().UnixMilli(), false).Context
		}
		request := func(v string, c vclock.Context, w int) PutRequest {
			req := PutRequest{Key: "k", Write: value(v), HasContext: true, W: w}
			if req.Write.Context = c; v == "x" {
				req.Write.ID = clientID(1)
			}
			return req
		}
		old := must(w.put(b, request("old", vclock.Context{}, 3)))
		w.setFault(func(from, to int, endpoint string) *fault {
			switch {
			case from == a.index && endpoint == EndpointMerge:
				return &fault{Lost: true}
			case from == edge.index && (endpoint == EndpointMerge || to == c.index):
				return &fault{Delay: 50 * time.Millisecond}
			}
			return nil
		})
		if _, err := w.put(a, request("x", old, 2)); err == nil {
			t.Fatal("acknowledged by one replica")
		}
		y := must(w.put(b, request("y", old, 3)))
		if _, err := w.put(a, request("z", y, 2)); err == nil {
			t.Fatal("acknowledged by one replica")
		}
		got, err := edge.c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: 2})
		if found, _ := got.Object.Applied(clientID(1)); err != nil || !found {
			t.Fatal(found, err)
		}
		w.setDown(a, true)
		retry := request("x", vclock.Context{}, 2)
		retry.Found = &got
		if res, err := w.put(edge, retry); err != nil || !res.Repeated {
			t.Fatalf("repeated: %t, %v", res.Repeated, err)
		}
		got, err = w.get(b, "k", 2)
		if v := values(got.Object); err != nil || len(v) != 2 || !slices.Contains(v, "x") || !slices.Contains(v, "z") {
			t.Errorf("a strict quorum shows %q, %v", v, err)
		}
	})
}

// a has looked for x, and is slow to mint it. x is sent again through b, and replaced so often that the key forgets it. Then a goes on.
// The nodes have forgotten the first attempt, so b does not pin x.
func TestAnAttemptThatIsSlowAfterItsLookStaysReplaced(t *testing.T) {
	for _, lww := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3)
			defer w.close()
			k := newBusyKey(w, lww, 0)
			a, b := k.own[0], k.own[1]
			x := k.request(vclock.Context{})
			stalled := make(chan struct{})
			a.minting = func() { <-stalled }
			late := k.putMeanwhile(a, x)
			synctest.Wait()
			for _, n := range k.own {
				n.c.attempts = recall.Attempts{}
			}
			k.send(b, x)
			last := k.update(b, 70)
			close(stalled)
			if err := <-late; err != nil {
				t.Fatal(err)
			}
			if live := k.read(a).Live; len(live) != 1 || live[0].ID != last.Write.ID {
				t.Errorf("lww=%t: the key shows %d values, and should show the last one alone", lww, len(live))
			}
		})
	}
}

// The clock of a is a year ahead while it coordinates 70 writes, and is then set right. A week later x is written, replaced once, and sent again at once.
func TestAKeyRemembersRequestsAgainAfterAWrongClock(t *testing.T) {
	wantNoSecondEffect(t, []bool{false, true}, func(k *busyKey) PutRequest {
		a := k.own[0]
		synctest.Wait() // no replica reads its clock
		a.ahead = 365 * 24 * time.Hour
		k.update(a, 70)
		synctest.Wait()
		synctest.Wait() // no replica reads its clock
		a.ahead = 0
		time.Sleep(7 * 24 * time.Hour)
		k.update(a, 1)
		x := k.update(a, 1)
		k.update(a, 1)
		return x
	})
}

// All replicas hold v1. The clock of a is two days behind, and is set right between its look for v2 and the mint.
func TestAClockThatIsSetRightAfterTheLookLosesNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		k := newBusyKey(w, true, 0)
		a, b := k.own[0], k.own[1]
		k.send(b, k.request(vclock.Context{}))
		synctest.Wait() // no replica reads its clock
		a.ahead = -48 * time.Hour
		a.minting = func() { a.ahead = 0 }
		k.send(a, k.request(vclock.Context{}))
		if live := k.read(b).Live; string(live[0].Value) != "v2" {
			t.Errorf("v2 is acknowledged, and a quorum shows %q", live[0].Value)
		}
	})
}
