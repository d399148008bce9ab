package crdt

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/dunlindb/dunlin/vclock"
)

// state is the value of a sibling.
type state struct {
	rows     []row     // by compareRows
	entries  []entry   // by compareEntries
	receipts []receipt // by compareReceipts
	hasBase  bool      // rows were folded
	base     int64     // what the folded rows count for
	folded   []vclock.Actor
}

// row stands for the writes from..to of one actor, without a gap.
type row struct {
	actor    vclock.Actor
	from, to uint64
	sum      int64  // what these writes added to a counter; it wraps around
	cutTo    uint64 // a delete or a whole value has seen the writes up to this one
	cutSum   int64  // the sum up to cutTo, and the void amounts from there up to voidTo
	voidTo   uint64 // void receipts up to this write are settled; 0: none above cutTo
}

// entry is an element of a set, a field of a document, or the number that a PUT gave a counter.
type entry struct {
	path  string       // "" in a counter
	value string       // JSON; "" in a set
	stamp vclock.Stamp // 0 in a set, whose entries of one path need no order
	dot   vclock.Dot   // zero: the write's row was folded
}

// object is the value of any object. Its fields are entries of their own.
const object = "{}"

// entrySize is what an entry counts for against MaxBytes.
func entrySize(path, value string) int { return len(path) + len(value) + 12 }

func compareRows(a, b *row) int { return cmp.Or(a.actor.Compare(b.actor), cmp.Compare(a.from, b.from)) }

func compareEntries(a, b *entry) int {
	if c := cmp.Compare(a.path, b.path); c != 0 {
		return c
	}
	return cmp.Or(cmp.Compare(a.stamp, b.stamp), cmp.Compare(a.value, b.value), a.dot.Compare(b.dot))
}

// findRow returns the index of the first row that does not sort before one that begins with d.
func (s *state) findRow(d vclock.Dot) (int, bool) {
	return slices.BinarySearchFunc(s.rows, d, func(r row, d vclock.Dot) int {
		return vclock.Dot{Actor: r.actor, Counter: r.from}.Compare(d)
	})
}

// rowOf returns the row that holds a write, or nil.
func (s *state) rowOf(d vclock.Dot) *row {
	i, found := s.findRow(d)
	if !found {
		i--
	}
	if i >= 0 && s.rows[i].actor == d.Actor && d.Counter <= s.rows[i].to {
		return &s.rows[i]
	}
	return nil
}

// saw reports whether a write is part of the state.
func (s *state) saw(d vclock.Dot) bool {
	if d == (vclock.Dot{}) {
		return s.hasBase
	}
	return s.rowOf(d) != nil
}

// isCut reports whether a delete or a whole value has seen a write.
func (s *state) isCut(d vclock.Dot) bool {
	r := s.rowOf(d)
	return r != nil && d.Counter <= r.cutTo
}

// sum is what the increments count for.
func (s *state) sum() int64 {
	n := s.base
	for i := range s.rows {
		n += s.rows[i].sum - s.rows[i].cutSum
	}
	for i := range s.receipts {
		if s.subtracts(&s.receipts[i]) {
			n -= s.receipts[i].amount
		}
	}
	return n
}

// count is the value of a counter.
func (s *state) count() int64 {
	if len(s.entries) == 0 {
		return s.sum()
	}
	put, _ := strconv.ParseInt(s.entries[len(s.entries)-1].value, 10, 64) // the decoder has checked it
	return put + s.sum()
}

// size is what the entries count for against MaxBytes.
func (s *state) size() (n int) {
	for i := range s.entries {
		n += entrySize(s.entries[i].path, s.entries[i].value)
	}
	return n
}

// fold moves the rows of the actors, which are sorted, into the base. The value stays the same.
func (s *state) fold(actors []vclock.Actor) {
	named := func(a vclock.Actor) bool {
		_, found := slices.BinarySearchFunc(actors, a, vclock.Actor.Compare)
		return found
	}
	goes := func(r row) bool { return named(r.actor) }
	if !slices.ContainsFunc(s.rows, goes) {
		return
	}
	before := s.sum()
	s.rows = slices.DeleteFunc(s.rows, goes)
	s.base += before - s.sum()
	s.hasBase = true
	for i := range s.entries {
		if named(s.entries[i].dot.Actor) {
			s.entries[i].dot = vclock.Dot{}
		}
	}
	slices.SortFunc(s.entries, func(a, b entry) int { return compareEntries(&a, &b) })
	s.entries = slices.Compact(s.entries)
}

func abs(n int64) uint64 {
	if n < 0 {
		return -uint64(n)
	}
	return uint64(n)
}
