package crdt

import (
	"cmp"
	"math"
	"slices"

	"github.com/dunlindb/dunlin/vclock"
)

// part is a sibling with its state.
type part struct {
	*vclock.Sibling
	state state
}

// key is what the siblings of one type amount to at one time.
type key struct {
	state                    // the join
	joined []part            // after the key's expiry, only the tombstones
	values []*vclock.Sibling // the joined siblings that keep the key alive; none: it is absent, deleted or expired
	others []vclock.Sibling  // the siblings of another kind, and those that do not decode
}

// gather joins the siblings of a type, tombstones included. With anyClock, it leaves out an earlier lifetime of the key even if
// that has not ended at now: a node with a slow clock would otherwise carry the old value into the new lifetime.
func gather(o vclock.Object, t Type, now int64, anyClock bool) (k key) {
	for i := range o.Siblings {
		sibling := &o.Siblings[i]
		if TypeOf(sibling.ContentType) == t {
			if s, err := decodeState(t, sibling.Value); err == nil {
				k.joined = append(k.joined, part{sibling, s})
				continue
			}
		}
		k.others = append(k.others, *sibling)
	}
	endedAt := now
	if anyClock {
		endedAt = math.MaxInt64
	}
	k.joined = withoutEnded(k.joined, endedAt)
	k.state = joinParts(k.joined)
	k.values = k.standing(k.joined)
	if expiry := latestExpiry(k.values); expiry != 0 && expiry <= now {
		k.joined, k.values = slices.DeleteFunc(k.joined, func(p part) bool { return !p.Deleted }), nil
		k.state = joinParts(k.joined)
	}
	return k
}

// joinParts joins the states of the parts. The parts keep their rows and entries, which a fold would change.
func joinParts(parts []part) state {
	if len(parts) == 1 && len(parts[0].state.folded) == 0 {
		return parts[0].state
	}
	states := make([]state, len(parts))
	for i, p := range parts {
		states[i] = p.state
		states[i].rows, states[i].entries = slices.Clone(p.state.rows), slices.Clone(p.state.entries)
	}
	return join(states)
}

// join makes one state of several, and may change them.
func join(states []state) state {
	if len(states) == 0 {
		return state{}
	}
	var folded []vclock.Actor
	for i := range states {
		folded = append(folded, states[i].folded...)
	}
	slices.SortFunc(folded, vclock.Actor.Compare)
	folded = slices.Compact(folded)
	for i := range states {
		states[i].fold(folded)
	}
	s := states[0]
	s.folded = folded
	for i := range states[1:] {
		t := &states[i+1]
		s.joinEntries(t) // first, since it asks what each state has seen
		s.rows = union(s.rows, t.rows, compareRows, joinRow)
		s.joinBase(t)
		s.addReceipts(t.receipts)
	}
	return s
}

// union merges two sorted lists into a new one. Of two items that compare equal, combine updates the first by the second.
func union[T any](a, b []T, compare func(x, y *T) int, combine func(x, y *T)) []T {
	out := make([]T, 0, max(len(a), len(b))+min(len(a), len(b), 64)) // most items are in both
	for len(a) > 0 && len(b) > 0 {
		switch c := compare(&a[0], &b[0]); {
		case c < 0:
			out, a = append(out, a[0]), a[1:]
		case c > 0:
			out, b = append(out, b[0]), b[1:]
		default:
			out = append(out, a[0])
			combine(&out[len(out)-1], &b[0])
			a, b = a[1:], b[1:]
		}
	}
	return append(append(out, a...), b...)
}

// joinRow takes cutTo, voidTo and cutSum from one row, since cutSum depends on the other two. The later cut comes first.
func joinRow(r, other *row) {
	if other.to > r.to {
		r.to, r.sum = other.to, other.sum
	}
	if cmp.Or(cmp.Compare(other.cutTo, r.cutTo), cmp.Compare(other.voidTo, r.voidTo), cmp.Compare(other.cutSum, r.cutSum)) > 0 {
		r.cutTo, r.cutSum, r.voidTo = other.cutTo, other.cutSum, other.voidTo
	}
}

// joinEntries keeps an entry if both states hold it, or if one does and the other has not seen its write.
func (s *state) joinEntries(t *state) {
	a, b := s.entries, t.entries
	out := make([]entry, 0, max(len(a), len(b)))
	for len(a) > 0 || len(b) > 0 {
		c := cmp.Compare(len(b), len(a)) // if one list is at its end, the other is next
		if len(a) > 0 && len(b) > 0 {
			c = compareEntries(&a[0], &b[0])
		}
		switch {
		case c == 0, c < 0 && !t.saw(a[0].dot):
			out = append(out, a[0])
		case c > 0 && !s.saw(b[0].dot):
			out = append(out, b[0])
		}
		if c <= 0 {
			a = a[1:]
		}
		if c >= 0 {
			b = b[1:]
		}
	}
	s.entries = out
}

// joinBase takes the base that is nearer to zero. Both stand for the same rows, so they differ where one was deleted.
func (s *state) joinBase(t *state) {
	nearer := cmp.Or(cmp.Compare(abs(t.base), abs(s.base)), cmp.Compare(t.base, s.base)) < 0
	if t.hasBase && (!s.hasBase || nearer) {
		s.hasBase, s.base = true, t.base
	}
}
