package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// A partition is a slice of the hash space and a set of buckets: those that have partitions of their own, each for
// itself, and all others together. On the disk a slice is one range, and in it each bucket is, so that a bucket gets
// partitions of its own without a record being moved. Sums, marks, and what is being dropped are of a partition; reap
// rounds and what is under removal are of a slice, so that they go on whatever happens to the buckets in it.
//
// Inside of this package a Key's Partition is the slice.

const groupsMagic = "DLGR"

// groups says which buckets have partitions of their own. It is immutable.
type groups struct {
	q      int // slices; 0: they are not known, and no bucket has its own
	names  []string
	place  map[string]int // of a name, from 1
	sorted []string
}

func newGroups(q int, names []string) *groups {
	g := &groups{q: q, names: names, place: make(map[string]int, len(names)), sorted: slices.Sorted(slices.Values(names))}
	for i, name := range names {
		g.place[name] = i + 1
	}
	return g
}

// of gives the partition of a bucket's keys in a slice.
func (g *groups) of(slice int, bucket string) int { return g.place[bucket]*g.q + slice }

// slice gives the slice of a partition.
func (g *groups) slice(p int) int {
	if p >= g.q*(1+len(g.names)) { // beyond the cluster's
		return p
	}
	return p % g.q
}

// bucket gives the bucket that a partition is of, if it is of one alone.
func (g *groups) bucket(p int) (name string, alone bool) {
	if p < g.q || p >= g.q*(1+len(g.names)) {
		return "", false
	}
	return g.names[p/g.q-1], true
}

// prefix is what all keys of a partition begin with, in a keyspace of records. Other partitions may have keys that begin
// so as well: see pass.
func (g *groups) prefix(space byte, p int) []byte {
	name, alone := g.bucket(p)
	if !alone {
		return partitionKey(space, g.slice(p))
	}
	b := record.AppendRange(nil, g.slice(p), name)
	b[0] = space
	return b
}

// pass returns where to go on from a key that is of another partition than p, although it has p's prefix; nil: it is p's.
func (g *groups) pass(p int, key []byte) []byte {
	if len(g.names) == 0 || len(key) < 4 || p >= g.q {
		return nil // a bucket's own have a prefix of their own
	}
	bucket, _, ok := bytes.Cut(key[3:], []byte{0})
	if !ok || g.place[string(bucket)] == 0 {
		return nil
	}
	return append(bytes.Clone(key[:3+len(bucket)]), 1)
}

func bucketOf(key []byte) []byte {
	if len(key) < 3 {
		return nil
	}
	bucket, _, _ := bytes.Cut(key[3:], []byte{0})
	return bucket
}

// partition tells which partition a key in a keyspace of records is of. One that makes no sense counts as one of the
// slice.
func (g *groups) partition(key []byte) int {
	if len(g.names) == 0 {
		return partitionOf(key)
	}
	return g.place[string(bucketOf(key))]*g.q + partitionOf(key)
}

// next tells which partition a key in a keyspace of records is of, and the first key that may be of another; nil: there
// is none.
func (g *groups) next(key []byte) (p int, next []byte) {
	slice, bucket := partitionOf(key), bucketOf(key)
	if p = g.partition(key); p >= g.q && g.q > 0 {
		return p, append(bytes.Clone(key[:3+len(bucket)]), 1)
	}
	// The next bucket that has its own.
	if i, _ := slices.BinarySearch(g.sorted, string(bucket)); i < len(g.sorted) {
		next = record.AppendRange(nil, slice, g.sorted[i])
		next[0] = key[0]
		return p, next
	}
	if slice >= maxSlice {
		return p, nil
	}
	return p, partitionKey(key[0], slice+1)
}

// number is the key of a partition in keyspaces that have one for each.
func (g *groups) number(space byte, p int) []byte { return g.appendNumber([]byte{space}, p) }

func (g *groups) appendNumber(b []byte, p int) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(g.slice(p)))
	if _, alone := g.bucket(p); alone {
		b = binary.BigEndian.AppendUint16(b, uint16(p/g.q))
	}
	return b
}

// readNumber reads what appendNumber wrote, which is all of b.
func (g *groups) readNumber(b []byte) (p int, ok bool) {
	switch {
	case len(b) == 2:
		return int(binary.BigEndian.Uint16(b)), true
	case len(b) == 4 && g.q > 0:
		p := int(binary.BigEndian.Uint16(b[2:]))*g.q + int(binary.BigEndian.Uint16(b))
		return p, p < g.q*(1+len(g.names))
	}
	return 0, false
}

// numbered holds the present groups. They are changed while all shards stand.
type numbered struct{ atomic.Pointer[groups] }

func (s *partitionState) groups() *groups { return s.numbered.Load() }

// at is the key as it is stored: by its slice.
func (s *partitionState) at(k replica.Key) replica.Key {
	k.Partition = s.groups().slice(k.Partition)
	return k
}

// partition gives the partition of a key as it is stored.
func (s *partitionState) partition(k replica.Key) int { return s.groups().of(k.Partition, k.Bucket) }

// outside is a stored key as others know it: by its partition.
func (s *partitionState) outside(k replica.Key) replica.Key {
	k.Partition = s.partition(k)
	return k
}

// Numbered returns the buckets that have partitions of their own, in the order of their numbers. The slice is not to be
// changed.
func (s *partitionState) Numbered() []string { return s.groups().names }

var groupsKey = []byte{spaceGroups}

func encodeGroups(q int, names []string) []byte {
	e := wire.NewEncoder()
	defer e.Free()
	e.Uint(uint64(q))
	e.Array(len(names))
	for _, name := range names {
		e.String(name)
	}
	return seal(groupsMagic, string(groupsKey), e.Copy())
}

func decodeGroups(b []byte) (q int, names []string, err error) {
	data, err := unseal(groupsMagic, string(groupsKey), b)
	if err != nil {
		return 0, nil, record.Corrupt("buckets with partitions of their own: %v", err)
	}
	d := wire.NewDecoder(data)
	q = d.Count(ring.MaxPartitions)
	for range d.Array(ring.MaxBucketN) {
		names = append(names, d.String(MaxBucket))
	}
	if err := d.Done(); err != nil {
		return 0, nil, record.Corrupt("buckets with partitions of their own: %v", err)
	}
	return q, names, nil
}

// loadGroups reads the groups when the store opens, before anything that is of a partition.
func (s *partitionState) loadGroups() error {
	var q int
	var names []string
	err := s.each(spaceGroups, func(_, v []byte) (err error) {
		q, names, err = decodeGroups(v)
		return err
	})
	if err != nil {
		return err
	}
	if len(names) > 0 && s.opt.Partitions != q {
		return fmt.Errorf("buckets have partitions of their own behind %d others, and Options.Partitions is %d", q, s.opt.Partitions)
	}
	if known := s.opt.Numbered; len(known) > len(names) && slices.Equal(known[:len(names)], names) {
		s.log.Warn("the store has lost the names of buckets with their own n, "+
			"so it takes them from the layout and repairs all partitions; check the disk", "op", "open", "buckets", known[len(names):])
		// Other commits may be lost, too. The marks that say so are committed later, and nothing but the names shows it.
		names, s.lost = known, true
		if err := s.dir.suspect(); err != nil {
			return err
		}
		if err := s.update(func(u *update) error { return u.Set(groupsKey, encodeGroups(s.opt.Partitions, names)) }); err != nil {
			return err
		}
	}
	s.numbered.Store(newGroups(s.opt.Partitions, names))
	return nil
}

func (g *groups) check(p int) error {
	if most := max(ring.MaxPartitions, g.q*(1+len(g.names))) - 1; p < 0 || p > most {
		return fmt.Errorf("%w: partition %d, want 0 to %d", ErrKey, p, most)
	}
	return nil
}

func (g *groups) checkKey(k replica.Key) error {
	if k.Key == "" || len(k.Key) > MaxKey {
		return fmt.Errorf("%w: key of %d bytes, want 1 to %d", ErrKey, len(k.Key), MaxKey)
	}
	return g.checkRange(k.Partition, k.Bucket)
}

func (g *groups) checkRange(partition int, bucket string) error {
	if err := checkBucket(bucket); err != nil {
		return err
	}
	return g.check(partition)
}
