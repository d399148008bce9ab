package coordinator

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/replica"
	"github.com/dunlindb/dunlin/internal/session"

	"github.com/dunlindb/dunlin/vclock"
)

// A delete has not reached one replica, which answers a read at once with the old value. The others are slow. Meanwhile the tombstone reaches
// the one, too, and is reaped, so that the others answer that they know nothing. The read began after the delete was answered, and must not
// show the value.
func TestAReadDuringAReapingShowsNothingDeleted(t *testing.T) {
	for _, inSession := range []bool{false, true} {
		for _, byReplica := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) { readDuringReaping(t, inSession, byReplica) })
		}
	}
}

func readDuringReaping(t *testing.T, inSession, byReplica bool) {
	w := newWorld(t, 5)
	defer w.close()
	own, n := w.primaries("k")
	if byReplica {
		n = own[0]
	}
	res := w.reapDuring(EndpointRead)
	req := GetRequest{Bucket: "b", Key: "k", R: 2}
	if inSession {
		s := session.Session{}.With(session.Session{}.After(session.Answer{Key: keyOf("k"), Object: res.Object, Late: res.Late}))
		req.R, req.Seen, req.Hears = 1, s.Of(keyOf("k")), session.One
	}
	got, err := n.c.Get(t.Context(), req)
	if err != nil || len(values(got.Object)) > 0 {
		t.Errorf("in a session: %v, by a node with a copy: %v: the deleted key reads %q, %v", inSession, byReplica, values(got.Object), err)
	}
	time.Sleep(time.Minute)
	for _, n := range own {
		if v := n.values("k"); len(v) > 0 {
			t.Errorf("a replica holds %q again", v)
		}
	}
}

// The same for a listing: only the one replica lists the key.
func TestAListingDuringAReapingHasNoDeletedKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		defer w.close()
		own, _ := w.primaries("k")
		w.reapDuring(EndpointList)
		page, err := own[0].c.List(t.Context(), ListRequest{Bucket: "b", Limit: 10, R: 2})
		if err != nil || len(page.Keys) > 0 {
			t.Errorf("%v, %v", page.Keys, err)
		}
		time.Sleep(time.Minute)
	})
}

// reapDuring has a key deleted by all primaries but the first. It slows down what the others answer from then on. The first one gets the
// tombstone 300 ms later, and the key is reaped.
func (w *world) reapDuring(endpoint string) (deleted PutResult) {
	own, _ := w.primaries("k")
	faults := func(f fault, endpoint string, hit func(to int) bool) {
		w.setFault(func(_, to int, e string) *fault {
			if e == endpoint && hit(to) {
				return &f
			}
			return nil
		})
	}
	if _, err := w.put(own[1], PutRequest{Key: "k", Write: value("v"), W: 3}); err != nil {
		w.t.Fatal(err)
	}
	faults(fault{lost: true}, EndpointMerge, func(to int) bool { return to == own[0].index })
	deleted, err := w.put(own[1], PutRequest{Key: "k", Write: vclock.Write{Deleted: true}, W: 2})
	if err != nil {
		w.t.Fatal(err)
	}
	time.Sleep(time.Minute)
	faults(fault{delay: 600 * time.Millisecond}, endpoint, func(to int) bool { return to != own[0].index })
	w.serving.Go(func() {
		time.Sleep(300 * time.Millisecond)
		tombstone, _ := own[1].Get(own[1].key("k"))
		if _, err := own[0].Merge(w.t.Context(), own[0].key("k"), tombstone.Object, replica.MergeOptions{}); err != nil {
			w.t.Error(err)
		}
		w.reap("k")
	})
	return deleted
}

// A missed the delete of v, which B and C acknowledged, and has an older blind delete that they lack. They are a round ahead of it.
// So a read of A and B seems torn twice; A's disk is full. In the third try B is slow: A has room again, the replicas become equal, and the key is reaped.
func TestAReadThatIsTornInItsLastTryShowsNoDeletedValue(t *testing.T) {
	for _, slow := range []int{1, 2, 3} {
		t.Run(fmt.Sprint("try=", slow), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 3)
				defer w.close()
				own, _ := w.primaries("k")
				a, b := own[0], own[1]
				k := a.key("k")
				first, err := w.put(a, PutRequest{Key: "k", Write: value("v"), W: 3})
				if err != nil {
					t.Fatal(err)
				}
				w.setFault(func(from, to int, endpoint string) *fault {
					if from == a.index || to == a.index {
						return &fault{notSent: true}
					}
					return nil
				})
				if _, err := w.put(a, PutRequest{Key: "k", Write: vclock.Write{Deleted: true}, HasContext: true, W: 1}); err != nil {
					t.Fatal(err)
				}
				del := vclock.Write{Deleted: true, Context: first.Object.Answer(0, false).Context}
				if _, err := w.put(b, PutRequest{Key: "k", Write: del, HasContext: true, W: 2}); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				w.setFault(nil)
				time.Sleep(time.Minute)
				for _, n := range own[1:] { // for another key of the slice
					n.mu.Lock()
					n.rounds[k.Partition] = 1
					n.mu.Unlock()
				}
				a.mu.Lock()
				a.full = ErrFull // so that no read repairs it
				a.mu.Unlock()
				reads, until := 0, time.Time{}
				w.setFault(func(_, _ int, endpoint string) *fault {
					if endpoint != EndpointRead {
						return nil
					}
					if reads++; reads == slow {
						until = time.Now().Add(time.Second)
					}
					return &fault{delay: max(0, time.Until(until))}
				})
				time.AfterFunc(500*time.Millisecond, func() {
					for _, n := range own {
						n.mu.Lock()
						n.rounds[k.Partition], n.full = 2, nil
						delete(n.records, k)
						n.mu.Unlock()
					}
				})
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				got, err := a.c.Get(ctx, GetRequest{Bucket: "b", Key: "k", R: 2})
				if reads < slow {
					t.Fatalf("%d reads, %v: the test shows nothing", reads, err)
				}
				if err == nil && len(values(got.Object)) > 0 {
					t.Errorf("r=2 shows %v, deleted with w=2 a minute ago; degraded %v", values(got.Object), got.Degraded)
				}
			})
		})
	}
}
