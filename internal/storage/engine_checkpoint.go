package storage

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/internal/storage/index"
)

const (
	// When a crash would need a replay of flushAfter bytes, the collector makes the index write its memtable.
	flushAfter = 256 << 20
	// restForTables is the default of collector.restFor. The reaper waits at most tablesWait for a running collection.
	restForTables = 100
	tablesWait    = 2 * time.Second
)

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
