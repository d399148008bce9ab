package storage

import (
	"context"
	"time"

	"github.com/dunlindb/dunlin/internal/index"
	"github.com/dunlindb/dunlin/internal/register"
	"github.com/dunlindb/dunlin/internal/replica"
	"github.com/dunlindb/dunlin/internal/storage/agenda"
	"github.com/dunlindb/dunlin/internal/storage/record"
)

// Candidates returns the next keys of a partition, at most limit (0: 1000) and as many as fit one call of EnterRound,
// that may be reaped as far as this copy tells: every sibling is a tombstone or has expired at now, the newest stamp
// is older than minAge, no client's write id in it is as young as Limits.Window, and it is not under removal; or that
// are worth pruning. It also returns the first reap round in which all of them may be removed. Errors are as with Keys.
//
// A call continues where the last one ended, and begins again after the last key. It reads only the neighbourhood of records that are
// due. Calls for one partition must not overlap.
func (s *reaping) Candidates(ctx context.Context, p, limit int, now time.Time, minAge time.Duration) ([]replica.Statement, uint64, error) {
	if err := s.groups().check(p); err != nil {
		return nil, 0, err
	}
	if limit <= 0 {
		limit = 1000
	}
	if s.drops.has(p) {
		return nil, 0, nil
	}
	s.ages.note(time.Now(), s.snapshots.version(), s.opt.Limits.Window)
	t := s.forest.tree(p)
	if t == nil {
		t = new(tree)
	}
	if _, counted := s.Root(p); !counted {
		t.reaping.NoteAll(agenda.Now)
	}
	c := candidates{
		s: s, p: p, now: now.UnixMilli(), minAge: minAge, limit: min(limit, MaxStatements), keyRoom: MaxStatementBytes, pruneRoom: pruneBytes,
		passed: s.opt.passed(now.UnixMilli()),
	}
	for scan := s.newDueScan(p, t, &t.reaping, c.now); ; {
		resumed := t.reaping.Resumes()
		if err := scan.run(ctx, &c); err != nil {
			return nil, 0, err
		}
		if len(c.found) > 0 || !resumed {
			return c.found, c.round, s.opened()
		}
	}
}

// candidates gathers the result of one call of Candidates.
type candidates struct {
	s      *reaping
	p      int
	now    int64
	passed int64 // a record that expires later stays, although it may look expired now
	minAge time.Duration

	limit     int
	keyRoom   int // bytes that are left for names
	pruneRoom int // bytes that are left for objects to prune
	found     []replica.Statement
	round     uint64
}

func (c *candidates) full() bool { return len(c.found) == c.limit || c.keyRoom <= 0 }

// visit leaves a candidate due, because the members may not confirm it.
func (c *candidates) visit(key []byte, e index.Entry) agenda.Due {
	s := c.s
	h, _, err := record.Decode(key, e.Value)
	due, prune := duesOf(h).reap, h.Worn && mayPrune(h) && !h.Life.Over(c.now) && h.Size <= c.pruneRoom
	if err != nil || h.Incomplete || !prune && !h.Life.Over(c.passed) {
		return due
	}
	k, err := record.DecodeKey(key)
	if err != nil || s.removing.has(k.Partition, key) {
		return due
	}
	encoded, err := s.encoded(new(loaded), key, e.Value)
	if err != nil {
		s.noteCorrupt(k, &err)
		return due
	}
	digest := h.Digest
	stored, err := record.DecodeObject(encoded)
	switch o := s.dated(stored, c.now, e.Version); {
	case err != nil:
		return due
	case prune && !worthPruning(o):
		h.Worn = false // only a write can change that
		return s.reapDue(h, stored, c.now)
	case prune && !rested(o, c.now):
		return due
	case prune:
		c.pruneRoom -= h.Size
		digest = pruneDigest(h)
	case !s.aged(o, c.now, c.minAge):
		return s.reapDue(h, stored, c.now)
	default:
		c.round = max(c.round, register.ReapRound(o.Context))
	}
	if c.keyRoom -= len(k.Bucket) + len(k.Key); c.keyRoom >= 0 {
		k.Partition = c.p
		c.found = append(c.found, replica.Statement{Key: k, Digest: digest})
	}
	return due
}
