package changelog

import (
	"context"
	"slices"

	"github.com/dunlindb/dunlin/vclock"
)

// Commit is the entries of one transaction. The zero value has none. The store calls, in this order:
//
//  1. Add, for each key;
//  2. Write and, if the transaction is committed, Committed, both under one hold of the lock that orders all commits;
//  3. Settle, when reads show the outcome.
type Commit struct {
	set       *Set
	changes   []change
	ticket    uint64
	committed bool
}

// Change is what a transaction does to a key.
type Change struct {
	Bucket, Key string
	Slice       int // of the hash space
	// Quiet: the key gets no entry now, only when a sibling expires.
	Quiet bool
	// Before and Siblings are the siblings of the record before and after the transaction. They must stay as they are until Settle.
	Before, Siblings []vclock.Sibling
}

type change struct {
	Change
	log      *log
	name     name   // of the key
	number   uint64 // of the entry
	replaces uint64 // the number of the key's previous entry; 0: not known
	alarms   int    // set, less those deleted
	firstDue int64  // of the alarms that were set
}

// Add notes a change, if its bucket has a log.
func (s *Set) Add(c *Commit, ch Change) {
	if l := s.of(ch.Bucket); l != nil {
		c.set, c.changes = s, append(c.changes, change{Change: ch, log: l, name: name{l, ch.Key}})
	}
}

// again adds an entry for a key whose record does not change.
func (s *Set) again(c *Commit, l *log, slice int, key string) {
	ch := change{Change: Change{Bucket: l.bucket, Key: key, Slice: slice}, log: l, name: name{l, key}}
	c.set, c.changes = s, append(c.changes, ch)
}

// Again returns an empty Commit that uses the memory of c, which is settled.
func (c *Commit) Again() Commit {
	clear(c.changes)
	return Commit{changes: c.changes[:0]}
}

// Write numbers the entries, and adds them to the transaction.
func (c *Commit) Write(w Writer) error {
	s := c.set
	if s == nil {
		return nil
	}
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tickets++
	c.ticket, s.open = s.tickets, append(s.open, s.tickets)
	for i := range c.changes {
		c.changes[i].log.giving = c.changes[i].log.Last
	}
	for i := range c.changes {
		ch := &c.changes[i]
		if err := ch.writeAlarms(w, now); err != nil {
			return err
		}
		if ch.Quiet {
			continue
		}
		l := ch.log
		l.giving++
		ch.number = l.giving
		if previous := s.recent.get(ch.name); previous > max(l.Horizon, l.pinned) {
			ch.replaces = previous
			if err := w.Delete(entryKey(l.ID, previous)); err != nil {
				return err
			}
		}
		if err := w.Set(encodeEntry(l.ID, ch.number, now, ch.Slice, ch.Key)); err != nil {
			return err
		}
	}
	return nil
}

// Committed uses up the numbers. After a failed commit, the next one gets them again.
func (c *Commit) Committed() {
	s := c.set
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c.committed = true
	for i := range c.changes {
		ch := &c.changes[i]
		if ch.Quiet {
			continue
		}
		ch.log.Last = ch.number
		if ch.replaces == 0 {
			ch.log.Bytes += int64(EntrySize(len(ch.Key)))
		}
		s.recent.put(ch.name, ch.number)
		ch.log.prefixes.note(ch.Key, ch.number)
		s.appended++
	}
}

// Settle lets scans show the entries, and tells the store's owner of them.
func (c *Commit) Settle() {
	if c.ticket == 0 {
		return
	}
	s := c.set
	s.mu.Lock()
	s.open = slices.DeleteFunc(s.open, func(ticket uint64) bool { return ticket == c.ticket })
	if s.settled != nil {
		close(s.settled)
		s.settled = nil
	}
	for i := range c.changes {
		if ch := &c.changes[i]; c.committed {
			s.noteAlarms(ch.log, ch.alarms, ch.firstDue)
		}
	}
	s.mu.Unlock()
	for i := range c.changes {
		if ch := &c.changes[i]; c.committed && !ch.Quiet {
			s.deps.Logged(ch.Bucket, ch.Key)
		}
	}
}

// awaitSettled returns when all commits that have numbers now are settled. It stops no writer, and does not wait for later commits.
func (s *Set) awaitSettled(ctx context.Context) error {
	s.mu.Lock()
	for last := s.tickets; len(s.open) > 0 && s.open[0] <= last; s.mu.Lock() {
		if s.settled == nil {
			s.settled = make(chan struct{})
		}
		settled := s.settled
		s.mu.Unlock()
		select {
		case <-settled:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	s.mu.Unlock()
	return s.deps.Healthy()
}
