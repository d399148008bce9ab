package crdt

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/vclock"
)

// maxClock replaces the usual limit of a key's version vector, which a key that never rests would reach by restarts alone.
const maxClock = 4096

// Write is a client's request to change one key.
type Write struct {
	Change Change
	// Expiry is when the whole key expires, in Unix milliseconds; 0: never. A delete ignores it.
	Expiry int64
	// KeepExpiry: a key that shows an expiry keeps it. Expiry applies to any other key.
	KeepExpiry bool
	// Oversize raises MaxBytes to 1 MiB, so that a value which merged past the limit can be written again.
	Oversize bool
	// ID names the request if ID.Client is set. Its Body must cover the bucket, the key and Change.Encode.
	ID vclock.WriteID
	// Settle says that all members read states of version 2. Without it, a counter keeps a receipt for each repeated increment.
	Settle bool
}

// Apply applies w to the local copy cur, which has absorbed the coordinator's read, and replaces all its siblings by one. The
// caller must do this in one step with storing the result. If the request has a receipt, the result is cur, marked Existing.
// memory is that of the minter's node. Apply only reads it: see Memory.Remember.
//
// Errors wrap ErrWrongType, ErrOverflow, ErrTooLarge, vclock.ErrIDReused or vclock.ErrClock. The time taken is linear in the size
// of the siblings and the change.
func Apply(m vclock.Minter, cur vclock.Record, w Write, memory *Memory) (vclock.Minted, error) {
	return apply(m, cur, w, retention{memory, keptReceipts, keptReceipts})
}

// retention says where receipts are kept, and how many in a key.
type retention struct {
	memory *Memory
	keep   int // of each node
	voids  int // receipts that subtract, of each node
}

func apply(m vclock.Minter, cur vclock.Record, w Write, receipts retention) (vclock.Minted, error) {
	c, request := w.Change, requestOf(w.ID)
	k := gather(cur.Object, c.typ, m.Now, w.KeepExpiry)
	s := k.state
	receipts.memory.recall(&s, request)
	s.dropStranded()
	if w.ID.Client {
		if known, err := s.applied(request); err != nil {
			return vclock.Minted{}, err
		} else if known {
			return vclock.Minted{Record: cur, Existing: true}, nil
		}
	}
	if !c.Replaces() {
		if err := checkType(k.others, c.typ, m.Now); err != nil {
			return vclock.Minted{}, err
		}
		if err := s.checkAmount(c); err != nil {
			return vclock.Minted{}, err
		}
	}
	if w.KeepExpiry {
		w.Expiry = cmp.Or(k.shownExpiry(m.Now), w.Expiry)
	}
	minted, err := mint(m, cur, w, w.ID.Client || len(s.receipts) > 0)
	if err != nil {
		return vclock.Minted{}, err
	}
	own, before := &minted.Record.Siblings[0], s.size()
	s.foldPruned(cur.Context)
	s.change(c, own.Dot, own.Stamp)
	limit := MaxBytes
	if w.Oversize {
		limit = maxChangeBytes
	}
	if s.size() > max(limit, before) {
		return vclock.Minted{}, s.tooLarge(c.typ, limit)
	}
	if w.ID.Client {
		s.addReceipts([]receipt{receiptOf(w, own)})
	}
	if w.Settle {
		s.settle(m.Now, receipts.voids)
	}
	s.trimReceipts(m.Now, receipts.keep)
	own.Value = s.encode()
	return minted, nil
}

// Misses reports whether w removes an element or a field that o lacks, and o has no receipt of w. now is in Unix milliseconds.
func (w Write) Misses(o vclock.Object, now int64) bool {
	s := gather(o, w.Change.typ, now, w.KeepExpiry).state
	if known, _ := s.applied(requestOf(w.ID)); known && w.ID.Client {
		return false
	}
	return slices.ContainsFunc(w.Change.edits, func(e edit) bool {
		i, _ := slices.BinarySearchFunc(s.entries, e.path, func(held entry, path string) int { return cmp.Compare(held.path, path) })
		return e.drop && (i == len(s.entries) || !strings.HasPrefix(s.entries[i].path, e.path))
	})
}

// checkType refuses a key with a live sibling among those that are not of the type.
func checkType(others []vclock.Sibling, t Type, now int64) error {
	for _, sibling := range others {
		if !sibling.Live(now) {
			continue
		}
		holds := "a plain value"
		if other := TypeOf(sibling.ContentType); other != "" && other != t {
			holds = "a " + string(other)
		}
		return fmt.Errorf("%w: the key holds %s, not a %s; replace it by PUT, or DELETE it", ErrWrongType, holds, t)
	}
	return nil
}

// checkAmount refuses an increment that takes a counter out of its range, or further out.
func (s *state) checkAmount(c Change) error {
	if c.amount == 0 {
		return nil
	}
	if n := s.count(); abs(n+c.amount) > max(MaxCount, abs(n)) {
		return fmt.Errorf("%w: the counter is %d, and adding %d would take it beyond ±%d", ErrOverflow, n, c.amount, int64(MaxCount))
	}
	return nil
}

// mint replaces all siblings of cur by one that has no value yet.
func mint(m vclock.Minter, cur vclock.Record, w Write, hasReceipts bool) (vclock.Minted, error) {
	sibling := vclock.Write{
		ContentType: w.Change.typ.ContentType(), Deleted: w.Change.Deletes(), Context: vclock.Context{Vector: cur.Context},
	}
	if !sibling.Deleted {
		sibling.Expiry = w.Expiry
	}
	// With the client's id, vclock.Merge would take two attempts for one write, and drop the other changes that one carries.
	binary.BigEndian.PutUint64(sibling.ID.Key[:], m.Birth().Rand)
	binary.BigEndian.PutUint64(sibling.ID.Key[8:], uint64(m.Stamp))
	sibling.ID.Client = sibling.Deleted && hasReceipts // the reaper leaves such a tombstone for an hour
	m.Limits.Clock = maxClock
	return m.Mint(cur, sibling)
}

// foldPruned folds the rows of the actors that the reaper has taken out of the record's version vector.
func (s *state) foldPruned(vector vclock.VersionVector) {
	var gone []vclock.Actor
	for i := range s.rows {
		if vector.Counter(s.rows[i].actor) == 0 {
			gone = append(gone, s.rows[i].actor)
		}
	}
	if len(gone) > 0 {
		s.folded = slices.Compact(gone)
		s.fold(s.folded)
	}
}

// change applies c as the write with the given dot and stamp.
func (s *state) change(c Change, dot vclock.Dot, stamp vclock.Stamp) {
	if c.Replaces() {
		for i := range s.rows {
			r := &s.rows[i]
			r.cutTo, r.cutSum, r.voidTo = r.to, r.sum, 0
		}
		s.entries, s.base = nil, 0
		s.voidRepeats()
	}
	s.extendRow(dot).sum += c.amount
	if c.typ == Set {
		stamp = 0
	}
	if len(c.edits) > 0 {
		s.edit(c.edits, dot, stamp)
	}
}

// extendRow adds a write to the row that ends just before it, or begins a row.
func (s *state) extendRow(dot vclock.Dot) *row {
	if r := s.rowOf(vclock.Dot{Actor: dot.Actor, Counter: dot.Counter - 1}); r != nil {
		r.to = dot.Counter
		return r
	}
	i, _ := s.findRow(dot)
	s.rows = slices.Insert(s.rows, i, row{actor: dot.Actor, from: dot.Counter, to: dot.Counter})
	return &s.rows[i]
}

// edit merges sorted edits into the entries, in one pass. An edit replaces the entries at its path and, unless its value is an
// object, those below it.
func (s *state) edit(edits []edit, dot vclock.Dot, stamp vclock.Stamp) {
	old, out := s.entries, make([]entry, 0, len(s.entries)+len(edits))
	for _, e := range edits {
		for len(old) > 0 && old[0].path < e.path {
			out, old = append(out, old[0]), old[1:]
		}
		for len(old) > 0 && (old[0].path == e.path || e.value != object && strings.HasPrefix(old[0].path, e.path)) {
			old = old[1:]
		}
		if !e.drop {
			out = append(out, entry{path: e.path, value: e.value, stamp: stamp, dot: dot})
		}
	}
	s.entries = append(out, old...)
}
