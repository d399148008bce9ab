package storage

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/agenda"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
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

// ages tells for how long records have been as they are: by this process's elapsed time and the index's versions, which grow
// with each commit. The dates in a record may come from a clock that was wrong.
type ages struct {
	mu    sync.Mutex
	marks []ageMark // oldest first
}

// ageMark says that at this moment the newest commit had this version.
type ageMark struct {
	at      time.Time
	version uint64
}

// agesKept bounds the marks within the time that they are kept for.
const agesKept = 32

// note remembers the version of the newest commit, for as long as keep.
func (a *ages) note(now time.Time, newest uint64, keep time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n := len(a.marks); n > 0 && now.Sub(a.marks[n-1].at) < keep/agesKept {
		return
	}
	for len(a.marks) > 1 && now.Sub(a.marks[1].at) > keep { // the first one tells of all that is older
		a.marks = a.marks[1:]
	}
	a.marks = append(a.marks, ageMark{now, newest})
}

// least returns for how long a record of that version has been there, at least.
func (a *ages) least(now time.Time, version uint64) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, m := range a.marks {
		if version <= m.version {
			return now.Sub(m.at)
		}
	}
	return 0
}

// dated returns what an object's age is to be judged by at now (Unix milliseconds). A date that is further ahead than a
// clock may be (Limits.Ahead) says nothing: the time since which this node has the record as it is, takes its place.
// Otherwise a tombstone that was written under a wrong clock would stay until the date has come.
func (s *reaping) dated(o vclock.Object, now int64, version uint64) vclock.Object {
	limit := now + s.opt.Limits.Ahead.Milliseconds()
	stamped := func(x vclock.Sibling) bool { return x.Stamp.Millis() > limit }
	retired := func(r vclock.Retired) bool { return r.At > limit }
	born := func(d vclock.Dot) bool { return len(o.Siblings) == 0 && int64(d.Actor.Birth.Millis) > limit } // else it says nothing
	if !slices.ContainsFunc(o.Siblings, stamped) && !slices.ContainsFunc(o.Retired, retired) && !slices.ContainsFunc(o.Context, born) {
		return o
	}
	since := now - s.ages.least(time.Now(), version).Milliseconds()
	o = vclock.Object{Context: slices.Clone(o.Context), Siblings: slices.Clone(o.Siblings), Retired: slices.Clone(o.Retired)}
	for i := range o.Siblings {
		if stamped(o.Siblings[i]) {
			o.Siblings[i].Stamp = vclock.StampAt(since)
		}
	}
	for i := range o.Retired {
		if retired(o.Retired[i]) {
			o.Retired[i].At = since
		}
	}
	for i := range o.Context {
		if born(o.Context[i]) {
			o.Context[i].Actor.Birth.Millis = uint64(since)
		}
	}
	return o
}
