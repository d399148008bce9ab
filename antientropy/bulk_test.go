package antientropy

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/dunlindb/dunlin/internal/replica"
)

// countedGets counts the single reads of a store.
type countedGets struct {
	Replica
	gets int
}

func (c *countedGets) Get(k replica.Key) (replica.Copy, error) {
	c.gets++
	return c.Replica.Get(k)
}

// Wherever runs end, each object reaches its own key. Long runs spare single reads, and short runs are seldom tried.
func TestFillingByRuns(t *testing.T) {
	for _, longest := range []int{0, 3, 4 * leastRun, quietKeys} {
		t.Run(fmt.Sprint(longest), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newChange(t, 2000, Options{})
				c.adopt(c.joiner, c.moved)
				c.know(2, c.both(), 0, 1, 2, 3, 4)
				single, rnd, runs, merged := &countedGets{Replica: c.nodes[0].store}, rand.New(rand.NewPCG(1, 1)), 0, 0
				c.nodes[0].s.deps.Local = single
				c.nodes[0].s.deps.GetRun = func(keys []replica.Key, _ int) (run []replica.Copy) {
					runs++
					for _, k := range keys[:min(len(keys), rnd.IntN(longest+1))] {
						got, _ := c.nodes[0].store.Get(k)
						run = append(run, got)
					}
					return run
				}
				c.joiner.s.deps.MergeAll = func(ctx context.Context, merges []replica.Merge) (errs []error) {
					for _, m := range merges {
						if want, _ := c.nodes[0].store.Get(m.Key); !m.Object.Equal(want.Object) || m.Fill != replica.FillFirst {
							t.Errorf("%+v is merged", m)
						}
						errs = append(errs, c.joiner.store.Merge(ctx, m.Key, m.Object, m.MergeOptions))
					}
					merged += len(merges)
					return errs
				}
				x, err := c.once(4, 0)
				if err != nil || merged < 500 || x.moved.Received != int64(merged) {
					t.Fatalf("%d objects were merged together, %+v, %v", merged, x.moved, err)
				}
				if runs > merged/leastRun+10 || longest > leastRun && single.gets > merged/4 {
					t.Errorf("%d runs and %d single reads for %d objects", runs, single.gets, merged)
				}
			})
		})
	}
}
