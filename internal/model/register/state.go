package register

import (
	"bytes"
	"errors"
	"slices"
	"strconv"

	"github.com/dunlindb/dunlin/vclock"
)

// maxNotes bounds the notes of each kind.
const maxNotes = 64

// state is what a register holds. Its slices are shared, and are never changed in place.
type state struct {
	found       bool // false: a tombstone
	value       []byte
	contentType string
	expiry      int64  // Unix milliseconds; 0: never
	modified    int64  // Unix milliseconds
	version     uint64 // the ballot of the accept that made this change; 0: the key has no sibling
	fence       uint64 // the version with which the key last came into being
	// notes has the notes of first attempts and those of retries, oldest first.
	notes [2][]note
}

// note remembers the answer to a write with an ID.
type note struct {
	id             ID
	ballot         uint64 // of the accept that made the note
	at             int64  // Unix milliseconds
	verdict        Verdict
	found          bool
	version, fence uint64
	number, expiry int64
}

func (n *note) answer() Answer {
	return Answer{Verdict: n.verdict, Found: n.found, Version: n.version, Fence: n.fence, Number: n.number, Expiry: n.expiry, Modified: n.at}
}

func (s *state) noteOf(id ID) *note {
	for _, notes := range s.notes {
		for i := range notes {
			if notes[i].id.Key == id.Key {
				return &notes[i]
			}
		}
	}
	return nil
}

// mayHaveForgotten reports whether later notes may have pushed out one that was made after a version.
func (s *state) mayHaveForgotten(since uint64) bool {
	return slices.ContainsFunc(s.notes[:], func(notes []note) bool { return len(notes) == maxNotes && notes[0].ballot > since })
}

func (s *state) addNote(op *Op, a Answer, ballot uint64, now int64) {
	kind := 0
	if op.Retry {
		kind = 1
	}
	kept := s.notes[kind][max(0, len(s.notes[kind])-maxNotes+1):]
	s.notes[kind] = append(slices.Clip(kept), note{op.ID, ballot, now, a.Verdict, a.Found, a.Version, a.Fence, a.Number, a.Expiry})
}

func (s *state) dropOldNotes(now int64) {
	for kind, notes := range s.notes {
		for len(notes) > 0 && notes[0].at < now-vclock.RetryWindow.Milliseconds() {
			notes = notes[1:]
		}
		s.notes[kind] = notes
	}
}

// expired reports whether all clocks of a majority have reached the expiry (rule 8).
func (s *state) expired(c Clocks) bool { return s.found && s.expiry != 0 && s.expiry <= c.Earliest }

// bury makes the state a tombstone. The notes stay.
func (s *state) bury(version uint64, now int64) {
	*s = state{version: version, modified: now, notes: s.notes}
}

// answer describes the state without its value.
func (s *state) answer(v Verdict) Answer {
	if !s.found {
		return Answer{Verdict: v}
	}
	return Answer{Verdict: v, Found: true, Version: s.version, Fence: s.fence, ContentType: s.contentType, Expiry: s.expiry, Modified: s.modified}
}

// apply judges a request. If the request changes the value, apply makes the change, with the ballot as its version.
func (s *state) apply(op *Op, ballot uint64, c Clocks) (a Answer, changed bool) {
	switch {
	case op.Match != nil && !op.Match.contain(s), op.NoneMatch != nil && op.NoneMatch.contain(s):
		return s.answer(Mismatch), false
	case op.Kind == Read:
		a = s.answer(Done)
		a.Value = s.value
		return a, false
	case op.Kind == Delete && !s.found:
		return s.answer(Done), false
	case op.Kind == Delete:
		s.bury(ballot, c.Latest)
		return Answer{Version: ballot, Modified: c.Latest}, true
	}
	value, contentType, sum := op.Value, op.ContentType, int64(0)
	if op.Kind == Add {
		var verdict Verdict
		if sum, verdict = s.sum(op); verdict != Done {
			return s.answer(verdict), false
		}
		value, contentType = strconv.AppendInt(nil, sum, 10), "application/json"
	}
	if !s.found {
		s.fence = ballot
	}
	switch {
	case op.KeepExpiry && s.found && s.expiry != 0:
	case op.TTL > 0:
		s.expiry = c.Latest + (op.TTL - 1).Milliseconds() + 1 // rounded up
	default:
		s.expiry = op.Expiry
	}
	s.found, s.value, s.contentType, s.version, s.modified = true, value, contentType, ballot, c.Latest
	a = s.answer(Done)
	a.Number = sum
	return a, true
}

// sum returns the result of an Add. White space around the stored number is allowed, as echo writes it.
func (s *state) sum(op *Op) (int64, Verdict) {
	var n int64
	if s.found {
		var err error
		if n, err = strconv.ParseInt(string(bytes.TrimSpace(s.value)), 10, 64); errors.Is(err, strconv.ErrRange) {
			return 0, Overflow
		} else if err != nil {
			return 0, WrongType
		}
	}
	sum := n + op.Delta
	switch wrapped := (sum > n) != (op.Delta > 0); {
	case wrapped, sum > MaxNumber, sum < -MaxNumber:
		return 0, Overflow
	case op.Min != nil && sum < *op.Min, op.Max != nil && sum > *op.Max:
		return 0, OutOfBounds
	}
	return sum, Done
}
