package changelog

import (
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// walkSlack is how long before a log's beginning an expiry still gets an entry. A follower's node may be behind by some seconds.
const walkSlack = 10 * time.Second

// Pass is one reading of all records of a bucket. The numbers are stored.
type Pass int

const (
	// Headers finds the expiries that the records' headers show. That is quick, and finds all but those of some siblings.
	Headers Pass = iota + 1
	// Values finds the other expiries.
	Values
)

// Walk is the progress of the search for expiries that have no alarm. In the zero value, the search has ended.
type Walk struct {
	Pass Pass   `json:"pass"`
	From []byte `json:"from,omitempty"` // a place in the store; nil: the beginning
}

// Expiring is a key with the expiries of some of its siblings.
type Expiring struct {
	Key      string
	Slice    int
	Expiries []int64 // Unix milliseconds
}

// newAlarms returns the alarms of a log whose followers have yet to list the bucket. Without records, no walk is needed.
func (s *Set) newAlarms(records bool) alarms {
	a := alarms{ID: s.deps.Random()}
	if records {
		a.Walk, a.Since = Walk{Pass: Headers}, s.now()-walkSlack.Milliseconds()
	}
	return a
}

// walk sets the alarms of some records, and reports whether the walk goes on. A value that has expired gets its entry at once.
// A record may change meanwhile: its commit sets its own alarms, and a needless alarm only repeats an event.
func (s *Set) walk(l *log) (more bool, err error) {
	a := s.headOf(l).Alarms
	if a.Walk.Pass == 0 || s.deps.Full() { // deletes need the room that is left
		return false, nil
	}
	var found []Expiring
	var size budget
	next, err := s.deps.Expiries(l.bucket, a.Walk, func(e Expiring) bool {
		e.Expiries = e.Expiries[:min(len(e.Expiries), maxAlarms)]
		found = append(found, e)
		for range e.Expiries {
			size.add(len(e.Key))
		}
		return !size.spent()
	})
	if err == nil && len(found) > 0 {
		err = s.commitFound(l, a, found)
	}
	switch {
	case err != nil:
		return false, err
	case next == nil && a.Walk.Pass == Values:
		s.change(l, func(h *head) { h.Alarms.Walk, h.Alarms.Since = Walk{}, 0 })
		return false, s.save()
	case next == nil:
		a.Walk.Pass = Values
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l.Alarms.Walk = Walk{a.Walk.Pass, next} // a restart may go back to an earlier place
	return true, nil
}

func (s *Set) commitFound(l *log, a alarms, found []Expiring) error {
	now, added, first := s.now(), 0, int64(never)
	err := s.deps.Update(func(w Writer, c *Commit) error {
		for _, e := range found {
			expired := false
			for _, expiry := range e.Expiries {
				due := expiry + replica.LogExpiryMargin
				if due <= now {
					expired = expired || due >= a.Since
					continue
				}
				if err := w.Set(encodeAlarm(a.ID, due, e.Slice, e.Key)); err != nil {
					return err
				}
				added, first = added+1, min(first, due)
			}
			if expired {
				s.again(c, l, e.Slice, e.Key)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteAlarms(l, added, first)
	return nil
}
