package storage

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/dunlindb/dunlin/internal/storage/names"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/ring"
)

// Bounds of what is stored under, in bytes. Who talks to clients has tighter ones.
const (
	MaxBucket = 255
	MaxKey    = 4096
)

// Keyspaces of the index.
//
//	o | partition | bucket | 0 | key                       a record
//	l | bucket | 0 | key                                   the name of a record
//	b | bucket                                             the bucket holds records
//	m | name                                               PutMeta
//	h | target | partition | bucket | 0 | key              a hint
//	g | target | partition                                 hints were dropped
//	k | partition                                          marks of a partition
//	k                                                      all partitions are damaged
//	x | partition | bucket | 0 | key                       the record is under removal
//	r | partition                                          the partition's reap round
//	d | partition                                          the partition is being dropped
//	n                                                      the buckets that have partitions of their own
//	j                                                      what of the journal the index knows
//	j | l                                                  the same, as last saved by a release that has names
//	c, i                                                   only in format 1: see engine_upgrade.go
//	e, f                                                   the logs of changes: see package changelog
//	z, and the byte 0                                      nothing: package index uses them
//
// The partition has two bytes, big endian: a slice of the hash space is one contiguous range, and in it a bucket's keys
// are in byte order. A bucket has no 0 byte, so none is a prefix of another. Where a bucket has partitions of its own, g, k
// and d have two more bytes for them, the place of the bucket from 1 on.
const (
	spaceObject   = record.Space
	spaceName     = names.Space
	spaceBucket   = 'b'
	spaceMeta     = 'm'
	spaceHint     = 'h'
	spaceDropped  = 'g'
	spaceMark     = 'k'
	spaceRemoving = 'x'
	spaceRound    = 'r'
	spaceDropping = 'd'
	spaceGroups   = 'n'
	spacePosition = 'j'
)

func checkBucket(bucket string) error {
	if bucket == "" || len(bucket) > MaxBucket || strings.IndexByte(bucket, 0) >= 0 {
		return fmt.Errorf("%w: bucket %q, want 1 to %d bytes and none 0", ErrKey, bucket, MaxBucket)
	}
	return nil
}

const maxSlice = ring.MaxPartitions - 1

// partitionOf reads the partition that follows the keyspace in a key.
func partitionOf(key []byte) int {
	if len(key) < 3 {
		return 0
	}
	return int(binary.BigEndian.Uint16(key[1:]))
}

// partitionKey is the key of a slice in keyspaces that have one for each, and what its keys begin with in others.
func partitionKey(space byte, slice int) []byte {
	return binary.BigEndian.AppendUint16([]byte{space}, uint16(slice))
}
