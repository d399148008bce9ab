package antientropy

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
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

// The joiner compares its empty partitions with one source. Before that answer arrives, the other sources fill it. The first exchange
// then lists nothing, but still brings a write that only its source has, and counts for the filling.
func TestPartitionsThatWereCopiedMeanwhileAreNotListed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newChange(t, 2000, Options{})
		c.adopt(c.joiner, c.moved)
		c.know(2, c.both(), 0, 1, 2, 3, 4)
		late, k := c.holders(c.moved[0])[0], c.keyIn(c.moved[0])
		late.store.write(k, "only here", true, false)
		c.setFault(func(_, to int, endpoint string) fault {
			if to == late.index && endpoint == EndpointRoots {
				return fault{Delay: 5 * time.Second}
			}
			return fault{}
		})
		go func() {
			time.Sleep(time.Second)
			for i := range 4 {
				if i == late.index {
					continue
				}
				if _, err := c.once(4, i); err != nil {
					t.Error(err)
				}
			}
		}()
		x, err := c.once(4, late.index)
		if err != nil || x.moved.Received != 1 || x.moved.Compared > 10 {
			t.Errorf("%+v, %v", x.moved, err)
		}
		if d := c.holdsAll(c.joiner, c.moved); d != "" || len(c.filling(c.joiner)) > 0 {
			t.Error(d, c.filling(c.joiner))
		}
	})
}
