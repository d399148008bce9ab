package storage

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/internal/index"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
)

// What a write replaced stays in the journal until its segment is collected: what the index still refers to is written again, to
// the end of the journal, by the shard that has its key, as if it had been changed; and then the segment is deleted. The
// segments with the least of that go first. The latest ones stay in any case: what the index has in memory only is told again from
// them after a crash.
const (
	collectEvery = time.Second
	// garbageLeast is how much the journal may have beside what the index refers to, before anything is collected; on a small
	// disk a part of it. Beyond, it may have as much as the index refers to.
	garbageLeast = 512 << 20
	garbageShare = 32
	// flushAfter is how much may have to be read after a crash, before the index is made to write its memtable.
	flushAfter = 256 << 20
	// restForTables is collector.restFor, and tablesWait how long a reaper waits until others have collected.
	restForTables = 100
	tablesWait    = 2 * time.Second
	// moveAtOnce is how many records are written again beside each other.
	moveAtOnce = 32
	// Of a segment that is collected, at most worthMost may have to be written again; worthNow, when room is needed.
	worthMost = 0.5
	worthNow  = 0.9

	// What was dropped is reclaimed when it is reclaimLeast bytes and one part of reclaimShare of all.
	reclaimLeast = 16 << 20
	reclaimShare = 10
)

// collector is what is known of the journal beside its segments.
type collector struct {
	busy chan struct{} // holds one while somebody collects
	// From needed on, segments are read after a crash.
	needed uint32
	// When the index has written the memtable of this number, and all before it, to tables, segments are needed from checkpoint on.
	memtable   int
	checkpoint uint32
	version    uint64   // of all that is in these memtables, and before checkpoint
	told       position // all frames before it are in these memtables, or in tables
	// Until rest, no table is written only so that something can be reaped: for restFor times as long as the last one took.
	rest    time.Time
	restFor int
}

// collect keeps the journal small until the store stops.
func (s *Store) collect() {
	select {
	case <-s.forest.built: // until then nobody knows what is garbage
	case <-s.stop:
		return
	}
	tick := time.NewTicker(collectEvery)
	defer tick.Stop()
	for {
		select {
		case <-s.stop:
			return
		case <-tick.C:
		}
		if err := s.collectTo(context.Background(), s.allowedGarbage(), s.worth(), false); err != nil && !errors.Is(err, ErrClosed) && s.Healthy() == nil {
			s.log.Warn("cannot collect the journal's garbage; trying again", "op", "collect", "err", err)
		}
	}
}

// allowedGarbage is how much may be in the journal that the index does not refer to.
func (s *Store) allowedGarbage() int64 {
	if s.guard.Level() >= diskguard.NoClient {
		return reclaimLeast
	}
	least := int64(garbageLeast)
	if total := s.guard.Total(); total > 0 {
		least = min(least, int64(total/garbageShare))
	}
	all, garbage := s.journal.since(0)
	return max(least, all-garbage)
}

// worth is how much of a segment may have to be written again for the rest.
func (s *Store) worth() float64 {
	if s.guard.Level() >= diskguard.NoClient {
		return worthNow
	}
	return worthMost
}

// collectTo collects segments until the journal has at most so much garbage, or more than a part of each has to stay; with latest
// also those that are written or that a crash would need.
func (s *Store) collectTo(ctx context.Context, most int64, worth float64, latest bool) error {
	c := &s.journal.collector
	select {
	case c.busy <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	case <-s.stop:
		return ErrClosed
	}
	defer func() { <-c.busy }()
	// Without room for a table, what is not needed any more can be deleted all the same.
	if err := s.advance(ctx, most, latest); err != nil && !errors.Is(err, ErrFull) {
		return err
	}
	for {
		if _, garbage := s.journal.since(0); garbage <= most {
			return nil
		}
		g := s.journal.worst(c.needed, worth)
		if g == nil {
			return nil
		}
		if err := s.collectSegment(ctx, g); err != nil {
			return fmt.Errorf("segment %d: %w", g.id, err)
		}
	}
}

// worst returns the segment before one of which the index refers to the least part, and at most to this one. nil: there is none.
func (j *journal) worst(before uint32, part float64) (worst *segment) {
	for _, g := range *j.segments.Load() {
		if size := g.end.Load(); g.id < before && !g.damaged.Load() && float64(g.live.Load()) <= part*float64(size) {
			worst, part = g, float64(g.live.Load())/float64(max(size, 1))
		}
	}
	return worst
}

// advance finds out from which segment on the journal is needed after a crash. Where that is much, or holds too much garbage,
// it has the index write its memtable.
func (s *Store) advance(ctx context.Context, most int64, latest bool) error {
	c := &s.journal.collector
	if behind, _ := s.journal.since(c.needed); behind <= segmentSize && !latest {
		return nil
	}
	if err := s.checkpoint(false); err != nil {
		return err
	}
	behind, garbage := s.journal.since(c.needed)
	if behind <= flushAfter && (garbage <= most || behind < 2*segmentSize && !latest) {
		return nil
	}
	if latest {
		// With a commit to the next one, which tells the index so, the last segment is as the others.
		if err := errors.Join(s.journal.end(), s.update(func(*update) error { return nil })); err != nil {
			return err
		}
	}
	if err := s.checkpoint(true); err != nil {
		return err
	}
	if err := s.flush(ctx); err != nil {
		return err
	}
	return s.checkpoint(false)
}

// writeTables has the index put all that was committed into tables, unless it did so lately, and reports whether they have more than before.
func (s *Store) writeTables(ctx context.Context) bool {
	if !s.join() {
		return false
	}
	defer s.wg.Done()
	c := &s.journal.collector
	select {
	case c.busy <- struct{}{}:
	case <-time.After(tablesWait):
		return false // later
	case <-ctx.Done():
		return false
	case <-s.stop:
		return false
	}
	defer func() { <-c.busy }()
	begin, before := time.Now(), s.inTables.Load()
	err := s.checkpoint(false)
	if err == nil && !begin.Before(c.rest) {
		if err = s.writeMemtable(ctx); err != nil && ctx.Err() == nil && !s.stopping() {
			s.log.Warn("the index cannot write a table; tombstones stay until it can", "op", "reap", "err", err)
		}
		c.rest = time.Now().Add(time.Duration(c.restFor) * time.Since(begin))
	}
	return s.inTables.Load() > before
}

// writeMemtable has the index write its memtable, with a position in the journal behind all that is in it.
func (s *Store) writeMemtable(ctx context.Context) error {
	s.journal.mu.Lock()
	s.journal.told = position{} // so the next commit tells
	s.journal.mu.Unlock()
	if err := s.update(func(*update) error { return nil }); err != nil {
		return err
	}
	if err := s.checkpoint(true); err != nil {
		return err
	}
	if err := s.flush(ctx); err != nil {
		return err
	}
	return s.checkpoint(false)
}

// since tells how much the segments from one on have, and what of it is garbage.
func (j *journal) since(id uint32) (all, garbage int64) {
	for _, g := range *j.segments.Load() {
		if g.id >= id {
			all += g.end.Load()
			garbage += g.end.Load() - max(0, g.live.Load())
		}
	}
	return all, garbage
}

// checkpoint looks whether the index has the memtables of the last checkpoint in tables by now, and then begins the next one; with
// anew in any case.
func (s *Store) checkpoint(anew bool) error {
	c := &s.journal.collector
	s.journal.mu.Lock() // no commit is under way
	first, last, err := index.Memtables(s.dir.data())
	at := s.journal.told.segment
	told, version, err2 := s.readPosition()
	s.journal.mu.Unlock()
	if err := errors.Join(err, err2); err != nil {
		return err
	}
	if first > c.memtable {
		if err := syncPath(s.dir.data()); err != nil { // the tables' names
			return err
		}
		if err := s.dir.tablesHave(c.told); err != nil {
			return err
		}
		c.needed, anew = c.checkpoint, true
		s.inTables.Store(max(s.inTables.Load(), c.version))
	}
	if anew {
		c.memtable, c.checkpoint, c.version, c.told = last, at, version, told
	}
	return nil
}

// flush has the index write its memtable to a table. The journal does not get to know of that. On a disk without room for the table it
// fails with ErrFull: the process would end.
func (s *Store) flush(ctx context.Context) error {
	if err := diskguard.RoomToOpen(s.dir.data(), s.index.FlushRoom(), s.opt.Statfs); err != nil {
		return err
	}
	goOn := func() error {
		if s.stopping() {
			return ErrClosed
		}
		return s.Healthy()
	}
	err := s.index.Flush(ctx, goOn)
	if err != nil && errors.Join(ctx.Err(), goOn()) == nil {
		return fmt.Errorf("%w: %w", ErrCommit, err)
	}
	return err
}

// Reclaim gives back to the disk what partitions took that were dropped, and other garbage of the journal, when there is
// much of it. Reads and writes go on. When the context ends, or Close is called, it returns soon; what it has done stays done.
// Errors: ErrCommit, ErrUnhealthy, ErrClosed, ErrFull, ErrRead and the context's.
func (s *Store) Reclaim(ctx context.Context) error {
	if s.opt.InMemory || s.dir.disk != nil {
		return ctx.Err()
	}
	if !s.join() {
		return ErrClosed
	}
	defer s.wg.Done()
	select {
	case <-s.forest.built:
	case <-ctx.Done():
		return ctx.Err()
	case <-s.stop:
		return ErrClosed
	}
	all, _ := s.journal.since(0)
	return s.collectTo(ctx, max(reclaimLeast, all/reclaimShare), worthNow, true)
}
