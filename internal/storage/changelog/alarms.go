package changelog

import (
	"bytes"
	"math"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/vclock"
)

const (
	never = math.MaxInt64
	// windowBytes are the bytes of an alarm's time that one search for the next alarm covers, about a minute. Renewed keys leave marks
	// of deleted alarms far into the future, and an unbounded search would pass all those marks again and again.
	windowBytes = 2
	window      = 1 << (8 * windowBytes)
	// maxAlarms bounds the alarms that one record sets in a commit, so that they fit a transaction. A key has 100 siblings by default.
	maxAlarms = 128
	// overdueAfter is how far a log may be behind with its alarms before its scans say so.
	overdueAfter = 5 * time.Second
)

// alarms is the part of a head that describes the log's alarms. An alarm is a stored duty to append an entry when a value has expired.
type alarms struct {
	ID    uint64 `json:"id"`    // in the keys of the alarms; 0: release 0.4 wrote the head, and kept no alarms
	Count int64  `json:"count"` // approximate
	// Walk is set while records from before the ID may lack their alarms.
	Walk Walk `json:"walk,omitzero"`
	// Since is the earliest due time that the walk logs. Followers have listed the bucket later.
	Since int64 `json:"since,omitempty"`
}

// alarm names an alarm of one log.
type alarm struct {
	due  int64               // Unix milliseconds
	hash [alarmHashSize]byte // of the key
}

// AlarmChanges returns at most how many alarms a commit sets or deletes when it replaces some siblings by others.
func AlarmChanges(before, after []vclock.Sibling) int {
	var room [4]int64
	return len(appendDues(room[:0], before, after, 0)) + len(appendDues(room[:0], after, before, 0))
}

// appendDues appends the different due times after now that some siblings have, and the others lack.
func appendDues(dues []int64, some, others []vclock.Sibling, now int64) []int64 {
	for i := range some {
		if len(dues) == maxAlarms {
			break
		}
		s := &some[i]
		due := s.Expiry + replica.LogExpiryMargin
		if s.Deleted || s.Expiry == 0 || due <= now || slices.Contains(dues, due) {
			continue
		}
		if !slices.ContainsFunc(others, func(o vclock.Sibling) bool { return !o.Deleted && o.Expiry == s.Expiry }) {
			dues = append(dues, due)
		}
	}
	return dues
}

// writeAlarms replaces the alarms of the key's former siblings by those of its new siblings. An alarm that is already due stays.
func (ch *change) writeAlarms(w Writer, now int64) error {
	var room [4]int64
	id := ch.log.Alarms.ID
	ch.alarms, ch.firstDue = 0, never
	for _, due := range appendDues(room[:0], ch.Before, ch.Siblings, now) {
		if err := w.Delete(alarmKey(id, alarmOf(due, ch.Key))); err != nil {
			return err
		}
		ch.alarms--
	}
	for _, due := range appendDues(room[:0], ch.Siblings, ch.Before, now) {
		if err := w.Set(encodeAlarm(id, due, ch.Slice, ch.Key)); err != nil {
			return err
		}
		ch.alarms, ch.firstDue = ch.alarms+1, min(ch.firstDue, due)
	}
	return nil
}

// noteAlarms records that new snapshots show more alarms, of which none is due before first. The caller holds mu.
func (s *Set) noteAlarms(l *log, added int, first int64) {
	l.Alarms.Count = max(0, l.Alarms.Count+int64(added))
	if first != never && first <= l.nextAlarm.due {
		l.nextAlarm = alarm{due: first}
		s.rouse()
	}
}

// ringAlarms turns some due alarms of a log into entries, and reports whether more are due.
func (s *Set) ringAlarms(l *log) (more bool, err error) {
	now := s.now()
	s.mu.Lock()
	r := ringing{id: l.Alarms.ID, next: l.nextAlarm}
	from, due := r.next, r.next.due <= now
	if due {
		l.nextAlarm = alarm{due: never} // until the end, it collects the alarms that the snapshot may lack
	}
	s.mu.Unlock()
	if !due {
		return false, nil
	}
	if err = s.deps.View(func(txn index.Txn) error { return r.read(txn, now) }); err == nil {
		err = s.commitRinging(l, &r)
	}
	if err != nil {
		r = ringing{next: from}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l.Alarms.Count = max(0, l.Alarms.Count-int64(len(r.stored)))
	if r.next.due == never && l.nextAlarm.due == never {
		l.Alarms.Count = 0 // the count may have drifted
	}
	if r.next.due < l.nextAlarm.due {
		l.nextAlarm = r.next
	}
	l.overdue = err != nil || r.next.due < now-overdueAfter.Milliseconds()
	return err == nil && r.next.due <= now, err
}

// ringing is the due alarms of one commit.
type ringing struct {
	id      uint64
	next    alarm // no other alarm precedes it
	stored  [][]byte
	keys    []Expiring
	damaged bool
}

func (r *ringing) read(txn index.Txn, now int64) error {
	from, prefix := alarmKey(r.id, r.next), entryPrefix(r.id)
	if r.next.due/window == now/window {
		prefix, r.next = from[:entryKeySize-windowBytes], alarm{due: (now/window + 1) * window}
	} else {
		r.next = alarm{due: never}
	}
	it := txn.Iterate(prefix, from)
	defer it.Close()
	for size := (budget{}); it.Valid(); it.Next() {
		stored, err := it.Entry()
		if err != nil {
			return err
		}
		a, of, bad := decodeAlarm(it.Key(), stored.Value)
		switch {
		case size.spent() || bad == nil && a.due > now:
			r.next = a
			return nil
		case bad != nil:
			r.damaged = true
		default:
			r.keys = append(r.keys, of)
		}
		r.stored = append(r.stored, bytes.Clone(it.Key()))
		size.add(len(of.Key))
	}
	return nil
}

func (s *Set) commitRinging(l *log, r *ringing) error {
	if r.damaged {
		s.deps.Log.Warn("a stored expiry cannot be read, so the node reads the bucket's expiries again; check the disk",
			"op", "changes", "bucket", l.bucket)
		s.change(l, func(h *head) { h.Alarms.Walk, h.Alarms.Since = Walk{Pass: Headers}, 0 })
		if err := s.save(); err != nil {
			return err
		}
	}
	if len(r.stored) == 0 {
		return nil
	}
	return s.deps.Update(func(w Writer, c *Commit) error {
		for _, k := range r.stored {
			if err := w.Delete(k); err != nil {
				return err
			}
		}
		for _, e := range r.keys {
			s.again(c, l, e.Slice, e.Key)
		}
		return nil
	})
}
