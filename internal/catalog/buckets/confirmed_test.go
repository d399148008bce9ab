package buckets

import (
	"testing"
	"testing/synctest"
	"time"
)

// runAll lets the nodes exchange their records for a minute, and then restarts them.
func (w *world) runAll() {
	for _, n := range w.nodes {
		n.Start()
	}
	time.Sleep(time.Minute)
	for _, n := range w.nodes {
		n.Close()
	}
	for i := range w.nodes {
		w.restart(i + 1)
	}
}

func TestATypeThatAllMembersHoldNeedsNoneThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		set := func(node int, bucket, name string, want int) {
			t.Helper()
			if missing := w.node(node).set(t, bucket, Patch{Type: &name}); len(missing) != want {
				t.Errorf("node %d sets the type %q of %s: missing %v, want %d", node, name, bucket, missing, want)
			}
		}
		set(1, "early", "counter", 0)
		w.Cut(true, 3)
		set(1, "early", "counter", 0)
		set(1, "plain", "", 0)
		set(1, "late", "set", 1)
		w.runAll()
		set(2, "late", "set", 1)

		w.Cut(true) // the member pulls the type, and no request confirms that
		w.runAll()
		w.Cut(true, 3)
		for _, node := range []int{1, 2, 1} {
			set(node, "early", "counter", 0)
			set(node, "late", "set", 0)
		}

		set(1, "early", "set", 1) // the member may have got this type before it went down
		set(1, "early", "counter", 1)
		w.runAll()
		set(2, "early", "counter", 1)
	})
}
