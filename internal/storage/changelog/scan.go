package changelog

import (
	"bytes"
	"context"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
)

// A scan ends when it has looked at scanEntries, or has scanBytes of keys.
const (
	scanEntries = 16 << 10
	scanBytes   = 256 << 10
)

// Scan answers a follower. Its errors include replica.ErrNoLog and the refusals of that package.
func (s *Set) Scan(ctx context.Context, q replica.LogScan) (replica.LogPage, error) {
	// Epochs and duty must be from before the snapshot, and horizon and last number from after it.
	l, before, err := s.durable(ctx, q.Bucket)
	if err != nil {
		return replica.LogPage{}, err
	}
	if err := before.refusal(q); err != nil {
		return replica.LogPage{}, err
	}
	if q.Pin {
		s.pin(l)
	}
	s.mu.Lock()
	overdue := l.overdue
	s.mu.Unlock()
	r := reading{q: q, at: before.Last}
	if !q.End {
		r.latest = s.latestWith(l, q.Prefix) // after the head, so that it covers the entries up to the head's last number
		if err := s.deps.View(func(txn index.Txn) error { return r.read(txn, &before) }); err != nil {
			return replica.LogPage{}, err
		}
	}
	if err := s.awaitSettled(ctx); err != nil {
		return replica.LogPage{}, err
	}
	if r.damaged {
		if err := s.maintaining(ctx, func() error { return s.passDamage(ctx, l, before.ID, r.bad) }); err != nil {
			return replica.LogPage{}, err
		}
		return replica.LogPage{}, replica.ErrLogTrimmed
	}
	if s.of(q.Bucket) != l { // the sweep may have taken entries
		return replica.LogPage{}, replica.ErrNoLog
	}
	after := s.headOf(l)
	if err := after.refusal(q); err != nil {
		return replica.LogPage{}, err
	}
	before.Last = after.Last
	return replica.LogPage{
		Entries: r.entries, Next: before.position(r.at), More: r.more, Pinned: q.Pin,
		Owes: before.Owed.pending() || overdue, Oldest: before.Oldest, Newest: before.Newest,
	}, nil
}

// pin keeps the present entries from being replaced, also those of a commit that is under way. So a follower that passes the present
// end has met every key that has an entry now.
func (s *Set) pin(l *log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.pinned = max(l.Last, l.giving)
}

// durable returns a bucket's log, and a head whose runs and epochs survive a power cut.
func (s *Set) durable(ctx context.Context, bucket string) (*log, head, error) {
	for {
		l := s.of(bucket)
		if l == nil {
			return nil, head{}, replica.ErrNoLog
		}
		s.mu.Lock()
		h, unsaved := l.head, l.unsaved
		s.mu.Unlock()
		if h.Oldest == 0 { // it cannot tell yet whether it is late
			return nil, head{}, replica.ErrNoLog
		}
		if !unsaved {
			return l, h, nil
		}
		if err := s.maintaining(ctx, s.save); err != nil {
			return nil, head{}, err
		}
	}
}

// reading is the state of one scan.
type reading struct {
	q       replica.LogScan
	at      uint64 // the entries up to this number are passed
	latest  uint64 // no later entry has the prefix, up to the head's last number
	entries []replica.LogEntry
	more    bool
	damaged bool
	bad     uint64 // the number that the damaged entry seems to have
}

func (r *reading) read(txn index.Txn, h *head) (err error) {
	if r.at = r.q.From.Number; r.q.From == (replica.LogPosition{}) {
		if r.at, err = h.lastBefore(txn, r.q.Since); err != nil {
			return err
		}
	}
	if r.at = max(r.at, h.Trimmed); r.at >= r.latest {
		r.at = max(r.at, h.Last)
		return nil
	}
	limit := r.q.Limit
	switch {
	case r.q.Ahead:
		limit = replica.MaxLogAhead
	case limit <= 0 || limit > replica.MaxLogEntries:
		limit = replica.MaxLogEntries
	}
	prefix, looked, size, skips := []byte(r.q.Prefix), 0, 0, false
	visit := func(e entry, bad error) bool {
		if bad != nil {
			r.damaged, r.bad = true, e.number
			return false
		}
		if skips = e.number > r.latest && e.number <= h.Last; skips {
			return false
		}
		matches := bytes.HasPrefix(e.key, prefix)
		if r.more = looked == scanEntries || matches && (len(r.entries) == limit || size >= scanBytes); r.more {
			return false
		}
		if matches {
			r.entries = append(r.entries, replica.LogEntry{Number: e.number, Key: string(e.key)})
			size += len(e.key)
		}
		r.at = e.number
		looked++
		return true
	}
	if err := h.each(txn, r.at+1, visit); err != nil || !skips {
		return err
	}
	r.at = h.Last // an entry behind it may have replaced the latest one since the head was read
	return h.each(txn, r.at+1, visit)
}

// lastBefore returns the number of the last entry from before a time, or one before all entries. It takes times to ascend with the numbers.
func (h *head) lastBefore(txn index.Txn, since int64) (uint64, error) {
	low, high := max(h.Horizon, h.Trimmed), h.Last
	for since > 0 && low < high {
		middle := low + (high-low)/2
		var older uint64
		err := h.each(txn, middle+1, func(e entry, bad error) bool {
			if bad == nil && e.time < since {
				older = e.number
			}
			return false
		})
		if err != nil {
			return 0, err
		}
		if older != 0 {
			low = older
		} else {
			high = middle
		}
	}
	return low, nil
}
