package cluster

import (
	"slices"
	"testing"
	"time"
)

// A new node has been let in, and answers no calls, as if it were frozen. The members that it has asked again end as soon as
// usual when they are stopped.
func TestAMemberStopsAlthoughANewOneDoesNotAnswer(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		d := w.startWith(w.config("d", abc), addrOf(4), func(d *Cluster) {
			w.mu.Lock()
			defer w.mu.Unlock()
			for _, c := range nodes {
				w.cut[[2]*Cluster{c, d}] = true
			}
		})
		w.await(time.Minute, "d is let in", func() bool {
			return !slices.ContainsFunc(nodes, func(c *Cluster) bool { return !c.live().Member(d.cfg.Self) })
		})
		time.Sleep(5 * time.Second) // it asks again
		for _, c := range nodes {
			began := time.Now()
			w.stop(c)
			if took := time.Since(began); took > 5*time.Second {
				t.Errorf("%s has stopped after %v", c.cfg.Name, took)
			}
		}
	})
}
