package storage

import (
	"math"
	"slices"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

// This file has the writes that a short disk still takes. diskguard/DESIGN.md says why a full store can always be emptied.

const (
	// The logs of changes may take logsPerHeadroom times the room that is left for clients beyond logsMargin.
	logsPerHeadroom = 8
	logsMargin      = 16 << 20
)

// logRoom returns how many bytes the logs of changes may take together. The limit begins before a large disk is short, because the
// last gigabyte would not last until a log of many gigabytes is trimmed.
func (s *writer) logRoom() int64 {
	if !s.guard.Low() {
		return math.MaxInt64
	}
	return max(int64(s.guard.Total()/256), logsPerHeadroom*(s.guard.Headroom()-logsMargin))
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
