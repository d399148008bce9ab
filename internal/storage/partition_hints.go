package storage

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// hintTable counts the hints of each target, so that neither a read nor a bound asks the disk. It follows what the index
// shows: it is changed after each commit, and after a failed one by looking.
type hintTable struct {
	held atomic.Int64 // hints of all targets: a read of a node that holds none costs nothing

	mu      sync.Mutex
	targets map[ring.NodeID]*hintCounts
	dropped map[ring.NodeID]map[int]uint64 // partition, and when it was marked
	marked  uint64                         // counts markings
	// marking is held, before mu, by who marks, and by Number while it gives what is marked other numbers. That takes a commit, so
	// nobody but who marks waits for it, and not in a mutex.
	marking chan struct{}
}

type hintCounts struct {
	count    int
	bytes    int64
	reserved int64 // of batches that are not committed
	parts    map[hintPart]int
	ages     map[int64]int // hints by when they were first stored, in units of ageUnit
}

// hintPart is a bucket's keys in a slice of the hash space.
type hintPart struct {
	slice  int
	bucket string
}

// ageUnit is how exactly the table knows the age of hints, in milliseconds.
const ageUnit = 1 << 14

func (t *hintTable) counts(target ring.NodeID) *hintCounts {
	c := t.targets[target]
	if c == nil {
		c = &hintCounts{parts: make(map[hintPart]int), ages: make(map[int64]int)}
		t.targets[target] = c
	}
	return c
}

// reserve makes room for delta bytes more of a target, unless that is over the limit. Less is always granted.
func (t *hintTable) reserve(target ring.NodeID, delta, limit int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.counts(target)
	if delta > 0 && c.bytes+c.reserved+delta > limit {
		t.tidy(target, c)
		return false
	}
	c.reserved += delta
	return true
}

// settle replaces what was counted of a hint, and gives its reservation back.
func (t *hintTable) settle(target ring.NodeID, p hintPart, was, is tally, reserved int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.counts(target)
	c.reserved -= reserved
	t.count(c, p, is, 1) // first: readers look at held without the lock
	t.count(c, p, was, -1)
	t.tidy(target, c)
}

func (t *hintTable) count(c *hintCounts, p hintPart, h tally, n int) {
	if !h.found {
		return
	}
	t.held.Add(int64(n))
	c.count += n
	c.bytes = max(0, c.bytes+int64(n)*h.bytes)
	bump(c.parts, p, n)
	bump(c.ages, h.since/ageUnit, n)
}

func bump[K comparable](m map[K]int, k K, n int) {
	if m[k] += n; m[k] <= 0 {
		delete(m, k)
	}
}

func (t *hintTable) tidy(target ring.NodeID, c *hintCounts) {
	if c.count == 0 && c.reserved == 0 {
		delete(t.targets, target)
	}
}

// of returns the targets that have hints of a bucket in a slice.
func (t *hintTable) of(k replica.Key) []ring.NodeID {
	if t.held.Load() == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []ring.NodeID
	for target, c := range t.targets {
		if c.parts[hintPart{k.Partition, k.Bucket}] > 0 {
			out = append(out, target)
		}
	}
	return out
}

func (t *hintTable) totals() (count int64, bytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.targets {
		bytes += c.bytes
	}
	return t.held.Load(), bytes
}

// mark notes that hints of a partition were dropped.
func (t *hintTable) mark(target ring.NodeID, p int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.dropped[target] == nil {
		t.dropped[target] = make(map[int]uint64)
	}
	t.marked++
	t.dropped[target][p] = t.marked
}

func (t *hintTable) droppedOf(target ring.NodeID) []replica.Dropped {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []replica.Dropped
	for p, since := range t.dropped[target] {
		out = append(out, replica.Dropped{Partition: p, Since: since})
	}
	slices.SortFunc(out, func(a, b replica.Dropped) int { return cmp.Compare(a.Partition, b.Partition) })
	return out
}

func (t *hintTable) droppedTargets() []ring.NodeID {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Keys(t.dropped), ring.NodeID.Compare)
}

// same returns those of the ranges that were not marked again.
func (t *hintTable) same(target ring.NodeID, ranges []replica.Dropped) (out []replica.Dropped) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range ranges {
		if since, ok := t.dropped[target][r.Partition]; ok && since == r.Since {
			out = append(out, r)
		}
	}
	return out
}

// unmark forgets ranges, and returns the partitions of those that were marked again.
func (t *hintTable) unmark(target ring.NodeID, ranges []replica.Dropped) (again []int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	of := t.dropped[target]
	for _, r := range ranges {
		if of[r.Partition] == r.Since {
			delete(of, r.Partition)
		} else if of[r.Partition] != 0 {
			again = append(again, r.Partition)
		}
	}
	if len(of) == 0 {
		delete(t.dropped, target)
	}
	return again
}

// A hint is a record (see package record) in a keyspace of its own. Nothing is ever minted with the own actor of a
// hint, so that field holds something else: the milliseconds of birth are when the hint was first stored.

const hintPrefix = 1 + len(ring.NodeID{}) // keyspace and target, before what follows the keyspace in a record's key

// hintKey is the index's key of the hint for target about the record at object.
func hintKey(target ring.NodeID, object []byte) []byte {
	b := make([]byte, 0, len(target)+len(object))
	b = append(b, spaceHint)
	b = append(b, target[:]...)
	return append(b, object[1:]...)
}

// splitHintKey gives the target, and the index's key of the record that the hint is about.
func splitHintKey(b []byte) (target ring.NodeID, object []byte, ok bool) {
	if len(b) < hintPrefix+3 || b[0] != spaceHint {
		return ring.NodeID{}, nil, false
	}
	object = append([]byte{spaceObject}, b[hintPrefix:]...)
	return ring.NodeID(b[1:hintPrefix]), object, true
}

func decodeHintKey(b []byte) (ring.NodeID, replica.Key, error) {
	target, object, ok := splitHintKey(b)
	if !ok {
		return ring.NodeID{}, replica.Key{}, errors.New("not the key of a hint")
	}
	k, err := record.DecodeKey(object)
	return target, k, err
}

// droppedKey marks that hints of a partition for a target were dropped. Only its being there says something.
func droppedKey(g *groups, target ring.NodeID, p int) []byte {
	return g.appendNumber(append([]byte{spaceDropped}, target[:]...), p)
}

var droppedValue = []byte{1}

func hintOwn(since int64) vclock.Own {
	return vclock.Own{Actor: vclock.Actor{Birth: vclock.Birth{Millis: uint64(since)}}}
}

func hintSince(own vclock.Own) int64 { return max(0, int64(own.Actor.Birth.Millis)) }

// hintBytes is what a hint counts for: its key, its object and what there is around them.
func hintBytes(key []byte, size int) int64 {
	return int64(len(key) + size + record.HeaderSize + entryOverhead)
}

// loadHints counts the hints, and the marks of dropped ones, when the store opens.
func (s *partitionState) loadHints() error {
	s.hints.targets = make(map[ring.NodeID]*hintCounts)
	s.hints.dropped = make(map[ring.NodeID]map[int]uint64)
	s.hints.marking = make(chan struct{}, 1)
	err := s.each(spaceHint, func(key, v []byte) error {
		target, k, err := decodeHintKey(key)
		if err != nil {
			s.log.Error("a hint is damaged and is skipped, so its target gets the write by anti-entropy; check the disk",
				"op", "open", "err", err)
			return nil
		}
		s.hints.settle(target, hintPart{k.Partition, k.Bucket}, tally{}, hintTally(key, v), 0)
		if x, ok := extentOf(key, v); ok {
			s.journal.count(x.Location, x.footprint)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.each(spaceDropped, func(key, _ []byte) error {
		if len(key) < hintPrefix {
			return nil
		}
		if p, ok := s.groups().readNumber(key[hintPrefix:]); ok {
			s.hints.mark(ring.NodeID(key[1:hintPrefix]), p)
		}
		return nil
	})
}

// slicesOf returns, for each target, the slices in which it has hints of a bucket.
func (t *hintTable) slicesOf(bucket string) map[ring.NodeID][]int {
	if t.held.Load() == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	held := make(map[ring.NodeID][]int)
	for target, c := range t.targets {
		for part := range c.parts {
			if part.bucket == bucket {
				held[target] = append(held[target], part.slice)
			}
		}
	}
	return held
}

// split lists the marks of dropped hints that the new partitions have to have.
func (t *hintTable) split(old, next *groups) (out []dropped) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for target, of := range t.dropped {
		for p := range of {
			for g := len(old.names) + 1; p < next.q && g <= len(next.names); g++ {
				out = append(out, dropped{target, g*next.q + p})
			}
		}
	}
	return out
}

type dropped struct {
	target    ring.NodeID
	partition int
}

func setDropped(txn *update, g *groups, ds []dropped) error {
	for _, d := range ds {
		if err := txn.Set(droppedKey(g, d.target, d.partition), droppedValue); err != nil {
			return err
		}
	}
	return nil
}
