package storage

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

const (
	removingMagic = "DLRM"
	removingSize  = 8 + 16 // round, digest
)

// removing is a key that this node confirmed when it entered a round: it may be removed until the round's work is
// done. Which it is, the digest says.
type removing struct {
	round  uint64
	digest vclock.Digest
}

// removingTable is the lists of keys under removal in memory, by partition and the index's key of the record.
type removingTable struct {
	count atomic.Int64

	mu    sync.RWMutex
	parts map[int]map[string]removing
}

func (t *removingTable) has(p int, object []byte) bool {
	if t.count.Load() == 0 {
		return false
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	_, ok := t.parts[p][string(object)]
	return ok
}

func (t *removingTable) get(p int, object []byte) (removing, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	r, ok := t.parts[p][string(object)]
	return r, ok
}

// size is how many keys of a partition are under removal.
func (t *removingTable) size(p int) int {
	if t.count.Load() == 0 {
		return 0
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.parts[p])
}

func (t *removingTable) add(p int, object string, r removing) {
	t.mu.Lock()
	defer t.mu.Unlock()
	of := t.parts[p]
	if of == nil {
		of = make(map[string]removing)
		t.parts[p] = of
	}
	if _, ok := of[object]; !ok {
		t.count.Add(1)
	}
	of[object] = r
}

func (t *removingTable) drop(p int, objects []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	of := t.parts[p]
	for _, object := range objects {
		if _, ok := of[object]; ok {
			t.count.Add(-1)
			delete(of, object)
		}
	}
	if len(of) == 0 {
		delete(t.parts, p)
	}
}

// list returns the keys of a partition, sorted.
func (t *removingTable) list(p int) []string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	out := make([]string, 0, len(t.parts[p]))
	for object := range t.parts[p] {
		out = append(out, object)
	}
	slices.SortFunc(out, cmp.Compare[string])
	return out
}

// removingKey is the index's key of the mark on the record at object.
func removingKey(object []byte) []byte {
	b := slices.Clone(object)
	b[0] = spaceRemoving
	return b
}

func encodeRemoving(key []byte, r removing) []byte {
	data := binary.BigEndian.AppendUint64(make([]byte, 0, removingSize), r.round)
	return seal(removingMagic, string(key), append(data, r.digest[:]...))
}

func decodeRemoving(key, b []byte) (removing, error) {
	data, err := unseal(removingMagic, string(key), b)
	if err != nil {
		return removing{}, record.Corrupt("key under removal: %v", err)
	}
	if len(data) != removingSize {
		return removing{}, record.Corrupt("key under removal of %d bytes", len(data))
	}
	return removing{binary.BigEndian.Uint64(data), vclock.Digest(data[8:])}, nil
}

// loadRemoving reads the lists when the store opens. What cannot be read is left out: the key is then not removed in
// this round, which is always safe.
func (s *partitionState) loadRemoving() error {
	s.removing.parts = make(map[int]map[string]removing)
	return s.each(spaceRemoving, func(key, v []byte) error {
		object := slices.Clone(key)
		object[0] = spaceObject
		k, err := record.DecodeKey(object)
		r, err2 := decodeRemoving(key, v)
		if err := errors.Join(err, err2); err != nil {
			s.log.Error("the reaper's mark on a key is damaged, so the key is reaped later; check the disk",
				"op", "open", "partition", k.Partition, "err", err)
			return nil
		}
		s.removing.add(k.Partition, string(object), r)
		return nil
	})
}

// deletions knows when hints, and records of dropped partitions, were deleted last: a statement that there is none goes by that.
type deletions struct {
	before uint64 // the index's version when the store was opened: all earlier ones

	mu     sync.Mutex
	slices map[int]uint64 // the index's version of the latest one since then, or a later version
}

// note notes a deletion in a slice, by a change of this version or an earlier one.
func (d *deletions) note(slice int, version uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.slices == nil {
		d.slices = make(map[int]uint64)
	}
	d.slices[slice] = max(d.slices[slice], version)
}

// last is the version up to which something of a slice was deleted.
func (d *deletions) last(slice int) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return max(d.before, d.slices[slice])
}
