package storage

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/internal/storage/diskguard"
)

// garbageCollector is the job that frees the space of replaced records. Its state is journal.collector, because checkpoints use that
// state, too.
type garbageCollector struct{ *writer }

// A replaced record stays in the journal as garbage until the collector takes its segment. The collector asks each live record's shard to
// write it again, at the end of the journal, and then deletes the segment. It takes the segments with the smallest live share first. It
// never takes the latest segments, because a start replays the index's memtables from them.
const (
	collectEvery = time.Second
	// The journal may hold as much garbage as live bytes, and at least minGarbage. On a small disk, that minimum is the size of the disk
	// divided by garbageShare.
	minGarbage   = 512 << 20
	garbageShare = 32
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

// These constants apply while the disk is short of room.
const (
	// The index is compacted when its upper levels have this share of its bytes. With less, a compaction would rewrite much and free little.
	compactShare = 64
	// compactFor bounds one compaction, because steady writes could keep it going.
	compactFor = time.Minute
	// While deletes pass, the store rests restForRoom times as long as it has worked for room, and at most longestRest.
	restForRoom = 4
	longestRest = 10 * time.Second
)

// makeRoom frees what ordinary collection and compaction leave, whenever the disk is short or the logs of changes are at their limit.
// It returns when the store stops.
func (s *garbageCollector) makeRoom() {
	ctx, cancel := context.WithCancel(context.Background())
	s.wg.Go(func() { <-s.stop; cancel() })
	select {
	case <-s.forest.built:
	case <-s.stop:
	}
	var rested time.Time
	for failed := false; ; {
		select {
		case <-s.stop:
			return
		case <-time.After(collectEvery):
		}
		logsAtLimit := s.logs.Stats().Bytes > s.logRoom()/8*7 // trimming keeps them just below it, and only a compaction frees their room
		if !s.guard.Short() && !logsAtLimit || s.Healthy() != nil {
			continue
		}
		s.logs.CheckRoom()
		begin := time.Now()
		if begin.Before(rested) && s.guard.Level() < diskguard.NoDelete {
			continue
		}
		err := s.squeeze(ctx)
		if err != nil && !failed && ctx.Err() == nil {
			s.log.Warn("cannot free the room of deleted keys; check the disk, and make room on it", "op", "compact", "err", err)
		}
		failed, rested = err != nil, time.Now().Add(min(restForRoom*time.Since(begin), longestRest))
	}
}

// squeeze collects the latest segments of the journal, and compacts the index. Each may make the room that the other lacks.
func (s *garbageCollector) squeeze(ctx context.Context) error {
	defer s.guard.Measure()
	collected := s.collectTo(ctx, s.allowedGarbage(), s.allowedLive(), true)
	u := s.index.Usage()
	if u.Upper == 0 || u.Upper < u.Tables/compactShare && s.guard.Level() < diskguard.NoDelete {
		return collected
	}
	limited, cancel := context.WithTimeout(ctx, compactFor)
	defer cancel()
	if err := s.index.Compact(limited); limited.Err() == nil {
		return errors.Join(collected, err)
	}
	return collected
}
