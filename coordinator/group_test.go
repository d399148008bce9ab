package coordinator

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/vclock"
)

// groupOf returns writes of the keys k0, k1 and so on.
func groupOf(n int, idempotent bool) []PutRequest {
	reqs := make([]PutRequest, n)
	for i := range reqs {
		reqs[i] = PutRequest{Bucket: "b", Key: fmt.Sprint("k", i), Write: value("v"), W: 2, R: 2, Sloppy: true}
		reqs[i].Write.ID.Key[0], reqs[i].Write.ID.Client = byte(i+1), idempotent
	}
	return reqs
}

type groupResult struct {
	PutResult
	err   error
	took  time.Duration
	calls int
}

// putGroup returns when the group's work in the background has ended, too.
func (w *world) putGroup(n *testNode, reqs []PutRequest) []groupResult {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Second)
	defer cancel()
	results, began := make([]groupResult, len(reqs)), time.Now()
	n.c.PutGroup(ctx, reqs, func(i int, res PutResult, err error) {
		results[i] = groupResult{res, err, time.Since(began), results[i].calls + 1}
	})
	for i, r := range results {
		if r.calls != 1 {
			w.t.Fatalf("write %d has %d results", i, r.calls)
		}
	}
	time.Sleep(3 * replicaTimeout)
	synctest.Wait() // orders the last replicas' writes before what the test does next
	return results
}

// writes counts the values of a key that all primaries hold together, and the primaries that hold any.
func (w *world) writes(key string) (siblings, holders int) {
	var all vclock.Object
	own, _ := w.primaries(key)
	for _, n := range own {
		n.mu.Lock()
		if o := n.records[n.key(key)].Object; !o.IsZero() {
			all, holders = vclock.Merge(all, o), holders+1
		}
		n.mu.Unlock()
	}
	return len(values(all)), holders
}

func TestAGroupSendsOneMessageToEachPeer(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		for _, idempotent := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				w, reqs := newWorld(t, nodes), groupOf(100, idempotent)
				for i, r := range w.putGroup(w.nodes[0], reqs) {
					if siblings, holders := w.writes(reqs[i].Key); r.err != nil || r.Acks != 2 || r.Repeated || siblings != 1 || holders != 3 {
						t.Fatalf("write %d: %+v, %d values on %d primaries", i, r, siblings, holders)
					}
				}
				calls := w.takeCalls()
				slices.Sort(calls)
				single := func(call string) bool { return !strings.HasSuffix(call, "s") }
				if slices.ContainsFunc(calls, single) || len(slices.Compact(slices.Clone(calls))) != len(calls) {
					t.Errorf("%d nodes, idempotent %v: calls %q", nodes, idempotent, calls)
				}
			})
		}
	}
}

func TestARepeatedGroupWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, reqs := newWorld(t, 5), groupOf(20, true)
		w.putGroup(w.nodes[0], reqs[:10])
		reqs[0].Write.ID.Body[0]++
		for i, r := range w.putGroup(w.nodes[1], reqs) {
			siblings, _ := w.writes(reqs[i].Key)
			reused := errors.Is(r.err, vclock.ErrIDReused)
			if reused != (i == 0) || !reused && (r.err != nil || r.Repeated != (i < 10)) || siblings != 1 {
				t.Errorf("write %d: %+v, %d values", i, r, siblings)
			}
		}
	})
}

func TestAGroupLeavesHints(t *testing.T) {
	for _, known := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w, reqs := newWorld(t, 5), groupOf(40, true)
			away := w.nodes[4]
			w.setDown(away, known)
			w.setFault(func(_, to int, _ string) *fault {
				if to == away.index {
					return &fault{Down: true}
				}
				return nil
			})
			for i, r := range w.putGroup(w.nodes[0], reqs) {
				_, holders := w.writes(reqs[i].Key)
				if hints := w.hinted(away, reqs[i].Key); r.err != nil || holders+hints != 3 {
					t.Errorf("known %v, write %d: %+v, on %d primaries and in %d hints", known, i, r, holders, hints)
				}
			}
		})
	}
}

func TestADamagedCopyConcernsOneWriteOfAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, reqs := newWorld(t, 3), groupOf(5, false)
		asked := w.nodes[0]
		asked.corrupt[asked.key("k2")] = true
		for i, r := range w.putGroup(asked, reqs) {
			if siblings, _ := w.writes(reqs[i].Key); r.err != nil || siblings != 1 || (r.Coordinator == asked.id) == (i == 2) {
				t.Errorf("write %d: %+v, %d values", i, r, siblings)
			}
		}
	})
}

func TestAStuckWriteDoesNotHoldUpItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, reqs := newWorld(t, 3), groupOf(5, false)
		reqs[0].W = 3
		w.setFault(func(_, to int, endpoint string) *fault {
			if to == 2 && endpoint == EndpointMerges {
				return &fault{Delay: 5 * time.Second}
			}
			return nil
		})
		for i, r := range w.putGroup(w.nodes[0], reqs) {
			if (r.err != nil) != (i == 0) || i > 0 && r.took > maxGroupPatience {
				t.Errorf("write %d: %+v", i, r)
			}
		}
	})
}

// Whatever happens to the messages, no write is minted twice, an acknowledged one is stored, and one with the outcome none is not.
func TestAGroupUnderFaults(t *testing.T) {
	for seed := range tier.AllSeeds(200) {
		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 0))
			w, reqs := newWorld(t, 5), groupOf(12, false)
			for i := range reqs {
				reqs[i].Write.ID.Client, reqs[i].Sloppy = rnd.IntN(2) == 0, false
			}
			if rnd.IntN(3) == 0 {
				w.nodes[rnd.IntN(5)].full = replica.ErrFull
			}
			faults := []*fault{
				{Down: true}, {Lost: true}, {AnswerLost: true}, {Broken: true}, {Delay: 400 * time.Millisecond}, {Delay: 3 * time.Second},
			}
			w.setFault(func(int, int, string) *fault {
				if i := rnd.IntN(4 * len(faults)); i < len(faults) {
					return faults[i]
				}
				return nil
			})
			for i, r := range w.putGroup(w.nodes[0], reqs) {
				siblings, holders := w.writes(reqs[i].Key)
				q, _ := errors.AsType[*peer.QuorumError](r.err)
				if siblings > 1 || r.err == nil && holders < 2 || r.err != nil && (q == nil || q.Outcome == peer.None && holders > 0) {
					t.Errorf("seed %d, write %d: %+v, %d values on %d primaries", seed, i, r, siblings, holders)
				}
			}
		})
	}
}

func TestAGroupReadsOnlyWhatTheReplicasAgreeOn(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		synctest.Test(t, func(t *testing.T) {
			w, puts := newWorld(t, nodes), groupOf(30, false)
			puts[0].Write.Value = make([]byte, maxGrouped+1)
			w.putGroup(w.nodes[0], puts[:20])
			lacking, _ := w.primaries("k1")
			delete(lacking[1].records, lacking[1].key("k1"))
			damaged, _ := w.primaries("k2")
			damaged[1].incomplete[damaged[1].key("k2")] = true
			var reqs []GetRequest
			for _, p := range puts {
				reqs = append(reqs, GetRequest{Bucket: "b", Key: p.Key, R: 3})
			}
			w.takeCalls()
			for i, got := range w.nodes[0].c.GetGroup(t.Context(), reqs) {
				if (got == nil) != (i < 3) || got != nil && (got.Acks != 3 || slices.Equal(values(got.Object), []string{"v"}) != (i < 20)) {
					t.Errorf("%d nodes, read %d: %+v", nodes, i, got)
				}
			}
			if calls := w.takeCalls(); len(calls) != nodes-1 {
				t.Errorf("calls %q", calls)
			}
		})
	}
}

func TestAGroupAvoidsASlowReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, reqs := newWorld(t, 3), []GetRequest{{Bucket: "b", Key: "k", R: 2}}
		w.setFault(func(_, to int, endpoint string) *fault {
			if to == 1 && endpoint == EndpointReads {
				return &fault{Delay: time.Second}
			}
			return nil
		})
		for _, answered := range []bool{false, true} {
			if got := w.nodes[0].c.GetGroup(t.Context(), reqs)[0]; (got != nil) != answered {
				t.Errorf("%+v, want an answer: %v", got, answered)
			}
		}
		time.Sleep(time.Second)
	})
}

func TestAPanicReachesTheCallerOfInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var done atomic.Int64
		defer func() {
			if v := recover(); v == nil || done.Load() != 2 {
				t.Errorf("recovered %v after %d calls", v, done.Load())
			}
		}()
		inTurn([]int{0, 1, 2}, time.Second, func(i int) {
			if time.Sleep(time.Minute); i == 1 {
				panic("a bug")
			}
			done.Add(1)
		})
	})
}

func FuzzGroupMessages(f *testing.F) {
	f.Add(encodeGroup([][]byte{(&readMessage{bucket: "b", key: "k"}).encode(), (&readMessage{}).encode()}))
	f.Add(encodeReplies([]reply{{body: repliedStored}, {err: errNoPrimary}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if messages, err := decodeGroup(b, decodeRead); err == nil && (len(messages) == 0 || len(messages) > MaxGroup) {
			t.Errorf("a group of %d", len(messages))
		}
		if replies := repliesOf(2, b, nil); len(replies) != 2 {
			t.Errorf("%d replies", len(replies))
		}
	})
}
