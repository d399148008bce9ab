package changelog

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/dunlindb/dunlin/internal/storage/index"
)

const (
	// maintainEvery is how often the logs are trimmed, and their heads brought up to date.
	maintainEvery = 30 * time.Second
	// saveAfter is how many entries a stored head may lack after that. A start reads them all.
	saveAfter = 1000
	// leastRest lets expiries that are close together share a commit.
	leastRest = 50 * time.Millisecond
	// trimAfterStart gives followers time to read the entries of a member that was away.
	trimAfterStart = time.Hour
	// keepWhenFull is how long entries stay while the disk is too full for clients' writes.
	keepWhenFull = time.Hour

	// A commit of the logs' own ends with stepEntries entries, or with stepBytes of keys.
	stepEntries = 1000
	stepBytes   = 128 << 10
)

// budget measures one commit.
type budget struct{ entries, bytes int }

func (b *budget) add(key int) { b.entries, b.bytes = b.entries+1, b.bytes+key }

func (b *budget) spent() bool { return b.entries >= stepEntries || b.bytes >= stepBytes }

// rouse makes Run look for work.
func (s *Set) rouse() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Run does the background work until stop is closed. Without logs, it sets no timer.
func (s *Set) Run(stop <-chan struct{}) {
	var tidied time.Time
	for failed := false; ; {
		begin := time.Now()
		tidy := begin.Sub(tidied) >= maintainEvery || s.crowded()
		more, err := s.Step(context.Background(), tidy) // it waits only for commits
		select {
		case <-stop:
			return
		default:
		}
		if err != nil && !failed {
			s.deps.Log.Warn("cannot maintain the logs of changes, so they may grow, and followers may wait; check the disk and its free space",
				"op", "changes", "err", err)
		}
		if failed = err != nil; tidy && (failed || !more) {
			tidied = begin
			s.forgetPrefixes()
		}
		var timeout <-chan time.Time
		wake := s.wake
		switch {
		case failed: // the failed step may have roused Run itself
			timeout, wake = time.After(time.Second), nil
		case more: // clients' writes need the same disk
			timeout = time.After(min(time.Since(begin), leastRest))
		case len(*s.logs.Load()) > 0:
			timeout = time.After(s.rest(maintainEvery - time.Since(tidied)))
		}
		select {
		case <-stop:
			return
		case <-wake:
		case <-timeout:
		}
	}
}

// rest returns how long Run may sleep, given the time until it tidies.
func (s *Set) rest(most time.Duration) time.Duration {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range *s.logs.Load() {
		most = min(most, time.Duration(min(max(l.nextAlarm.due, now)-now, maintainEvery.Milliseconds()))*time.Millisecond)
	}
	return max(most, leastRest)
}

// Step does a bounded part of the background work, and reports whether there is more. Only with tidy does it trim.
func (s *Set) Step(ctx context.Context, tidy bool) (more bool, err error) {
	do := func(step func() (bool, error)) {
		err = errors.Join(err, s.maintaining(ctx, func() error {
			again, err := step()
			more = more || again
			return err
		}))
	}
	do(func() (bool, error) { return false, s.reconcile(ctx) })
	repeatOrTrim := func(l *log) (bool, error) {
		switch {
		case s.headOf(l).Owed.pending():
			return true, s.repeat(ctx, l)
		case tidy:
			return s.trim(ctx, l)
		}
		return false, nil
	}
	for _, l := range s.all() {
		for _, step := range []func(*log) (bool, error){s.ringAlarms, s.walk, repeatOrTrim} {
			do(func() (bool, error) {
				if s.of(l.bucket) != l {
					return false, nil
				}
				return step(l)
			})
		}
	}
	do(s.sweep)
	return more, err
}

// repeat appends again some of the entries that a log owes.
func (s *Set) repeat(ctx context.Context, l *log) error {
	if err := s.awaitSettled(ctx); err != nil { // so that the snapshot has all of them
		return err
	}
	h := s.headOf(l)
	var owed []entry
	var size budget
	var damage error
	next := h.Owed.To + 1
	err := s.deps.View(func(txn index.Txn) error {
		return h.each(txn, h.Owed.From, func(e entry, bad error) bool {
			if damage = bad; bad != nil || e.number > h.Owed.To {
				return false
			}
			if size.spent() {
				next = e.number
				return false
			}
			if size.add(len(e.key)); h.Owed.has(e.slice) {
				e.key = bytes.Clone(e.key)
				owed = append(owed, e)
			}
			return true
		})
	})
	if err != nil {
		return err
	}
	if damage != nil {
		return s.passDamage(ctx, l, h.ID, 0)
	}
	if len(owed) > 0 {
		err := s.deps.Update(func(_ Writer, c *Commit) error {
			for _, e := range owed {
				s.again(c, l, e.slice, string(e.key))
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if next > h.Owed.To {
		s.change(l, func(h *head) { h.Owed = duty{} })
		return s.save()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l.Owed.From = next // a restart may go back to an earlier one
	return nil
}

// cutoff returns the time before which a log's entries may go, or 0.
func (s *Set) cutoff(h *head) int64 {
	now := s.deps.Now()
	switch {
	case s.deps.Full():
		return now.Add(-min(h.Keep, keepWhenFull)).UnixMilli()
	case now.Sub(s.started).Abs() < trimAfterStart:
		return 0
	}
	return s.deps.Passed(now.UnixMilli()) - h.Keep.Milliseconds()
}

// trim deletes some entries that are too old, lack room or are below the horizon, and stores the head if that is far behind.
func (s *Set) trim(ctx context.Context, l *log) (more bool, err error) {
	h := s.headOf(l)
	if err := s.awaitSettled(ctx); err != nil { // so that the snapshot has all entries up to h.Last
		return false, err
	}
	cutoff, now, excess := s.cutoff(&h), s.now(), s.excess(&h)
	var gone []uint64
	var size budget
	var damaged *entry
	var freed int64
	first := h.Last + 1 // of the entries that stay
	err = s.deps.View(func(txn index.Txn) error {
		return h.each(txn, h.Trimmed+1, func(e entry, bad error) bool {
			// An entry from far in the future would keep all later ones for ever.
			old := cutoff != 0 && (e.time < cutoff || e.time > now+h.Keep.Milliseconds())
			goes := (old || freed < excess) && !h.mayRepeat(e.number)
			switch {
			case e.number > h.Last:
				return false
			case bad != nil && e.number > h.Horizon:
				damaged = &e
				fallthrough
			case size.spent() || e.number > h.Horizon && !goes:
				first = e.number
				return false
			case e.number > h.Horizon:
				h.Horizon, h.HorizonTime = e.number, max(h.HorizonTime, min(e.time, now))
			}
			gone, freed = append(gone, e.number), freed+int64(EntrySize(len(e.key)))
			size.add(0)
			return true
		})
	})
	if err != nil {
		return false, err
	}
	if len(gone) == 0 && damaged != nil {
		return true, s.passDamage(ctx, l, h.ID, damaged.number)
	}
	if len(gone) > 0 && excess > 0 {
		s.warnOfRoom(l)
	}
	if h.Trimmed = max(h.Trimmed+1, first) - 1; first > h.Last && h.Last == s.headOf(l).Last {
		freed = h.Bytes // the count may have drifted
	}
	return size.spent(), s.deleteEntries(l, h, gone, freed)
}

// deleteEntries commits a trim, after which the log has the horizon and the Trimmed of to.
func (s *Set) deleteEntries(l *log, to head, gone []uint64, freed int64) error {
	s.mu.Lock()
	l.Horizon, l.HorizonTime = to.Horizon, to.HorizonTime // before a snapshot can lack the entries
	h, current := l.head, len(gone) == 0 && freed == 0 && l.Last-l.saved < saveAfter && l.Alarms.Walk.Pass == 0
	if current {
		l.Trimmed = to.Trimmed
	}
	s.mu.Unlock()
	if current {
		return nil
	}
	h.Trimmed, h.Bytes = to.Trimmed, max(0, h.Bytes-freed)
	err := s.deps.Update(func(w Writer, _ *Commit) error {
		for _, number := range gone {
			if err := w.Delete(entryKey(h.ID, number)); err != nil {
				return err
			}
		}
		return s.writeHead(w, l, h)
	})
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l.Trimmed, l.Bytes = h.Trimmed, max(0, l.Bytes-freed)
	return nil
}

// sweep deletes some entries and alarms of logs that have ended, and reports whether there may be more.
func (s *Set) sweep() (more bool, err error) {
	if s.sweepFrom == nil {
		return false, nil
	}
	live := map[uint64]bool{}
	for _, l := range *s.logs.Load() {
		live[l.ID], live[l.Alarms.ID] = true, true
	}
	var gone [][]byte
	err = s.deps.View(func(txn index.Txn) error {
		it := txn.Iterate([]byte{SpaceEntry}, s.sweepFrom)
		defer it.Close()
		for it.Valid() && len(gone) < stepEntries {
			if k := it.Key(); len(k) >= entryKeySize && live[binary.BigEndian.Uint64(k[1:])] {
				it.Seek(append(entryKey(binary.BigEndian.Uint64(k[1:]), 1<<64-1), 0))
			} else {
				gone = append(gone, bytes.Clone(k))
				it.Next()
			}
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	if len(gone) == 0 {
		s.sweepFrom = nil
		return false, nil
	}
	err = s.deps.Update(func(w Writer, _ *Commit) error {
		for _, k := range gone {
			if err := w.Delete(k); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		s.sweepFrom = append(bytes.Clone(gone[len(gone)-1]), 0)
	}
	return true, err
}
