package antientropy

import (
	"context"
	"maps"
	"sync"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/vclock"
)

// fillSpy notes how each key was last merged.
type fillSpy struct {
	Replica
	mu    sync.Mutex
	fills map[string]replica.Fill
}

func (s *fillSpy) Merge(ctx context.Context, k replica.Key, o vclock.Object, opt replica.MergeOptions) error {
	s.mu.Lock()
	s.fills[k.Key] = opt.Fill
	s.mu.Unlock()
	return s.Replica.Merge(ctx, k, o, opt)
}

func TestFillingTellsTheLog(t *testing.T) {
	const none, first, later = replica.FillNone, replica.FillFirst, replica.FillLater
	for name, x := range map[string]struct {
		marked, hasLog bool
		second         map[string]replica.Fill
	}{
		"marked":        {true, true, map[string]replica.Fill{"of the first": later, "of the second": later}},
		"not marked":    {false, true, map[string]replica.Fill{"of the first": later, "of the second": later}},
		"without a log": {true, false, map[string]replica.Fill{"of the second": later}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newChange(t, 0, Options{})
				p := c.moved[0]
				sources, keys, spies := c.holders(p), map[string]string{}, map[*testNode]*fillSpy{}
				for _, n := range c.nodes {
					spies[n] = &fillSpy{Replica: n.store, fills: map[string]replica.Fill{}}
					n.s.deps.Local, n.s.deps.HasLog = spies[n], func(string) bool { return x.hasLog }
				}
				next := 0
				write := func(name string, at ...*testNode) {
					for next++; c.key(next).Partition != p; next++ {
					}
					k := c.key(next)
					keys[k.Key] = name
					at[0].store.write(k, "v", true, false)
					for _, n := range at[1:] {
						got, _ := at[0].store.Get(k)
						_ = n.store.Merge(t.Context(), k, got.Object, replica.MergeOptions{})
					}
				}
				wantMerges := func(n *testNode, want map[string]replica.Fill) {
					t.Helper()
					got := map[string]replica.Fill{}
					for key, fill := range spies[n].fills {
						got[keys[key]] = fill
					}
					if clear(spies[n].fills); !maps.Equal(got, want) {
						t.Errorf("node %d merged %v, want %v", n.index, got, want)
					}
				}
				exchange := func(n, peer *testNode) {
					if _, err := c.once(n.index, peer.index); err != nil {
						t.Fatal(err)
					}
				}
				write("of all", sources...)
				write("of the first", sources[0])
				write("of the second", sources[1])
				copied := later
				if x.marked {
					c.adopt(c.joiner, c.moved)
					copied = first
				}
				c.know(2, c.both(), 0, 1, 2, 3, 4)

				exchange(c.joiner, sources[0])
				wantMerges(c.joiner, map[string]replica.Fill{"of all": copied, "of the first": copied})
				exchange(c.joiner, sources[1])
				wantMerges(c.joiner, x.second)
				wantMerges(sources[1], map[string]replica.Fill{"of the first": none})
				exchange(sources[0], sources[1])
				wantMerges(sources[0], map[string]replica.Fill{"of the second": none})
			})
		})
	}
}
