package antientropy

import (
	"context"
	"sync"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// leastRun is the length from which a run has paid for its seek.
const leastRun = 16

// runReader reads this node's copies of some keys in their order. It reads runs of neighbours where it can, and single keys elsewhere.
type runReader struct {
	deps   *Deps
	keys   []replica.Key  // that next has not returned yet
	run    []replica.Copy // of the first keys
	singly int            // keys to read alone after the run
}

// next returns the copy of the first key, and removes that key. It reads ahead for about room bytes.
func (r *runReader) next(room int) (c replica.Copy, err error) {
	if len(r.run) == 0 && r.singly == 0 {
		r.run, r.singly = r.deps.GetRun(r.keys, room), 1
		if len(r.run) < leastRun { // the keys are scattered
			r.singly = leastRun
		}
	}
	if len(r.run) > 0 {
		c, r.run = r.run[0], r.run[1:]
	} else {
		c, err = r.deps.Local.Get(r.keys[0])
		r.singly--
	}
	r.keys = r.keys[1:]
	return c, err
}

// mergeTogether merges all objects at the same time, so that a store can commit them together. It returns one error for each.
func (d *Deps) mergeTogether(ctx context.Context, merges []replica.Merge) []error {
	if d.MergeAll != nil {
		return d.MergeAll(ctx, merges)
	}
	errs := make([]error, len(merges))
	var wg sync.WaitGroup
	for i, m := range merges {
		wg.Go(func() { errs[i] = d.Local.Merge(ctx, m.Key, m.Object, m.MergeOptions) })
	}
	wg.Wait()
	return errs
}
