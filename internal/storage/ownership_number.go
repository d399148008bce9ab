package storage

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dunlindb/dunlin/internal/storage/index"
)

// Number durably gives buckets partitions of their own: all that the names have, in their order, of which the first ones
// have them already. Partition p of the i-th name is 1+i times Options.Partitions above that of other buckets. No record
// is moved; marks are taken over, and sums are counted before it returns. Calls that name the earlier partition of a key
// go on to work.
//
// It waits until all partitions were counted after Open. Errors: ErrKey (other names than before, or no
// Options.Partitions), ErrRead, ErrCommit, ErrUnhealthy, ErrClosed and the context's.
func (s *ownership) Number(ctx context.Context, names []string) error {
	if fresh, err := s.fresh(names); err != nil || !fresh {
		return err
	}
	if err := s.Healthy(); err != nil {
		return err
	}
	if !s.join() {
		return ErrClosed
	}
	defer s.wg.Done()
	for {
		// What is being dropped has the numbers of before.
		if _, err := s.dropRest(ctx, math.MaxInt); err != nil {
			return err
		}
		release, err := s.hold(ctx)
		if err != nil {
			return err
		}
		if len(s.drops.list()) > 0 {
			release()
			continue
		}
		defer release()
		fresh, err := s.fresh(names)
		if err != nil || !fresh {
			return err
		}
		return s.markWriter(ctx, func() error { return s.renumber(ctx, names) })
	}
}

// fresh reports whether names has more than there are.
func (s *ownership) fresh(names []string) (bool, error) {
	g := s.groups()
	if n := min(len(names), len(g.names)); !slices.Equal(names[:n], g.names[:n]) {
		return false, fmt.Errorf("%w: partitions of the buckets %q, where those of %q are", ErrKey, names, g.names)
	}
	if len(names) <= len(g.names) {
		return false, nil
	}
	if g.q == 0 {
		return false, fmt.Errorf("%w: the number of the cluster's partitions is not known", ErrKey)
	}
	for _, name := range names {
		if err := checkBucket(name); err != nil {
			return false, err
		}
	}
	return len(names) > len(g.names), nil
}

// hold keeps others from dropping and from counting, once the first count is over.
func (s *ownership) hold(ctx context.Context) (release func(), err error) {
	var held []chan struct{}
	release = func() {
		for _, c := range held {
			<-c
		}
	}
	select {
	case <-s.forest.built:
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-s.stop:
		return nil, ErrClosed
	}
	for _, c := range []chan struct{}{s.drops.busy, s.forest.counting} {
		select {
		case c <- struct{}{}:
			held = append(held, c)
		case <-ctx.Done():
			release()
			return nil, ctx.Err()
		case <-s.stop:
			release()
			return nil, ErrClosed
		}
	}
	return release, nil
}

// renumber is Number for who holds dropping, counting and marking.
func (s *ownership) renumber(ctx context.Context, names []string) error {
	old, next := s.groups(), newGroups(s.opt.Partitions, names)
	if err := s.copyMarks(ctx, old, next); err != nil {
		return err
	}
	told := s.hints.split(old, next)
	for some := range slices.Chunk(told, marksPerTxn) {
		if err := s.change(ctx, func(txn *update) error { return setDropped(txn, next, some) }); err != nil {
			return err
		}
	}
	var before index.Txn
	err := s.exclusive(ctx, func() error {
		s.hints.marking <- struct{}{} // what is marked as dropped from now on has the new number
		defer func() { <-s.hints.marking }()
		err := s.update(func(txn *update) error {
			late := slices.DeleteFunc(s.hints.split(old, next), func(d dropped) bool { return slices.Contains(told, d) })
			return errors.Join(setDropped(txn, next, late), txn.Set(groupsKey, encodeGroups(next.q, names)))
		})
		if err == nil {
			if err = s.syncDisk(); err != nil {
				s.refuse(err) // the next start may have the names, and would not copy later marks
			}
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrCommit, err)
		}
		for _, d := range s.hints.split(old, next) {
			s.hints.mark(d.target, d.partition)
		}
		s.forest.split(old, next)
		s.numbered.Store(next)
		before = s.index.Snapshot()
		return nil
	})
	if err != nil {
		return err
	}
	defer before.Discard()
	s.splitSums(ctx, before, old, next)
	s.log.Info("buckets have partitions of their own", "op", "number", "buckets", names[len(old.names):])
	return nil
}

// copyMarks gives the new partitions the marks of those that their keys were in. Also that there is none is written
// down: an earlier try may have left some.
func (s *ownership) copyMarks(ctx context.Context, old, next *groups) error {
	for g := len(old.names) + 1; g <= len(next.names); g++ {
		for from := 0; from < next.q; from += marksPerTxn {
			states := make(map[int]markState)
			for slice := from; slice < min(from+marksPerTxn, next.q); slice++ {
				states[g*next.q+slice] = s.marks.get(slice)
			}
			err := s.change(ctx, func(txn *update) error {
				for p, state := range states {
					key := next.number(spaceMark, p)
					if err := txn.Set(key, encodeMark(key, state)); err != nil {
						return err
					}
				}
				return nil
			})
			if err != nil {
				return err
			}
			for p, state := range states {
				s.marks.store(p, state)
			}
		}
	}
	return nil
}

// splitSums moves what the records of the buckets count for from the sums that they were in to their own, by a snapshot
// of the moment of split. What cannot be done is counted anew in the background.
func (s *ownership) splitSums(ctx context.Context, before index.Txn, old, next *groups) {
	failed := false
	for slice := range next.q {
		from := s.forest.tree(slice)
		for g := len(old.names) + 1; g <= len(next.names); g++ {
			p := g*next.q + slice
			to := s.forest.tree(p)
			var moved counted
			var err error
			if !failed {
				moved, err = s.countPartition(ctx, before, next, p, nil)
			}
			if failed = failed || err != nil; failed {
				s.forest.markDirty(slice)
				s.forest.markDirty(p)
			} else if moved.leaves != nil {
				to.move(moved, counted{})
				from.move(counted{}, moved)
			}
			to.setSplitting(false)
		}
		from.setSplitting(false)
	}
}
