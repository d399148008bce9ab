// Package replica has the words for what a node holds of keys, and for what nodes say to each other about it. Storage and the protocols
// share them.
package replica

import (
	"time"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// Key names a record. The same bucket and key always come with the same slice of the hash space, which is the partition modulo the
// number of slices.
type Key struct {
	Partition   int
	Bucket, Key string
}

// Cursor is a place in the order of a partition's keys: by bucket, then by key, bytewise. The zero value is before all keys.
type Cursor struct{ Bucket, Key string }

// Copy is what a replica holds of a key: a zero object when it holds nothing.
type Copy struct {
	Object vclock.Object
	Digest vclock.Digest // of a zero object: the zero digest
	// Incomplete: the replica lost its copy, or may have, and holds only what has come since. Such a copy is merged into an
	// answer but counts in no quorum.
	Incomplete bool
	// Corrupt: the record is there and cannot be read. The object is zero.
	Corrupt bool
	// Behind: writes that were meant for this replica were dropped while it was away. Its copy does not answer alone.
	Behind bool
	// SameNotes: the reader has named this copy by its digest with notes, so the store has left out the object.
	SameNotes bool
	// Round is the reap round of the partition in which the copy was read, or an earlier one. It travels with the object.
	Round uint64
}

// KeyEntry is what a replica holds of a key, without the object.
type KeyEntry struct {
	Bucket, Key string
	Digest      vclock.Digest // zero for a corrupt one
	Incomplete  bool          // the copy was lost and holds only what has come since
	Corrupt     bool          // the record is there and cannot be read
	Removing    bool          // this very record is being removed for good: exchanges pass it over
}

// Leaves is the number of leaves of a partition's Merkle tree.
const Leaves = 256

// AllLeaves asks for the keys of a whole partition.
const AllLeaves = -1

// Sum is the sum modulo 2^128 of the digests of the records under a leaf, or under a root.
type Sum [16]byte

// Life says until when there is a value to see.
type Life struct {
	Deleted bool  // there are only tombstones
	Expiry  int64 // Unix milliseconds at which the last value expires; 0: never
}

// Over reports whether nothing is to be seen at a moment, in Unix milliseconds.
func (l Life) Over(now int64) bool { return l.Deleted || l.Expiry != 0 && l.Expiry <= now }

// MergeOptions say what is known of an object that comes from another replica.
type MergeOptions struct {
	// Heal: the object is the merge of every other primary's copy, so that a damaged copy becomes whole with it.
	Heal bool
	// Round is the reap round in which the object's source was read. A replica in a later round refuses the object with
	// ErrStaleRound: what the source held then may have been removed for good since.
	Round uint64
	// Cold: the object comes with many others that nobody has asked for, and is not worth keeping in memory.
	Cold bool
	// Room says how full the disk may be.
	Room Room
	// Fill is set if anti-entropy brings the object to a node that is being filled.
	Fill Fill
}

// Fill says what a merge means for the log of a bucket's changes.
type Fill uint8

const (
	// FillNone is for an ordinary merge. It gets an entry if it changes the siblings.
	FillNone Fill = iota
	// FillFirst is for the first copy of a partition. A key without a record gets no entry; any other gets one.
	FillFirst
	// FillLater is for a later difference from a peer. The key gets an entry, even if the merge changes nothing.
	FillLater
)

// Room says from which point a filling disk refuses a value. A tombstone is taken as long as anything is.
type Room uint8

const (
	// RoomOfReplica is for a value that another replica has taken from a client.
	RoomOfReplica Room = iota
	// RoomOfClient is for a value that no replica holds yet. It is refused first.
	RoomOfClient
	// RoomOfTombstone is for a value without which the key could not be read.
	RoomOfTombstone
)

// Mark says what is wrong with a node's copy of a partition. Marks can be set together.
type Mark uint8

// Marks of a partition.
const (
	// MarkBehind: writes were missed, and the hints for them dropped. The copy does not answer a read alone.
	MarkBehind Mark = 1 << iota
	// MarkDamaged: the copy may have lost what it acknowledged. It counts in no quorum and no proof, and is no source.
	MarkDamaged
	// MarkFilling: the copy began empty, and what other replicas held before is being brought over. It counts like a damaged
	// one, until exchanges with all that held the partition have filled it.
	MarkFilling
)

// Statement says that the copy of a key is exactly the object with this digest.
type Statement struct {
	Key    Key
	Digest vclock.Digest
}

// Hint is what a node holds of a key for a target that could not be reached.
type Hint struct {
	Target ring.NodeID
	Key    Key
	Object vclock.Object
	Digest vclock.Digest // of the object; names this version of the hint
	Round  uint64        // the partition's reap round in which the hint was read, or an earlier one
	// Corrupt: the hint is there and cannot be read.
	Corrupt bool
}

// HintTarget is a node for which hints are held.
type HintTarget struct {
	ID     ring.NodeID
	Hints  int
	Bytes  int64
	Oldest time.Time // when the oldest hint was first stored, up to 17 s earlier; zero: not known
	// Partitions are those of the hints, in no order.
	Partitions []int
}

// Dropped is a partition of which hints for a target were dropped. Since grows with each marking, so that a mark that was set again after
// it was read is not cleared.
type Dropped struct {
	Partition int
	Since     uint64
}
