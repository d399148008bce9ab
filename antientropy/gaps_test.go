package antientropy

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

func wantGaps(t *testing.T, when string, n *testNode, want Gaps) {
	t.Helper()
	if diff := cmp.Diff(want, n.s.Gaps()); diff != "" {
		t.Fatalf("%s, node %d (-want +got):\n%s", when, n.index, diff)
	}
}

// Each write reaches the replicas one after the other, so exchanges often find differences. That is no gap.
func TestSteadyWritesOpenNoGaps(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 3, idle: true})
		wantGaps(t, "before any exchange", w.nodes[0], Gaps{Uncompared: w.ring.Owned(w.nodes[0].id)})
		w.start()
		time.Sleep(5 * time.Second)
		for i := range 200 {
			w.nodes[i%3].store.write(w.key(i%20), "v", true, false)
			time.Sleep(2 * time.Second)
			for _, n := range w.nodes {
				wantGaps(t, "under writes", n, Gaps{})
			}
		}
	})
}

func TestANodeThatWasAwayIsAGapUntilItIsCompared(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 3})
		stayed, away := w.nodes[0], w.nodes[2]
		time.Sleep(time.Minute)
		w.setDown(away, true)
		time.Sleep(10 * time.Second)
		w.setFault(func(int, int, string) fault { return fault{Lost: true} })
		w.setDown(away, false)
		time.Sleep(30 * time.Second)
		wantGaps(t, "it is back, and no exchange succeeds", stayed, Gaps{Uncompared: w.ring.Owned(stayed.id)})
		w.setFault(nil)
		time.Sleep(30 * time.Second)
		wantGaps(t, "after an exchange", stayed, Gaps{})
	})
}

// All nodes stay up, and one cannot store a write that it has missed.
func TestADifferenceThatStaysBecomesAGap(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 2, n: 2})
		full, k := w.nodes[1], w.key(1)
		time.Sleep(time.Minute)
		full.store.with(k.Partition, func(*memPart) { full.store.full = errors.New("the disk is full") })
		w.nodes[0].store.write(k, "missed", true, false)
		time.Sleep(comparedFor + time.Second)
		wantGaps(t, "five minutes later", full, Gaps{Uncompared: []int{k.Partition}})
	})
}

func TestMarksAndDamagedRecordsAreGaps(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 3})
		n, k := w.nodes[0], w.key(1)
		time.Sleep(time.Minute)
		n.s.Close() // so that nothing is repaired
		other := func(i int) int { return (k.Partition + i) % 16 }
		n.store.setMark(other(1), replica.MarkFilling)
		n.store.setMark(other(2), replica.MarkDamaged)
		n.store.setMark(other(3), replica.MarkBehind)
		n.s.Heal(k)
		damaged := slices.Sorted(slices.Values([]int{k.Partition, other(2)}))
		wantGaps(t, "marked", n, Gaps{Filling: []int{other(1)}, Damaged: damaged, Uncompared: []int{other(3)}})
	})
}
