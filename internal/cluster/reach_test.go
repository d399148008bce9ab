package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

func TestANodeThatNoPeerReachesSaysSo(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.abc()
		a, b := nodes[0], nodes[1]
		w.stop(nodes[2])
		w.markDead(nodes[2])
		c := w.startWith(cfgs[2], addrOf(3), func(c *Cluster) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.cut[[2]*Cluster{a, c}], w.cut[[2]*Cluster{b, c}] = true, true
		})
		poll.Eventually(w.t, 20*time.Second, "advice", func() bool { return c.Unreached() != "" })
		if text := c.Unreached(); !strings.Contains(text, "--advertise") || !strings.Contains(text, "c:8100") {
			t.Error(text)
		}
		if text := a.Unreached() + b.Unreached(); text != "" {
			t.Errorf("a node that is reached says: %s", text)
		}
		w.together()
		poll.Eventually(w.t, 5*time.Second, "the end of the advice", func() bool { return c.Unreached() == "" })
	})
}

// Peers have no reason of their own to call a node that restarts quickly. Nobody can call a node that runs alone.
func TestAQuietNodeIsNotUnreached(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.abc()
		time.Sleep(time.Minute)
		for _, stopped := range [][]*Cluster{nil, nodes[:2]} {
			for _, c := range append([]*Cluster{nodes[2]}, stopped...) {
				w.kill(c)
			}
			nodes[2] = w.start(cfgs[2], addrOf(3))
			for range 60 {
				time.Sleep(time.Second)
				if text := nodes[2].Unreached(); text != "" {
					t.Fatalf("with %d peers stopped: %s", len(stopped), text)
				}
			}
		}
	})
}
