package crdt

import (
	"cmp"
	"math"
	"slices"

	"github.com/dunlindb/dunlin/vclock"
)

// A key expires as a whole. If its siblings expired one by one, the end of one would undo the removals that only it holds.

// end returns when a sibling expires, in a form that compares.
func end(s *vclock.Sibling) int64 { return cmp.Or(s.Expiry, math.MaxInt64) }

// withoutEnded leaves out the siblings of an earlier lifetime of the key. Such a sibling had expired when one with a later expiry
// was written, and has no write in common with those that stay. A sibling that has not expired at the given time always stays.
func withoutEnded(parts []part, at int64) []part {
	if len(parts) < 2 {
		return parts
	}
	slices.SortStableFunc(parts, func(a, b part) int { return cmp.Compare(end(b.Sibling), end(a.Sibling)) })
	var kept []part
	for _, p := range parts {
		follows := func(q part) bool { return !q.Deleted && end(q.Sibling) > p.Expiry && p.Expired(q.Stamp.Millis()) }
		continues := func(q part) bool { return !q.Deleted && q.state.overlaps(&p.state) }
		if !p.Expired(at) || !slices.ContainsFunc(kept, follows) || slices.ContainsFunc(kept, continues) {
			kept = append(kept, p)
		}
	}
	return kept
}

// overlaps reports whether two states have a write in common.
func (s *state) overlaps(t *state) bool {
	return slices.ContainsFunc(s.rows, func(r row) bool { return t.saw(vclock.Dot{Actor: r.actor, Counter: r.from}) })
}

// latestExpiry returns the latest expiry of the siblings. It returns 0 if there is none, or if one never expires.
func latestExpiry(siblings []*vclock.Sibling) int64 {
	if len(siblings) == 0 {
		return 0
	}
	return slices.MaxFunc(siblings, func(a, b *vclock.Sibling) int { return cmp.Compare(end(a), end(b)) }).Expiry
}

// shownExpiry returns the latest expiry of the values that a read shows, those of another kind included.
func (k *key) shownExpiry(now int64) int64 {
	values := slices.Clone(k.values)
	for i := range k.others {
		if k.others[i].Live(now) {
			values = append(values, &k.others[i])
		}
	}
	return latestExpiry(values)
}
