package storage

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"unique"

	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/agenda"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/internal/storage/sweep"
	"github.com/dunlindb/dunlin/vclock"
)

type sum struct{ hi, lo uint64 }

func sumOf(d vclock.Digest) sum {
	return sum{binary.BigEndian.Uint64(d[:8]), binary.BigEndian.Uint64(d[8:])}
}

func (s sum) add(t sum) sum {
	lo, carry := bits.Add64(s.lo, t.lo, 0)
	hi, _ := bits.Add64(s.hi, t.hi, carry)
	return sum{hi, lo}
}

func (s sum) sub(t sum) sum {
	lo, borrow := bits.Sub64(s.lo, t.lo, 0)
	hi, _ := bits.Sub64(s.hi, t.hi, borrow)
	return sum{hi, lo}
}

func (s sum) bytes() (b replica.Sum) {
	binary.BigEndian.PutUint64(b[:8], s.hi)
	binary.BigEndian.PutUint64(b[8:], s.lo)
	return b
}

// leafOf gives the leaf of a record: 8 bits of a hash of bucket and key. It is the same on every node, and shares
// nothing with the hash that chose the partition.
func leafOf(object []byte) int { return int(xxhash.Sum64(object[3:]) >> 56) }

// tree is the Merkle tree of a partition, of two levels: leaves and their sum. A record counts with its digest; one
// that is corrupt or incomplete counts otherwise, so that the tree differs from the peers' until it is healed.
type tree struct {
	reaping, sweeping agenda.Agenda

	mu       sync.Mutex
	leaves   *[replica.Leaves]sum // nil: all zero
	root     sum
	contents Contents
	shares   shares
	damaged  bool // the last count met a corrupt or incomplete record
	built    bool // the leaves hold what was there before the store opened
	// splitting: what the records of a bucket count for is being moved from it, or to it.
	splitting bool
	// soiled counts the changes of which nobody knows what the record had counted for, cleaned how many of these a
	// recount has taken in.
	soiled, cleaned uint64
}

// ready: the sums can be relied on. The caller holds mu.
func (t *tree) ready() bool { return t.built && t.soiled == t.cleaned && !t.splitting }

// replace counts a record anew that has changed.
func (t *tree) replace(leaf int, bucket string, was, is tally) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.addLocked(leaf, is.sum.sub(was.sum))
	t.contents = t.contents.add(is.contents).sub(was.contents)
	if delta := is.share().sub(was.share()); delta != (share{}) {
		t.shares.add(unique.Make(bucket), delta)
	}
}

// shift adds what one count has, and takes off what another has. It returns the number of leaves that have changed. The caller holds mu.
func (t *tree) shift(plus, minus counted) (changed int) {
	for i := range replica.Leaves {
		if delta := plus.leaf(i).sub(minus.leaf(i)); delta != (sum{}) {
			t.addLocked(i, delta)
			changed++
		}
	}
	t.contents = t.contents.add(plus.contents).sub(minus.contents)
	t.shares.shift(plus.shares, minus.shares)
	t.noteDues(nil, plus.due)
	return changed
}

// move is shift for a caller that does not hold mu.
func (t *tree) move(plus, minus counted) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.shift(plus, minus)
}

func (t *tree) addLocked(leaf int, delta sum) {
	if t.leaves == nil {
		t.leaves = new([replica.Leaves]sum)
	}
	t.leaves[leaf] = t.leaves[leaf].add(delta)
	t.root = t.root.add(delta)
}

// forest is the trees of all partitions.
type forest struct {
	// rows are the trees of the partitions that most buckets share, and of those of each bucket that has its own.
	rows atomic.Pointer[[][]tree]
	// counting holds one while somebody counts a partition from the disk: two at once would correct the same error
	// twice. It is taken before writer.exclusion.
	counting chan struct{}
	built    chan struct{} // closed once all were counted after Open, or that was given up
	wake     chan struct{} // there is something in dirty

	mu    sync.Mutex
	dirty map[int]struct{}
}

func newForest(partitions, groups int) *forest {
	f := &forest{
		counting: make(chan struct{}, 1), built: make(chan struct{}), wake: make(chan struct{}, 1), dirty: make(map[int]struct{}),
	}
	rows := make([][]tree, 1+groups)
	for i := range rows {
		rows[i] = make([]tree, partitions)
	}
	f.rows.Store(&rows)
	return f
}

// tree is the one of a partition, nil if it has none.
func (f *forest) tree(p int) *tree {
	rows := *f.rows.Load()
	q := len(rows[0])
	if p < 0 || q == 0 || p/q >= len(rows) {
		return nil
	}
	return &rows[p/q][p%q]
}

// markDirty has a partition counted anew.
func (f *forest) markDirty(p int) {
	t := f.tree(p)
	t.mu.Lock()
	t.soiled++
	t.mu.Unlock()
	f.mu.Lock()
	f.dirty[p] = struct{}{}
	f.mu.Unlock()
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// takeDirty gives a partition that has to be counted anew.
func (f *forest) takeDirty() (p int, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for p := range f.dirty {
		delete(f.dirty, p)
		return p, true
	}
	return 0, false
}

// Root returns the sum of all records of a partition, and whether it can be relied on: not until the partition was
// counted after Open, nor while it is counted anew, nor for a partition that has no sums.
func (s *partitionState) Root(p int) (replica.Sum, bool) {
	t := s.forest.tree(p)
	if t == nil {
		return replica.Sum{}, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.root.bytes(), t.ready() && !s.drops.has(p)
}

// LeafSums returns the sums of a partition's leaves, and whether they can be relied on (see Root). Together they make
// the root of the same moment.
func (s *partitionState) LeafSums(p int) (*[replica.Leaves]replica.Sum, bool) {
	out := new([replica.Leaves]replica.Sum)
	t := s.forest.tree(p)
	if t == nil {
		return out, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.leaves != nil {
		for i, leaf := range t.leaves {
			out[i] = leaf.bytes()
		}
	}
	return out, t.ready() && !s.drops.has(p)
}

// counted is what the records of a partition add up to. The zero value is a partition without records.
type counted struct {
	leaves   *[replica.Leaves]sum // nil: all zero
	contents Contents
	shares   shares
	due      dues
	damaged  bool  // some record is corrupt or incomplete
	read     int64 // bytes that the count read
}

func (c counted) leaf(i int) sum {
	if c.leaves == nil {
		return sum{}
	}
	return c.leaves[i]
}

// split makes room for the sums of new partitions. Neither these nor what they come from can be relied on until
// splitSums is through. All shards stand.
func (f *forest) split(old, next *groups) {
	rows := slices.Clone(*f.rows.Load())
	for g := len(old.names) + 1; g <= len(next.names); g++ {
		row := make([]tree, next.q)
		for i := range row {
			row[i].built, row[i].splitting = true, true
		}
		rows = append(rows, row)
	}
	for i := range rows[0] {
		rows[0][i].setSplitting(true)
	}
	f.rows.Store(&rows)
}

func (t *tree) setSplitting(on bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.splitting = on
}

// agendaBytes is the memory that the reaper's agendas of all slices aim at together. The sweeper's get as much.
const agendaBytes = 4 << 20

// dues says from when on the reaper and the sweeper may have work.
type dues struct{ reap, sweep agenda.Due }

// duesOf returns the due times of a record, as far as its header shows them.
func duesOf(h record.Header) dues {
	d := dues{sweep: sweep.HeaderDue(h)}
	switch {
	case h.Life.Deleted, h.Worn && mayPrune(h):
		d.reap = agenda.Now
	case h.Life.Expiry != 0:
		d.reap = max(agenda.Due(h.Life.Expiry), agenda.Now)
	}
	return d
}

func (d dues) or(e dues) dues { return dues{d.reap.Or(e.reap), d.sweep.Or(e.sweep)} }

// noteDues records the due times of a key of the partition; nil: of some key.
func (t *tree) noteDues(key []byte, d dues) {
	t.reaping.Note(key, d.reap)
	t.sweeping.Note(key, d.sweep)
}
