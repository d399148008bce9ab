package cluster

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// The node that is cut off suspects the others, and they do not hear it. Its suspicion may become a report of death after the cut.
func TestAShortCutLeavesTheOtherNodesAlive(t *testing.T) {
	for cut := 2 * time.Second; cut <= 8*time.Second; cut += 500 * time.Millisecond {
		t.Run(fmt.Sprint(cut), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				_, n := w.abc()
				time.Sleep(time.Minute)
				var deaths atomic.Int32
				for _, c := range n[:2] {
					c.Subscribe(func(e Event) {
						// A suspicion lasts 4 s, so a longer cut rightly ends in the death of c.
						if e.Kind == EventDead && (e.Node != nodeID("c") || cut < 4*time.Second) {
							deaths.Add(1)
						}
					})
				}
				for range 5 {
					w.net.Cut(addrOf(3), addrOf(1))
					w.net.Cut(addrOf(3), addrOf(2))
					time.Sleep(cut)
					w.net.HealAll()
					time.Sleep(30 * time.Second)
				}
				if got := deaths.Load(); got > 0 {
					t.Errorf("a node that answered was taken for dead %d times", got)
				}
			})
		})
	}
}

// A script may stop a node, and remove it with the next command.
func TestAStoppedNodeIsDeadWithoutAGrace(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, n := w.abc()
		time.Sleep(time.Minute)
		w.stop(n[2])
		poll.Eventually(t, 100*time.Millisecond, "c is dead", func() bool { return !n[0].Alive(nodeID("c")) && !n[1].Alive(nodeID("c")) })
	})
}
