package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/model/session"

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
	faults(fault{Lost: true}, EndpointMerge, func(to int) bool { return to == own[0].index })
	deleted, err := w.put(own[1], PutRequest{Key: "k", Write: vclock.Write{Deleted: true}, W: 2})
	if err != nil {
		w.t.Fatal(err)
	}
	time.Sleep(time.Minute)
	faults(fault{Delay: 600 * time.Millisecond}, endpoint, func(to int) bool { return to != own[0].index })
	w.net.Go(func() {
		time.Sleep(300 * time.Millisecond)
		tombstone, _ := own[1].Get(own[1].key("k"))
		if _, err := own[0].Merge(w.t.Context(), own[0].key("k"), tombstone.Object, replica.MergeOptions{}); err != nil {
			w.t.Error(err)
		}
		w.reap("k")
	})
	return deleted
}
