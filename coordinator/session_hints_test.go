package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/session"
)

// All primaries were down when the client wrote, so one fallback alone has the write. The primaries are back, and that one is down.
func TestASessionRemembersWhatAHintOfANodeThatIsDownHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		own, other := w.primaries("k")
		c := newReader(w)
		for _, n := range own {
			w.setDown(n, true)
		}
		w.setFault(func(from, _ int, _ string) *fault {
			if from == other.index {
				return &fault{Lost: true} // no other node has the write
			}
			return nil
		})
		c.put(other, "k", 2) // with w=1
		time.Sleep(10 * time.Second)
		w.setFault(nil)
		for _, n := range own {
			w.setDown(n, false)
		}
		w.setDown(other, true)
		if len(c.session.Names) != 1 {
			t.Fatal("no name: the test shows nothing")
		}
		c.get(own[0], "k")
		if c.behind > 0 {
			t.Errorf("%d reads, %d behind, %d degraded", c.reads, c.behind, c.doubts)
		}
		w.setDown(other, false) // the hint is not delivered yet
		if c.behind = 0; len(c.session.Names) != 1 {
			t.Error("the session has forgotten the write")
		}
		if c.get(own[0], "k"); c.behind > 0 {
			t.Error("the node with the hint is back, and was not asked")
		}
	})
}

// promoted has a node that was a fallback, has a hint for a primary that is down, and is a primary itself now.
func promoted(t *testing.T) (w *world, now *testNode) {
	w = newWorld(t, 4)
	own, other := w.primaries("k")
	w.know(w.live(1, w.ringOf(1, 0, 1, 2, 3)))
	w.setDown(own[0], true)
	if _, err := w.put(own[1], PutRequest{Key: "k", Write: value("v"), W: 3, Sloppy: true}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(10 * time.Second)
	var places []int
	for i, n := range w.nodes {
		if n != own[2] {
			places = append(places, i)
		}
	}
	if w.hinted(own[0], "k") != 1 {
		t.Fatal("no hint: the test shows nothing")
	}
	w.know(w.live(2, w.ringOf(2, places...)))
	other.mu.Lock()
	other.records[other.key("k")] = own[1].records[own[1].key("k")] // it was filled
	other.mu.Unlock()
	return w, other
}

// Two nodes are alive, so no answer can say that three replicas have answered. The session names a write that was reaped.
func TestAPrimaryWithHintsIsCountedOnce(t *testing.T) {
	for _, late := range []int{1, 2, session.OnlyHints} {
		synctest.Test(t, func(t *testing.T) {
			w, n := promoted(t)
			defer w.close()
			seen := []session.Name{{Key: keyOf("k"), Actor: 1, Counter: 1, Late: late}}
			got, err := n.c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: 2, Sloppy: true, Seen: seen, Hears: session.One})
			if err != nil || got.Acks > 2 || got.Degraded != (late > 1) {
				t.Errorf("late %d: %d of %d, degraded %v, %v", late, got.Acks, got.N, got.Degraded, err)
			}
		})
	}
}
