package storage

import (
	"unique"

	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/internal/storage/sweep"
)

// tally is what a record counts for in the sums and counters in memory.
type tally struct {
	found bool
	// corrupt: nobody knows what was counted of it.
	corrupt  bool
	sum      sum      // of a record: what it adds to its Merkle leaf
	contents Contents // of a record
	due      dues     // of a record
	partial  bool     // of a record: it is incomplete
	expires  bool     // of a record: all its values have an expiry
	bytes    int64    // of a hint
	since    int64    // of a hint: Unix milliseconds when it was first stored
}

// corruptTally is that of a record that cannot be read.
var corruptTally = tally{found: true, corrupt: true}

// headlessTally is what a count takes a record for whose header is damaged. It has no digest, and must not pass for absent.
func headlessTally(key []byte) tally {
	return tally{found: true, corrupt: true, sum: sum{hi: 1, lo: xxhash.Sum64(key)}}
}

// hintTally is what the value of a hint counts for.
func hintTally(key, value []byte) tally {
	h, _, err := record.Decode(key, value)
	if err != nil {
		return tally{found: true, corrupt: true, bytes: int64(len(key) + len(value))}
	}
	return tally{found: true, bytes: hintBytes(key, h.Size), since: hintSince(h.Own)}
}

// recordTally is what the value of a record counts for.
func recordTally(key, value []byte) tally {
	h, _, err := record.Decode(key, value)
	if err != nil {
		return corruptTally
	}
	return headerTally(key, h)
}

// headerTally is what a readable record counts for.
func headerTally(key []byte, h record.Header) tally {
	is := tally{found: true, sum: sumOf(h.Digest), contents: contentsOf(key, h), due: duesOf(h), partial: h.Incomplete}
	is.expires = h.Life.Expiry != 0
	if h.Incomplete { // neither as a whole record, nor as none: it may hold an acknowledged write
		is.sum = is.sum.add(is.sum).add(sum{lo: 1})
	}
	return is
}

// unreadableTally is what a record counts for whose value cannot be read: twice its digest. So its leaf equals neither that of a peer which has the
// record nor that of one which lacks it, and exchanges look at the key.
func unreadableTally(key []byte, h record.Header) tally {
	is := headerTally(key, h)
	is.corrupt, is.sum = true, is.sum.add(is.sum)
	return is
}

// Contents says how much a store holds. Hints are not included.
type Contents struct {
	Keys       int64 // records with a value. An expired value counts until it is swept or reaped
	Tombstones int64 // all other records
	Bytes      int64 // of the names and the encoded objects before packing, tombstones included

	growth int64 // about the bytes by which deleting all keys would enlarge the records
}

const (
	// tombstoneGrowth is what a delete may add to an object: an entry of the vector, and a note.
	tombstoneGrowth = 96
	// A short record may grow by shortGrowth more. Its header gains an own actor, and its omitted content type frees nothing.
	shortGrowth = 41 + 35
)

// contentsOf returns what one record counts for.
func contentsOf(key []byte, h record.Header) Contents {
	c := Contents{Bytes: int64(len(key) + h.Size)}
	if sweep.Empty(h.Life) {
		c.Tombstones = 1
	} else { // the larger an object is, the more of that growth its value pays for
		growth := min(tombstoneGrowth, journalLeast-h.Size)
		if h.Short {
			growth += shortGrowth
		}
		c.Keys, c.growth = 1, int64(max(0, growth))
	}
	return c
}

func (c Contents) add(d Contents) Contents {
	return Contents{c.Keys + d.Keys, c.Tombstones + d.Tombstones, c.Bytes + d.Bytes, c.growth + d.growth}
}

func (c Contents) sub(d Contents) Contents {
	return c.add(Contents{-d.Keys, -d.Tombstones, -d.Bytes, -d.growth})
}

// Contents adds up counters that are kept beside the Merkle sums, so it does not touch the disk. It returns false until the store
// has counted its records after Open.
func (s *partitionState) Contents() (all Contents, known bool) {
	select {
	case <-s.forest.built:
	default:
		return Contents{}, false
	}
	for _, row := range *s.forest.rows.Load() {
		for i := range row {
			t := &row[i]
			t.mu.Lock()
			all = all.add(t.contents)
			t.mu.Unlock()
		}
	}
	return all, true
}

// bucketID stands for a bucket's name, so that all partitions share one copy of the name.
type bucketID = unique.Handle[string]

// share counts the records with a value that one bucket has in one partition.
type share struct {
	keys, expiring int32
	bytes          int64
}

func (s share) add(t share) share {
	return share{s.keys + t.keys, s.expiring + t.expiring, s.bytes + t.bytes}
}

func (s share) sub(t share) share { return s.add(share{-t.keys, -t.expiring, -t.bytes}) }

// share returns what a record counts for in its bucket.
func (t *tally) share() (s share) {
	if t.contents.Keys == 0 {
		return s
	}
	if t.expires {
		s.expiring = 1
	}
	s.keys, s.bytes = 1, t.contents.Bytes
	return s
}

// shares divides a partition's contents among its buckets. Like the sums, a share may be negative until the first count has ended.
type shares map[bucketID]share

func (s *shares) add(bucket bucketID, delta share) {
	switch sum := (*s)[bucket].add(delta); {
	case sum == share{}:
		delete(*s, bucket)
	case *s == nil:
		*s = shares{bucket: sum}
	default:
		(*s)[bucket] = sum
	}
}

// shift adds what one count has, and takes off what another has.
func (s *shares) shift(plus, minus shares) {
	for bucket, held := range plus {
		s.add(bucket, held)
	}
	for bucket, held := range minus {
		s.add(bucket, share{}.sub(held))
	}
}

// reserve returns what the guard keeps free: for the index's own writes, and for the tombstones of all keys.
func (s *partitionState) reserve() (index, tombstones uint64) {
	held, _ := s.Contents()
	u, growth := s.index.Usage(), uint64(max(held.growth, 0))
	index = u.Reserve()
	u.Tables += growth
	return index, growth + u.Reserve() - index
}
