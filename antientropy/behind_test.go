package antientropy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/vclock"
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

// tombstonesOnly is a store whose disk has room for tombstones, and for no values.
type tombstonesOnly struct{ Replica }

func (s tombstonesOnly) Merge(ctx context.Context, k replica.Key, o vclock.Object, opt replica.MergeOptions) error {
	if o.Answer(0, false).Found() {
		return errors.New("the disk is full")
	}
	return s.Replica.Merge(ctx, k, o, opt)
}

// A node has missed a write and a delete, and starts with a disk that takes only the delete. With two nodes, one exchange decides.
func TestANodeThatStoresOnlySomeCountsItselfBehind(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 2, n: 2, idle: true})
		full, other := w.nodes[0], w.nodes[1]
		full.s.deps.Local = tombstonesOnly{full.s.deps.Local}
		other.store.write(w.key(1), "missed", true, false)
		other.store.write(w.key(2), "", true, true)
		w.start()
		time.Sleep(time.Minute)
		if c, _ := full.store.Get(w.key(1)); !c.Object.IsZero() {
			t.Fatal("the full node has stored the write")
		}
		if !slices.Contains(full.s.Behind(), full.id) {
			t.Errorf("the node lacks the write, and does not count itself as behind; the other one names %v", other.s.Behind())
		}
	})
}
