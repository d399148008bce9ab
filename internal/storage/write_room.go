package storage

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/replica"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

// This file has what the store does while its disk is short of room. diskguard/DESIGN.md says why a full store can always be emptied.

const (
	// The index is compacted when its upper levels have this share of its bytes. With less, a compaction would rewrite much and free little.
	compactShare = 64
	// compactFor bounds one compaction, because steady writes could keep it going.
	compactFor = time.Minute
	// While deletes pass, the store rests restForRoom times as long as it has worked for room, and at most longestRest.
	restForRoom = 4
	longestRest = 10 * time.Second
	// The logs of changes may take logsPerHeadroom times the room that is left for clients beyond logsMargin.
	logsPerHeadroom = 8
	logsMargin      = 16 << 20
)

// Short reports whether the disk refuses clients' values, or is close to that.
func (s *engine) Short() bool { return s.guard.Short() }

// reserve returns what the guard keeps free: for the index's own writes, and for the tombstones of all keys.
func (s *partitionState) reserve() (index, tombstones uint64) {
	held, _ := s.Contents()
	u, growth := s.index.Usage(), uint64(max(held.growth, 0))
	index = u.Reserve()
	u.Tables += growth
	return index, growth + u.Reserve() - index
}

// logRoom returns how many bytes the logs of changes may take together. The limit begins before a large disk is short, because the
// last gigabyte would not last until a log of many gigabytes is trimmed.
func (s *writer) logRoom() int64 {
	if !s.guard.Low() {
		return math.MaxInt64
	}
	return max(int64(s.guard.Total()/256), logsPerHeadroom*(s.guard.Headroom()-logsMargin))
}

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

// queueLevel returns the level from which an op is refused before its record is known.
func (o *op) queueLevel() diskguard.Level {
	if o.level == diskguard.NoDelete {
		return diskguard.NoUpkeep
	}
	return o.level
}

// levelFor returns the level from which an op may not make next the object of an entry.
func (o *op) levelFor(e *entry, next vclock.Object) diskguard.Level {
	switch {
	case o.level != diskguard.NoDelete:
		return o.level
	case 2*weigh(next) <= e.old.header.Stored(): // it frees more than it writes
		return diskguard.NoUpkeep
	case o.opt.Room == replica.RoomOfTombstone && e.old.found && !record.LifeOf(next.Siblings).Deleted: // such as the renewal of a lock
		return diskguard.NoUpkeep
	case e.hint && !e.old.found && o.write == nil && o.update == nil: // it would take the room of this node's own tombstones
		return diskguard.NoReplica
	}
	return o.level
}

// withoutLateNotes returns the result of a delete without the notes of values that were written before the Unix milliseconds since.
// No retry of those is promised any more, and their notes would keep the tombstone from being reaped for an hour.
func withoutLateNotes(before, after vclock.Object, since int64) vclock.Object {
	after.Retired = slices.DeleteFunc(slices.Clone(after.Retired), func(r vclock.Retired) bool {
		return !before.Lasts(r) &&
			slices.ContainsFunc(before.Siblings, func(s vclock.Sibling) bool { return s.ID == r.ID && s.Stamp.Millis() < since })
	})
	return after
}
