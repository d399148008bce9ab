package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
)

// ownership is the job that drops partitions, and gives buckets partitions of their own.
type ownership struct{ *recounter }

// A partition that this node no longer holds is dropped: its records with their own actors, marks, sums and list of
// keys under removal. The reap round stays, since it only grows, and so do hints, which are for others.
//
// First it is durably noted, with all writers standing, that the partition is being dropped; from then on it is
// neither read nor written, also after a crash, until nothing of it is left. So the steps between need no order.

const (
	// dropStep is how many keys one transaction deletes: about what a full batch of a shard writes.
	dropStep = 1000
	// dropParts and dropMarks bound the transaction that begins the dropping of some partitions.
	dropParts = 256
	dropMarks = MaxStatements / 2
	// dropTurn is how many partitions are finished in the background before others get their turn, and dropAgain how long it
	// rests after an error.
	dropTurn  = 16
	dropAgain = 10 * time.Second
)

// Drop removes partitions from the store, durably: records, tombstones and own actors, marks, sums, and what was under
// removal. Their reap rounds stay, and hints for other nodes. While a partition is being dropped, reads and writes of it
// are refused with ErrDropping. Writes of other partitions go on.
//
// What Drop has begun is finished, whatever happens: by the next Drop of the partition, or in the background after the
// next start. For a partition without anything it costs next to nothing. Errors: ErrKey, ErrRead, ErrCommit,
// ErrUnhealthy, ErrClosed and the context's. Safe for concurrent use; one caller at a time drops.
func (s *ownership) Drop(ctx context.Context, partitions []int) error {
	return s.inTurn(ctx, partitions, func() error { return s.dropNow(ctx, partitions) })
}

// StartDrop is Drop, but returns as soon as it is on the disk that the partitions are being dropped. They may be marked then.
// Those that have anything are refused until it is deleted.
func (s *ownership) StartDrop(ctx context.Context, partitions []int) error {
	return s.startDrop(ctx, partitions, 0)
}

// Empty is StartDrop for partitions that the node still owns. The same commit marks those that had anything as being filled.
func (s *ownership) Empty(ctx context.Context, partitions []int) error {
	return s.startDrop(ctx, partitions, replica.MarkFilling)
}

func (s *ownership) startDrop(ctx context.Context, partitions []int, mark replica.Mark) error {
	return s.inTurn(ctx, partitions, func() error {
		for group := range slices.Chunk(partitions, dropParts) {
			if _, err := s.beginDrop(ctx, group, mark); err != nil {
				return err
			}
		}
		select {
		case s.drops.begun <- struct{}{}:
		default:
		}
		return nil
	})
}

// inTurn calls f while nobody else drops anything.
func (s *ownership) inTurn(ctx context.Context, partitions []int, f func() error) error {
	for _, p := range partitions {
		if err := s.groups().check(p); err != nil {
			return err
		}
	}
	if err := s.Healthy(); err != nil {
		return err
	}
	if !s.join() {
		return ErrClosed
	}
	defer s.wg.Done()
	select {
	case s.drops.busy <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	case <-s.stop:
		return ErrClosed
	}
	defer func() { <-s.drops.busy }()
	return f()
}

func (s *ownership) dropNow(ctx context.Context, partitions []int) error {
	for group := range slices.Chunk(partitions, dropParts) {
		begun, err := s.beginDrop(ctx, group, 0)
		if err != nil {
			return err
		}
		if err := s.dropAll(ctx, begun); err != nil {
			return err
		}
	}
	return nil
}

// dropRest finishes up to most partitions that are being dropped, and returns how many it looked at. Which these are is found
// out in turn: one that was finished before may hold new records.
func (s *ownership) dropRest(ctx context.Context, most int) (n int, err error) {
	err = s.inTurn(ctx, nil, func() error {
		parts := s.drops.list()
		n = min(len(parts), most)
		return s.dropNow(ctx, parts[:n])
	})
	return n, err
}

// dropper finishes what StartDrop, or the last run, has begun.
func (s *ownership) dropper() {
	for {
		begin, total := time.Now(), 0
		var again <-chan time.Time
		for {
			n, err := s.dropRest(context.Background(), dropTurn)
			if errors.Is(err, ErrClosed) {
				return
			}
			if err != nil {
				s.log.Error("cannot finish dropping partitions, so the node refuses them until a retry succeeds; check the disk",
					"op", "drop", "err", err)
				again = time.After(dropAgain)
				break
			}
			if n == 0 {
				break
			}
			total += n
		}
		if total > 0 {
			s.log.Info("finished dropping partitions", "op", "drop", "partitions", total, "took", time.Since(begin))
		}
		select {
		case <-s.drops.begun:
		case <-again:
		case <-s.stop:
			return
		}
	}
}

// beginDrop notes durably which partitions are being dropped, and returns them: those that have something. They get the mark.
func (s *ownership) beginDrop(ctx context.Context, group []int, mark replica.Mark) (begun []int, err error) {
	for len(group) > 0 && err == nil {
		n, marks := 0, 0
		size := func(p int) int { return s.removing.size(s.groups().slice(p)) }
		for n < len(group) && (n == 0 || marks+size(group[n]) <= dropMarks) {
			marks += size(group[n])
			n++
		}
		err = s.markWriter(ctx, func() error { // taken before exclusion
			return s.exclusive(ctx, func() error {
				some, err := s.noteDrop(group[:n], mark)
				begun = append(begun, some...)
				return err
			})
		})
		group = group[n:]
	}
	return begun, err
}

// noteDrop is beginDrop's step. All shards stand, and no mark is being changed.
func (s *ownership) noteDrop(group []int, after replica.Mark) ([]int, error) {
	txn := s.newUpdate()
	defer txn.Discard()
	g := s.groups()
	var known, fresh []int
	for _, p := range group {
		if s.drops.noted(p) {
			known = append(known, p)
			continue
		}
		held, err := s.holdsAny(txn.Txn, p)
		if err != nil {
			return nil, err
		}
		if mark, _ := s.Marks(p); held || s.drops.has(p) || mark != 0 || len(s.removingOf(p)) > 0 {
			fresh = append(fresh, p)
		}
	}
	if len(fresh) == 0 {
		return known, nil
	}
	// That a partition has no mark is written down, not only deleted: all may have been marked by one record.
	state := markState{after, s.marks.latest() + 1}
	for _, p := range fresh {
		key := g.number(spaceMark, p)
		err := errors.Join(txn.Set(g.number(spaceDropping, p), droppingValue), txn.Set(key, encodeMark(key, state)))
		for _, object := range s.removingOf(p) {
			err = errors.Join(err, txn.Delete(removingKey([]byte(object))))
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrTooLarge, err)
		}
	}
	// Refused from here on, even if the commit fails: nobody knows then what the disk has, unless nothing was written.
	earlier := s.drops.list()
	s.drops.set(false, fresh...)
	err := s.commit(txn)
	if isNotWritten(err) {
		for _, p := range fresh {
			if !slices.Contains(earlier, p) {
				s.drops.remove(p)
			}
		}
	}
	if err == nil {
		err = s.syncDisk()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCommit, err)
	}
	s.drops.set(true, fresh...)
	for _, p := range fresh {
		s.marks.store(p, state)
		s.removing.drop(g.slice(p), s.removingOf(p))
	}
	return append(known, fresh...), nil
}

// removingOf lists what is under removal of a partition, as the index's keys of the records.
func (s *ownership) removingOf(p int) []string {
	g := s.groups()
	if s.removing.size(g.slice(p)) == 0 {
		return nil
	}
	prefix := g.prefix(spaceObject, p)
	return slices.DeleteFunc(s.removing.list(g.slice(p)), func(object string) bool {
		return !strings.HasPrefix(object, string(prefix)) || g.pass(p, []byte(object)) != nil
	})
}

// dropAll deletes what there is of partitions that are being dropped. Small ones share transactions and flushes: who
// gains partitions serves by the new epoch only when what is left in them is gone.
func (s *ownership) dropAll(ctx context.Context, parts []int) error {
	d := deletion{store: s}
	for _, p := range parts {
		if !s.drops.has(p) || slices.Contains(d.parts, p) {
			continue // given twice
		}
		for _, space := range []byte{spaceObject, spaceRemoving} {
			if err := d.add(ctx, space, p); err != nil {
				return err
			}
		}
		d.parts = append(d.parts, p)
		if d.keys >= dropStep {
			if err := d.finish(ctx); err != nil {
				return err
			}
		}
	}
	return d.finish(ctx)
}

// deletion deletes what there is of some partitions.
type deletion struct {
	store *ownership
	parts []int // all of their keys are deleted, or pending
	keys  int   // of parts

	pending [][]byte
	size    int      // of pending
	freed   []extent // what the journal has of pending, with the sizes of footprints
}

// add deletes all keys of a partition in a keyspace, in transactions of at most dropStep keys. The last ones may stay
// pending.
func (d *deletion) add(ctx context.Context, space byte, p int) error {
	s := d.store
	from := s.groups().prefix(space, p)
	for {
		if s.stopping() {
			return ErrClosed
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := s.Healthy(); err != nil {
			return err
		}
		keys, freed, err := s.keysFrom(space, p, from)
		if err != nil {
			return err
		}
		if len(keys) == 0 {
			return nil
		}
		size := 0
		for _, key := range keys {
			size += len(key)
		}
		if len(d.pending)+len(keys) > dropStep || d.size+size > batchIndex/2 {
			if err := d.commit(); err != nil {
				return err
			}
		}
		d.pending = append(d.pending, keys...)
		d.keys += len(keys)
		d.size += size
		d.freed = append(d.freed, freed...)
		// Onward, not from the prefix again: the index would pass over all that was deleted.
		from = append(slices.Clone(keys[len(keys)-1]), 0)
	}
}

// commit deletes the pending keys, and the names of the records among them. So pending may fill only half a transaction.
func (d *deletion) commit() error {
	if len(d.pending) == 0 {
		return nil
	}
	err := d.store.update(func(txn *update) error {
		for _, key := range d.pending {
			err := txn.Delete(key)
			if err == nil && key[0] == spaceObject {
				err = txn.deleteName(key)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCommit, err)
	}
	d.store.metrics.droppedKeys.Add(float64(len(d.pending)))
	for _, x := range d.freed {
		d.store.journal.count(x.Location, -x.size)
		d.store.journal.replaced(x.Location)
	}
	d.pending, d.size, d.freed = nil, 0, nil
	return nil
}

// finish ends the dropping of the partitions so far.
func (d *deletion) finish(ctx context.Context) error {
	if err := d.commit(); err != nil || len(d.parts) == 0 {
		return err
	}
	s := d.store
	for _, p := range d.parts {
		if err := s.clearSums(ctx, p); err != nil {
			return err
		}
	}
	// A batch that began before the deletions still reads what they deleted.
	if err := s.exclusive(ctx, func() error { return nil }); err != nil {
		return err
	}
	// The deletions first: with the notes gone, what a power cut brought back would be taken for the partitions'.
	err := s.syncDisk()
	if err == nil {
		err = s.update(func(txn *update) error {
			for _, p := range d.parts {
				if err := txn.Delete(s.groups().number(spaceDropping, p)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err == nil {
		err = s.syncDisk()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCommit, err)
	}
	s.cache.Clear() // before anything of the partitions is read or written again
	for _, p := range d.parts {
		s.deleted.note(s.groups().slice(p), s.snapshots.version())
		s.drops.remove(p)
	}
	s.metrics.droppedParts.Add(float64(len(d.parts)))
	d.parts, d.keys = nil, 0
	return nil
}

// keysFrom lists keys of a partition, from one on, as many as one transaction deletes, and their footprints in the journal.
func (s *ownership) keysFrom(space byte, p int, from []byte) (keys [][]byte, journaled []extent, err error) {
	defer s.recoverRead(&err)
	g := s.groups()
	txn := s.index.Snapshot()
	defer txn.Discard()
	it := txn.Iterate(g.prefix(space, p), from)
	defer it.Close()
	size := 0
	for it.Valid() && len(keys) < dropStep && size < batchIndex/2 {
		if next := g.pass(p, it.Key()); next != nil {
			it.Seek(next)
			continue
		}
		key := bytes.Clone(it.Key())
		keys = append(keys, key)
		size += len(key)
		e, err := it.Entry()
		if err != nil {
			return nil, nil, readError(err)
		}
		if x, ok := extentOf(key, e.Value); ok && space == spaceObject {
			journaled = append(journaled, extent{x.Location, x.footprint})
		}
		it.Next()
	}
	return keys, journaled, nil
}

// clearSums makes a partition's tree that of no records. Nothing writes to it: it is being dropped.
func (s *ownership) clearSums(ctx context.Context, p int) error {
	t := s.forest.tree(p)
	if t == nil {
		return nil
	}
	select {
	case s.forest.counting <- struct{}{}: // whoever counts holds sums of before
	case <-ctx.Done():
		return ctx.Err()
	case <-s.stop:
		return ErrClosed
	}
	defer func() { <-s.forest.counting }()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leaves, t.root, t.contents, t.shares, t.built, t.cleaned = nil, sum{}, Contents{}, nil, true, t.soiled
	return nil
}

// holdsAny reports whether a snapshot shows a record of a partition.
func (s *ownership) holdsAny(txn index.Txn, p int) (found bool, err error) {
	defer s.recoverRead(&err)
	g := s.groups()
	it := txn.Iterate(g.prefix(spaceObject, p), nil)
	defer it.Close()
	for it.Valid() {
		next := g.pass(p, it.Key())
		if next == nil {
			return true, nil
		}
		it.Seek(next)
	}
	return false, nil
}

// Holds reports whether there is something of a partition that Drop would remove: a record, live or deleted, or one
// that is being dropped. In doubt it says so.
func (s *ownership) Holds(p int) bool {
	if s.groups().check(p) != nil {
		return false
	}
	if s.drops.has(p) {
		return true
	}
	held := false
	err := s.view(func(txn index.Txn) (err error) {
		held, err = s.holdsAny(txn, p)
		return err
	})
	return held || err != nil
}

// Leftovers returns, ascending, the partitions of which the store has anything: those that Holds reports, and those
// marked as being filled. It seeks about once a partition that it finds. Errors: ErrRead, ErrCorrupt and ErrClosed.
func (s *ownership) Leftovers() ([]int, error) {
	found := make(map[int]struct{})
	g := s.groups()
	err := s.view(func(txn index.Txn) error {
		it := txn.Iterate([]byte{spaceObject}, nil)
		defer it.Close()
		var turns turns
		for it.Valid() {
			p, next := g.next(it.Key())
			found[p] = struct{}{}
			if next == nil {
				break
			}
			turns.next()
			it.Seek(next)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, p := range slices.Concat(s.drops.list(), s.marks.with(replica.MarkFilling)) {
		found[p] = struct{}{}
	}
	return slices.Sorted(maps.Keys(found)), nil
}

// ResumedDrop reports whether the last run ended while it dropped partitions, which this one finishes in the background.
func (s *ownership) ResumedDrop() bool { return s.drops.resumed }
