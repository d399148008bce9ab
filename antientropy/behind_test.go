package antientropy

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/replica"
)

// A node has missed a write while it was down, and comes back with a full disk. It stays behind, also for a node that mends a partition.
func TestANodeThatCanStoreNothingStaysBehind(t *testing.T) {
	for _, marked := range []bool{false, true} {
		t.Run(fmt.Sprint("marked ", marked), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := newWorld(t, worldOptions{nodes: 3})
				asker, full, k := w.nodes[0], w.nodes[2], w.key(1)
				time.Sleep(time.Minute)
				w.setDown(full, true)
				asker.store.write(k, "missed", true, false)
				time.Sleep(time.Minute)
				full.store.with(k.Partition, func(*memPart) { full.store.full = errors.New("the disk is full") })
				if marked {
					asker.store.setMark((k.Partition+1)%16, replica.MarkBehind)
				}
				w.setDown(full, false)
				time.Sleep(time.Minute)
				if c, _ := full.store.Get(k); !c.Object.IsZero() {
					t.Fatal("the full node has stored the write")
				}
				if !slices.Contains(asker.s.Behind(), full.id) {
					t.Error("the node lacks the write, and does not count as behind")
				}
			})
		})
	}
}
