package antientropy

import (
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

// Node 3 was to take the place of node 2, and node 4 takes it instead. Node 3 is a source, but would fill its disk again for nothing.
func TestAnAbandonedCopyIsNotFilled(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 5, members: 3, partitions: 4, n: 3, idle: true})
		c := &change{world: w, old: w.ring}
		for i := range 20 {
			w.writeAll(w.key(i), "v")
		}
		for _, n := range w.nodes[3:] {
			c.adopt(n, []int{0, 1, 2, 3})
		}
		c.know(3, []*ring.Ring{c.old, c.ringOf(2, 0, 1, 3), c.ringOf(3, 0, 1, 4)}, 0, 1, 2, 3, 4)
		c.start()
		poll.Eventually(t, time.Minute, "whole", func() bool { return len(c.filling(w.nodes[4])) == 0 })
		time.Sleep(5 * time.Minute)
		for i := range 20 {
			if got, _ := w.nodes[3].store.Get(w.key(i)); !got.Object.IsZero() {
				t.Fatal("the abandoned copy is filled")
			}
		}
	})
}
