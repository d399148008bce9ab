package storage

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/internal/index"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
)

// A replaced record stays in the journal as garbage until the collector takes its segment. The collector asks each live record's shard to
// write it again, at the end of the journal, and then deletes the segment. It takes the segments with the smallest live share first. It
// never takes the latest segments, because a start replays the index's memtables from them.
const (
	collectEvery = time.Second
	// The journal may hold as much garbage as live bytes, and at least minGarbage. On a small disk, that minimum is the size of the disk
	// divided by garbageShare.
	minGarbage   = 512 << 20
	garbageShare = 32
	// When a crash would need a replay of flushAfter bytes, the collector makes the index write its memtable.
	flushAfter = 256 << 20
	// restForTables is the default of collector.restFor. The reaper waits at most tablesWait for a running collection.
	restForTables = 100
	tablesWait    = 2 * time.Second
	// moveAtOnce is how many records the collector moves concurrently.
	moveAtOnce = 32
	// The collector takes a segment whose live share is at most maxLive, maxLiveUrgent when the disk needs room, and maxLiveStuck when
	// it refuses deletes.
	maxLive       = 0.5
	maxLiveUrgent = 0.9
	maxLiveStuck  = 0.98

	// Reclaim collects until the garbage is at most minReclaim bytes, or the size of the journal divided by reclaimShare.
	minReclaim   = 16 << 20
	reclaimShare = 10
)

// collector is the state of the journal's garbage collection.
type collector struct {
	busy chan struct{} // a semaphore that guards the other fields
	// needed is the first segment that a start after a crash would replay.
	needed uint32
	// The next four fields are a checkpoint. Once the index has written all memtables up to the number memtable to tables, needed advances
	// to checkpoint.
	memtable   int
	checkpoint uint32
	version    uint64   // the index's version at the checkpoint
	saved      position // all frames before it are in those memtables, or in tables
	// Until rest, no table is written just for the reaper. That pause is restFor times as long as the last such write took.
	rest    time.Time
	restFor int
}

// collect keeps the journal small until the store stops.
func (s *garbageCollector) collect() {
	select {
	case <-s.forest.built: // until then, the live bytes are not counted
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
		s.journal.limit.Store(s.guard.Segment()) // the disk may have been enlarged
		err := s.collectTo(context.Background(), s.allowedGarbage(), s.allowedLive(), false)
		if err != nil && !errors.Is(err, ErrClosed) && s.Healthy() == nil {
			s.log.Warn("cannot collect the journal's garbage, so the journal grows; check the disk and its free space",
				"op", "collect", "err", err)
		}
	}
}

// allowedGarbage returns how many bytes of garbage the journal may hold now.
func (s *garbageCollector) allowedGarbage() int64 {
	all, garbage := s.journal.since(0)
	later := garbage - diskguard.ShortMargin // left to the next pass, when the disk may no longer be short
	if s.guard.Level() >= diskguard.NoClient {
		return max(s.guard.Segment()/4, later)
	}
	if s.guard.Short() {
		return max(minReclaim, later)
	}
	least := int64(minGarbage)
	if total := s.guard.Total(); total > 0 {
		least = min(least, int64(total/garbageShare))
	}
	return max(least, all-garbage)
}

// allowedLive returns the highest live share of a segment that is worth collecting now.
func (s *garbageCollector) allowedLive() float64 {
	switch {
	case s.guard.Level() >= diskguard.NoDelete:
		return maxLiveStuck
	case s.guard.Short():
		return maxLiveUrgent
	}
	return maxLive
}

// collectTo collects segments until at most limit bytes of garbage remain, or no segment has a live share of at most share. With latest,
// it also collects the segment that is being written, and those that a replay would need.
func (s *garbageCollector) collectTo(ctx context.Context, limit int64, share float64, latest bool) error {
	c := &s.journal.collector
	select {
	case c.busy <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	case <-s.stop:
		return ErrClosed
	}
	defer func() { <-c.busy }()
	// Even without room for a table, segments that no replay needs can be deleted.
	if err := s.advance(ctx, limit, latest); err != nil && !errors.Is(err, ErrFull) {
		return err
	}
	for {
		if _, garbage := s.journal.since(0); garbage <= limit {
			return nil
		}
		g := s.journal.sparsest(c.needed, share)
		if g == nil {
			return nil
		}
		if err := s.collectSegment(ctx, g); err != nil {
			return fmt.Errorf("segment %d: %w", g.id, err)
		}
	}
}

// sparsest returns the segment below before that has the smallest live share, if that is at most share. Otherwise it returns nil.
func (j *journal) sparsest(before uint32, share float64) (found *segment) {
	for _, g := range *j.segments.Load() {
		size := g.end.Load()
		if collectable := g.id < before && !g.damaged.Load(); collectable && float64(g.live.Load()) <= share*float64(size) {
			found, share = g, float64(g.live.Load())/float64(max(size, 1))
		}
	}
	return found
}

// advance updates the first segment that a replay needs. If the needed segments are large, or hold too much garbage, it makes the index
// write its memtable.
func (s *engine) advance(ctx context.Context, limit int64, latest bool) error {
	c := &s.journal.collector
	if behind, _ := s.journal.since(c.needed); behind <= s.journal.limit.Load() && !latest {
		return nil
	}
	if err := s.checkpoint(false); err != nil {
		return err
	}
	behind, garbage := s.journal.since(c.needed)
	if latest && s.guard.Short() { // the older garbage that the limit allows for may be spread too thinly to collect
		limit = min(limit, minReclaim)
	}
	longReplay := behind > flushAfter
	worthFreeing := garbage > limit && (latest || behind >= 2*segmentSize)
	if !longReplay && !worthFreeing {
		return nil
	}
	if latest {
		if err := s.roomToFlush(); err != nil { // or each try would leave one more segment
			return err
		}
		// An empty commit saves a position in the new segment, so that no replay needs the previous one.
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

// writeTables makes the index write all commits to tables, unless it did so recently. It reports whether the tables have gained changes.
func (s *engine) writeTables(ctx context.Context) bool {
	if !s.join() {
		return false
	}
	defer s.wg.Done()
	c := &s.journal.collector
	select {
	case c.busy <- struct{}{}:
	case <-time.After(tablesWait):
		return false // the reaper asks again later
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
			s.log.Warn("the index cannot write a table, so tombstones are not reaped; check the disk and its free space",
				"op", "reap", "err", err)
		}
		c.rest = time.Now().Add(time.Duration(c.restFor) * time.Since(begin))
	}
	return s.inTables.Load() > before
}

// writeMemtable makes the index write its memtable, together with a position in the journal that follows all its changes.
func (s *engine) writeMemtable(ctx context.Context) error {
	s.journal.mu.Lock()
	s.journal.saved = position{} // so the next commit saves the position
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

// since returns the bytes of the segments from id on, and the garbage among them.
func (j *journal) since(id uint32) (all, garbage int64) {
	for _, g := range *j.segments.Load() {
		if g.id >= id {
			all += g.end.Load()
			garbage += g.end.Load() - max(0, g.live.Load())
		}
	}
	return all, garbage
}

// checkpoint completes the last checkpoint if the index has written its memtables to tables. It then begins the next one. With anew, it
// begins one in any case.
func (s *engine) checkpoint(anew bool) error {
	c := &s.journal.collector
	s.journal.mu.Lock() // no commit is under way
	first, last, err := index.Memtables(s.dir.data())
	at := s.journal.saved.segment
	saved, version, err2 := s.readPosition()
	s.journal.mu.Unlock()
	if err := errors.Join(err, err2); err != nil {
		return err
	}
	if first > c.memtable {
		if err := syncPath(s.dir.data()); err != nil { // the tables' names must be durable first
			return err
		}
		if err := s.dir.tablesHave(c.saved); err != nil {
			return err
		}
		c.needed, anew = c.checkpoint, true
		s.inTables.Store(max(s.inTables.Load(), c.version))
	}
	if anew {
		c.memtable, c.checkpoint, c.version, c.saved = last, at, version, saved
	}
	return nil
}

// flush makes the index write its memtable to a table, without a commit to the journal. It fails with ErrFull if the disk has no room for
// the table, because the index would end the process.
func (s *engine) flush(ctx context.Context) error {
	if err := s.roomToFlush(); err != nil {
		return err
	}
	interrupted := func() error {
		if s.stopping() {
			return ErrClosed
		}
		return s.Healthy()
	}
	err := s.index.Flush(ctx, interrupted)
	if err != nil && errors.Join(ctx.Err(), interrupted()) == nil {
		return fmt.Errorf("%w: %w", ErrCommit, err)
	}
	return err
}

func (s *engine) roomToFlush() error {
	return diskguard.RoomToOpen(s.dir.data(), s.index.FlushRoom(), s.opt.Statfs)
}

// Reclaim frees the disk space of dropped partitions, and other garbage of the journal, if there is much. Reads and writes continue
// meanwhile. It returns soon after the context ends or Close is called, and keeps what it has done. Errors: ErrCommit, ErrUnhealthy,
// ErrClosed, ErrFull, ErrRead and the context's.
func (s *garbageCollector) Reclaim(ctx context.Context) error {
	if s.dir.disk != nil {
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
	return s.collectTo(ctx, max(minReclaim, all/reclaimShare), maxLiveUrgent, true)
}
