package coordinator

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/peernet"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

func (n *testNode) UpdateAsync(_ context.Context, k replica.Key, u replica.Update, applied func(Applied), done func(Applied, error)) (abandon func() bool) {
	n.w.net.Go(func() {
		if n.minting != nil {
			n.minting()
		}
		k = n.stored(k)
		n.mu.Lock()
		round := n.rounds[k.Partition]
		m, err := u.Run(n.minter(), n.records[k], round)
		if err == nil {
			err = n.full // a store knows the size only now
		}
		if err == nil {
			n.records[k] = m.Record
		}
		n.mu.Unlock()
		a := Applied{Object: m.Record.Object, Dot: m.Dot, Existing: m.Existing, Fsynced: true, Round: round}
		if err == nil {
			applied(a)
		}
		done(a, err)
	})
	return func() bool { return false }
}

func (h testHints) Update(ctx context.Context, target ring.NodeID, k replica.Key, u replica.Update, applied func(Applied)) (Applied, error) {
	h.mu.Lock()
	round := h.rounds[k.Partition]
	m, err := u.Run(h.minter(), vclock.Record{Object: h.hints[target][k]}, round)
	h.mu.Unlock()
	if err == nil {
		_, err = h.Put(ctx, target, k, m.Record.Object, round)
	}
	if err != nil {
		return Applied{}, err
	}
	a := Applied{Object: m.Record.Object, Dot: m.Dot, Existing: m.Existing, Fsynced: true, Round: round}
	applied(a)
	return a, nil
}

func changeOf(c crdt.Change, err error) ChangeRequest {
	if err != nil {
		panic(err)
	}
	return ChangeRequest{Bucket: "b", Key: "k", Write: crdt.Write{Change: c}, W: 2, R: 2, ReturnBody: true}
}

func increment(n int64) ChangeRequest { return changeOf(crdt.ParseAdd(strconv.FormatInt(n, 10))) }

func (w *world) change(n *testNode, req ChangeRequest) (PutResult, error) {
	ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Second)
	defer cancel()
	return n.c.Change(ctx, req)
}

// changed does a change that must succeed with the given JSON.
func (w *world) changed(n *testNode, req ChangeRequest, want string) PutResult {
	w.t.Helper()
	res, err := w.change(n, req)
	if got := typedValue(res.Object); err != nil || got != want {
		w.t.Fatalf("the change gave %q, %v; want %q", got, err, want)
	}
	synctest.Wait()
	return res
}

// typedValue is the JSON that a client sees of the objects together, or "".
func typedValue(objects ...vclock.Object) string {
	var all vclock.Object
	for _, o := range objects {
		all = vclock.Merge(all, o)
	}
	now := time.Now().UnixMilli()
	var shown []string
	for _, s := range crdt.Show(all, now).Answer(now, false).Live {
		shown = append(shown, string(s.Value))
	}
	return strings.Join(shown, " and ")
}

// isolate lets no call reach the nodes. Nobody judges them down.
func (w *world) isolate(nodes ...*testNode) {
	w.setFault(func(_, to int, _ string) *fault {
		if slices.Contains(nodes, w.nodes[to]) {
			return &fault{Down: true}
		}
		return nil
	})
}

func TestConcurrentIncrementsThroughAllNodesAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		var all sync.WaitGroup
		for i := range 200 {
			all.Go(func() {
				if _, err := w.change(w.nodes[i%4], increment(1)); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		w.changed(w.nodes[0], increment(0), "200")
	})
}

// The coordinator of a removal has missed the add. It reads R replicas first, so the element goes.
func TestARemovalSeesAnAddThatItsCoordinatorMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		own, _ := w.primaries("k")
		w.isolate(own[2])
		w.changed(own[0], changeOf(crdt.ChangeSet([]string{"milk", "tea"}, nil)), `["milk","tea"]`)
		w.isolate()
		w.changed(own[2], changeOf(crdt.ChangeSet(nil, []string{"milk"})), `["tea"]`)
	})
}

// The first attempt stays on its coordinator. A retry that finds it brings it to W replicas, and one that does not is void later.
func TestARetriedIncrementCountsOnce(t *testing.T) {
	for _, finds := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3)
			own, _ := w.primaries("k")
			req := increment(5)
			req.Write.ID = vclock.WriteID{Key: [16]byte{1}, Client: true}
			w.setFault(func(_, _ int, endpoint string) *fault {
				if endpoint == EndpointMerge {
					return &fault{Err: peernet.ErrStopping}
				}
				return nil
			})
			if _, err := w.change(own[0], req); err == nil {
				t.Fatal("the first attempt was acknowledged")
			}
			if finds {
				w.isolate(own[2])
			} else {
				w.isolate(own[0])
			}
			time.Sleep(time.Millisecond)
			if res := w.changed(own[1], req, "5"); res.Repeated != finds {
				t.Errorf("finds %v: repeated %v", finds, res.Repeated)
			}
			first, second := own[0].copyOf(own[0].key("k")).Object, own[1].copyOf(own[1].key("k")).Object
			if typedValue(second) != "5" || typedValue(first, second) != "5" {
				t.Errorf("finds %v: the retry's coordinator holds %q, both together %q", finds, typedValue(second), typedValue(first, second))
			}
		})
	}
}

// A store has no room for an increment, and gives its dot to the next write. That write must not pass for an attempt of the first.
func TestAnIncrementThatAFullStoreRefusedIsNotRemembered(t *testing.T) {
	for _, fullNodes := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3)
			own, _ := w.primaries("k")
			setFull := func(err error) {
				for _, n := range own[:fullNodes] {
					n.mu.Lock()
					n.full = err
					n.mu.Unlock()
				}
			}
			w.changed(own[0], increment(1), "1")
			req := increment(50)
			req.Write.ID = vclock.WriteID{Key: [16]byte{1}, Client: true}
			setFull(replica.ErrFull)
			if _, err := w.change(own[0], req); (err == nil) != (fullNodes == 1) { // the next primary coordinates, if it can
				t.Fatalf("%d full nodes: %v", fullNodes, err)
			}
			time.Sleep(time.Minute)
			setFull(nil)
			if _, err := w.change(own[0], increment(1)); err != nil {
				t.Fatal(err)
			}
			w.changed(own[0], req, "52")
			w.changed(own[0], increment(1), "53")
		})
	}
}

// A hot key has dropped the receipt, but the coordinator remembers it.
func TestACoordinatorRecognisesALateRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		own, _ := w.primaries("k")
		named := func(i int) ChangeRequest {
			req := increment(1)
			req.Write.ID = vclock.WriteID{Key: [16]byte{byte(i)}, Client: true}
			return req
		}
		for i := 1; i <= 150; i++ {
			w.changed(own[0], named(i), strconv.Itoa(i))
		}
		w.changed(own[0], named(1), "150")
	})
}

// With all primaries down, a fallback applies changes to its hint. A removal could not know what it removes, even if R hints answer.
func TestChangesWithoutPrimaries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		own, other := w.primaries("k")
		sloppy := func(req ChangeRequest) ChangeRequest { req.Sloppy = true; return req }
		before := w.changed(other, changeOf(crdt.ParsePatch([]byte(`{"milk":1}`))), `{"milk":1}`)
		for _, n := range own {
			w.setDown(n, true)
		}
		refused := func(req ChangeRequest) {
			t.Helper()
			_, err := w.change(other, req)
			if q, ok := errors.AsType[*peer.QuorumError](err); !ok || q.Cause != peer.CauseUnavailable || q.Outcome != peer.None {
				t.Fatalf("got %v, want a refusal", err)
			}
		}
		for range 2 { // without hints, and with them
			for _, r := range []int{1, 2} {
				for _, req := range []ChangeRequest{
					changeOf(crdt.Delete(crdt.Document), nil), changeOf(crdt.ParsePatch([]byte(`{"milk":null}`))),
					changeOf(crdt.ParseValue(crdt.Document, []byte(`{}`))),
				} {
					req.R, req.W = r, r
					refused(sloppy(req))
				}
			}
			if res := w.changed(other, sloppy(changeOf(crdt.ParsePatch([]byte(`{"eggs":6}`)))), `{"eggs":6}`); !res.Degraded {
				t.Error("a change that heard no primary is not degraded")
			}
		}

		removal, add := sloppy(changeOf(crdt.ParsePatch([]byte(`{"milk":null}`)))), sloppy(changeOf(crdt.ParsePatch([]byte(`{"tea":2}`))))
		removal.InSession, removal.Hears, add.InSession, add.Hears = true, session.Majority, true, session.Majority
		refused(removal)
		after := w.changed(other, add, `{"eggs":6,"tea":2}`)
		if got := typedValue(before.Object, after.Object); got != `{"eggs":6,"milk":1,"tea":2}` {
			t.Errorf("together: %s", got)
		}
	})
}

// One primary is left, and another node forwards to it. The changes go on, and their results say that the read fell short.
func TestAChangeWhoseReadFellShortIsDegraded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		own, other := w.primaries("k")
		if w.changed(other, changeOf(crdt.ChangeSet([]string{"milk", "tea"}, nil)), `["milk","tea"]`).Degraded {
			t.Error("degraded while all nodes are up")
		}
		w.setDown(own[1], true)
		w.setDown(own[2], true)
		removal, add := changeOf(crdt.ChangeSet(nil, []string{"milk"})), changeOf(crdt.ChangeSet([]string{"jam"}, nil))
		removal.Sloppy, add.Sloppy, add.R = true, true, quorum.All
		if !w.changed(other, removal, `["tea"]`).Degraded || !w.changed(other, add, `["jam","tea"]`).Degraded {
			t.Error("a result is not degraded")
		}
	})
}

// A primary is cut off, and learns that during the read before a write. It may have chosen a stand-in before.
func TestANodeThatWasJustCutOffStoresNothing(t *testing.T) {
	for _, nodes := range []int{3, 4} {
		for _, typed := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, nodes)
				own, _ := w.primaries("k")
				w.setDown(own[2], nodes == 4)
				w.isolate(slices.DeleteFunc(slices.Clone(w.nodes), func(n *testNode) bool { return n == own[0] })...)
				req := increment(1)
				req.Sloppy, req.Write.ID = true, vclock.WriteID{Key: [16]byte{1}, Client: true}
				var err error
				if typed {
					_, err = w.change(own[0], req)
				} else {
					_, err = own[0].c.Put(t.Context(), PutRequest{
						Bucket: "b", Key: "k", Write: vclock.Write{Value: []byte("v"), ID: req.Write.ID}, W: 2, R: 2, Sloppy: true,
					})
				}
				if q, ok := errors.AsType[*peer.QuorumError](err); !ok || q.Outcome != peer.None || !own[0].copyOf(own[0].key("k")).Object.IsZero() {
					t.Errorf("%d nodes, typed %v: %v, and the node holds %+v", nodes, typed, err, own[0].copyOf(own[0].key("k")).Object)
				}
			})
		}
	}
}

// A change has read a value and is held up. The key is deleted, and its tombstone reaped. The old read must not bring the value back.
func TestAChangeReadsAgainAfterAReapRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		own, _ := w.primaries("k")
		w.changed(own[0], increment(100), "100")
		own[0].minting = sync.OnceFunc(func() {
			for _, n := range own {
				k := n.stored(n.key("k"))
				n.mu.Lock()
				delete(n.records, k)
				n.rounds[k.Partition]++
				n.mu.Unlock()
			}
		})
		w.changed(own[0], increment(1), "1")
	})
}

// One primary is a reap round behind, and alone holds a write. The others refuse every read of it, so it coordinates itself.
func TestAPrimaryInAnEarlierRoundDoesNotBlockChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		own, _ := w.primaries("k")
		alone := increment(1)
		alone.W, alone.R = 1, 1
		w.isolate(own[0], own[1])
		w.changed(own[2], alone, "1")
		w.isolate()
		for _, n := range own[:2] {
			n.rounds[n.stored(n.key("k")).Partition] = 1
		}
		time.Sleep(time.Minute) // the suspicions end
		alone.R = quorum.All
		if res := w.changed(own[0], alone, "2"); res.Coordinator != own[2].id {
			t.Errorf("%v has coordinated", res.Coordinator)
		}
	})
}

func TestAForwardedChangeKeepsItsRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		_, other := w.primaries("k")
		w.changed(other, increment(crdt.MaxCount), strconv.Itoa(crdt.MaxCount))
		if calls := w.takeCalls(); !strings.HasSuffix(calls[0], EndpointChange) {
			t.Errorf("calls: %v", calls)
		}
		for want, req := range map[error]ChangeRequest{
			crdt.ErrOverflow:  increment(1),
			crdt.ErrWrongType: changeOf(crdt.ChangeSet([]string{"a"}, nil)),
			crdt.ErrTooLarge:  changeOf(crdt.ParseValue(crdt.Set, []byte(`["`+strings.Repeat("x", crdt.MaxBytes)+`"]`))),
		} {
			if _, err := w.change(other, req); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		}
	})
}

func FuzzDecodeChange(f *testing.F) {
	seed := putMessage{late: true, degraded: true, req: PutRequest{Bucket: "b", Key: "k", W: 2, typed: &typedWrite{
		change: increment(3).Write.Change, inSession: true, hears: session.All, seen: []session.Name{{Key: 1, Actor: 2, Counter: 3, Late: 1}},
	}}}
	for keep, head := range map[bool]byte{false: 0x96, true: 0x97} { // release 0.3 reads an array of 6
		seed.req.typed.keepExpiry = keep
		_, body := seed.forwarding(testScope("b", "k"))
		if m, err := decodeChange(body, testScope); err != nil || !reflect.DeepEqual(m.req.typed, seed.req.typed) || body[0] != head {
			f.Fatalf("%x decoded as %+v, %v", body, m.req.typed, err)
		}
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeChange(b, testScope)
		if err != nil {
			return
		}
		_, b = m.forwarding(testScope(m.req.Bucket, m.req.Key))
		if again, err := decodeChange(b, testScope); err != nil || !reflect.DeepEqual(again.req.typed, m.req.typed) {
			t.Fatalf("%+v became %+v, %v", m.req.typed, again.req.typed, err)
		}
	})
}

// A primary was put back to a release without types. A change that is forwarded to it goes to the next primary.
func TestAChangePassesAnOlderPrimaryBy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		defer w.close()
		own, other := w.primaries("k")
		w.setFault(func(_, to int, endpoint string) *fault {
			if endpoint == EndpointChange && to != own[2].index {
				return &fault{Err: peernet.ErrOlder}
			}
			return nil
		})
		if res, err := w.change(other, increment(1)); err != nil || res.Coordinator != own[2].id {
			t.Errorf("coordinated by %v, %v", res.Coordinator, err)
		}
	})
}
