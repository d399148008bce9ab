package crdt

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/vclock"
)

// An attempt is stranded if a node has applied it but could not send it, and the client has repeated the request elsewhere. A removal
// then sees only the retry. The functions of this file extend that removal to the stranded attempt. They are no part of the join:
// call them on the join of all siblings.

// retries returns, for each attempt that has any, the later attempts of its request that the state has seen.
// An increment has no entries to lose, so its earlier attempts are listed, too.
func (s *state) retries() (of map[vclock.Dot][]vclock.Dot) {
	add := func(attempt, retry vclock.Dot) {
		if !s.saw(retry) {
			return
		}
		if of == nil {
			of = map[vclock.Dot][]vclock.Dot{}
		}
		of[attempt] = append(of[attempt], retry)
	}
	for i := range s.receipts {
		r := &s.receipts[i]
		for j := i - 1; j >= 0 && s.receipts[j].request == r.request; j-- {
			add(s.receipts[j].dot, r.dot)
			if r.amount != 0 {
				add(r.dot, s.receipts[j].dot)
			}
		}
	}
	return of
}

// dropStranded drops an entry if a later attempt of its request has lost its entry at the same path. An object stays while
// something below it stays.
func (s *state) dropStranded() {
	if len(s.entries) == 0 {
		return
	}
	retries := s.retries()
	if retries == nil {
		return
	}
	kept := make([]entry, 0, len(s.entries)) // backwards, so that fields come before their object
	for end := len(s.entries); end > 0; {
		start, path := end-1, s.entries[end-1].path
		for start > 0 && s.entries[start-1].path == path {
			start--
		}
		here := s.entries[start:end]
		lost := func(d vclock.Dot) bool { return !slices.ContainsFunc(here, func(e entry) bool { return e.dot == d }) }
		hasFields := len(kept) > 0 && strings.HasPrefix(kept[len(kept)-1].path, path)
		for _, e := range slices.Backward(here) {
			if e.value == object && hasFields || !slices.ContainsFunc(retries[e.dot], lost) {
				kept = append(kept, e)
			}
		}
		end = start
	}
	slices.Reverse(kept)
	s.entries = kept
}

// standing returns the siblings that keep the key alive. s is the join of the parts. A tombstone does not, nor does a sibling that
// adds only stranded attempts to the later ones: each of its writes, or a retry of it, is cut, is a tombstone, or is part of a
// later sibling that stands.
func (s *state) standing(parts []part) (values []*vclock.Sibling) {
	if len(parts) == 1 && !parts[0].Deleted {
		return []*vclock.Sibling{parts[0].Sibling}
	}
	var later []part
	covered := func(d vclock.Dot) bool {
		return s.isCut(d) || slices.ContainsFunc(later, func(p part) bool { return p.state.saw(d) })
	}
	gone := func(d vclock.Dot) bool {
		return covered(d) || slices.ContainsFunc(parts, func(p part) bool { return p.Deleted && p.Dot == d })
	}
	retries := s.retries()
	addsWrite := func(r row) bool {
		for d := (vclock.Dot{Actor: r.actor, Counter: r.to}); d.Counter >= r.from && s.saw(d) && !covered(d); d.Counter-- {
			if !gone(d) && !slices.ContainsFunc(retries[d], gone) {
				return true
			}
		}
		return false
	}
	latestFirst := func(a, b part) int { return cmp.Or(cmp.Compare(b.Stamp, a.Stamp), b.Dot.Compare(a.Dot)) }
	for _, p := range slices.SortedFunc(slices.Values(parts), latestFirst) {
		if !p.Deleted && slices.ContainsFunc(p.state.rows, addsWrite) {
			later, values = append(later, p), append(values, p.Sibling)
		}
	}
	return values
}
