package vclock

import (
	"cmp"
	"slices"
)

// A pin says that a request was retried, so an absent node may hold another copy of it. The note of a pinned request outlasts other
// notes. A pin is stored as the note of a request that no client can send, so earlier releases read it.

// maxPins is how many retried requests a key remembers.
const maxPins = 64

var pinKey = [16]byte{'p', 'i', 'n'}

// Short returns 128 bits that tell a client's request from all others.
func (w WriteID) Short() (short [16]byte) {
	copy(short[:8], w.Key[:])
	copy(short[8:], w.Body[:])
	return short
}

func (w WriteID) pin() WriteID { return WriteID{Key: pinKey, Body: w.Short(), Client: true} }

func (r Retired) isPin() bool { return r.ID.Key == pinKey }

// noteOf finds a request among sorted notes.
func noteOf(notes []Retired, id WriteID) (note Retired, found bool) {
	i, found := slices.BinarySearchFunc(notes, id, func(r Retired, id WriteID) int { return r.ID.Compare(id) })
	if found {
		note = notes[i]
	}
	return note, found
}

func pinned(notes []Retired, id WriteID) bool {
	_, found := noteOf(notes, id.pin())
	return found
}

// Lasts reports whether r, one of o's notes, belongs to a retried request. Purge keeps such a note whatever its age.
func (o Object) Lasts(r Retired) bool { return r.isPin() || pinned(o.Retired, r.ID) }

// ReplacedSince lists the requests that o notes as replaced at the given Unix milliseconds, or later.
func (o Object) ReplacedSince(since int64) (ids []WriteID) {
	for _, r := range o.Retired {
		if r.At >= since && !r.isPin() {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

func mergeRetired(a, b []Retired) []Retired {
	if len(a) == 0 {
		return b
	}
	if len(b) == 0 {
		return a
	}
	return latestNotes(slices.Concat(a, b))
}

// latestNotes sorts notes by their ids, and leaves out all but the latest of each.
func latestNotes(all []Retired) []Retired {
	// Of equal ids the latest note stays: every order of merging gives the same.
	slices.SortFunc(all, func(x, y Retired) int {
		return cmp.Or(x.ID.Compare(y.ID), cmp.Compare(y.At, x.At))
	})
	return slices.CompactFunc(all, func(x, y Retired) bool { return x.ID == y.ID })
}

// dropRetired returns the siblings without those that the retired ids tell to be superseded. It changes them in place.
//
// A write by its request's own dot goes only with that dot, unless the request is pinned: a retry may have got another dot.
func dropRetired(siblings []Sibling, retired []Retired) []Sibling {
	if len(retired) == 0 {
		return siblings
	}
	return slices.DeleteFunc(siblings, func(s Sibling) bool {
		note, found := noteOf(retired, s.ID)
		return found && s.ID.Client && s.Stamp.Millis() < note.At && (s.Dot.Actor.Node != requestNode || pinned(retired, s.ID))
	})
}

// Purge drops retired ids noted before the Unix milliseconds cutoff, and of the others all but the latest keep. It spares those of the
// latest 64 retried requests. It is local housekeeping, no part of Merge: a replica that purges later hands the id on once more,
// harmlessly. Dates more than 25 hours after cutoff come from a clock that was wrong, and count as the oldest.
func (o Object) Purge(cutoff int64, keep int) Object {
	if len(o.Retired) <= min(keep, maxPins) && !slices.ContainsFunc(o.Retired, func(r Retired) bool { return r.At < cutoff }) {
		return o
	}
	var pins, lasting []Retired
	for _, r := range o.Retired {
		if r.isPin() {
			pins = append(pins, r)
		}
	}
	pins = newest(pins, maxPins, cutoff)
	left := make([]Retired, 0, len(o.Retired))
	for _, r := range o.Retired {
		switch {
		case r.isPin():
		case len(pins) > 0 && pinned(pins, r.ID):
			lasting = append(lasting, r)
		case r.At >= cutoff:
			left = append(left, r)
		}
	}
	o.Retired = mergeRetired(mergeRetired(pins, lasting), newest(left, keep, cutoff))
	return o
}

// newest returns the n latest of sorted notes, sorted again. It changes the notes in place. cutoff is as in Purge.
func newest(notes []Retired, n int, cutoff int64) []Retired {
	if len(notes) <= n {
		return notes
	}
	wrong := func(r Retired) int { // such notes would push out all others until their date has come
		if r.At-(RetryWindow+maxAhead).Milliseconds() > cutoff {
			return 1
		}
		return 0
	}
	slices.SortFunc(notes, func(x, y Retired) int {
		return cmp.Or(cmp.Compare(wrong(x), wrong(y)), cmp.Compare(y.At, x.At), x.ID.Compare(y.ID))
	})
	notes = notes[:n]
	slices.SortFunc(notes, func(x, y Retired) int { return x.ID.Compare(y.ID) })
	return notes
}
