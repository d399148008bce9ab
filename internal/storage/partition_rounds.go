package storage

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/ring"
)

// The reap round of a slice of the hash space, and so of all partitions of it, is a number that only grows. An object travels with the round in which the store that it
// was read from was; a store in a later round refuses it. So nothing that was read before a round began, and waited
// in a frame or a frozen process since, can bring back what the round removed.

const (
	roundMagic = "DLRD"
	roundSize  = 8
)

// roundTable is the rounds in memory. They are read for every write and every read, and set while no shard is in a
// batch, after the disk has them.
type roundTable struct {
	pages [ring.MaxPartitions / roundPage]atomic.Pointer[[roundPage]atomic.Uint64]
}

const roundPage = 256

func (t *roundTable) get(p int) uint64 {
	if page := t.pages[p/roundPage].Load(); page != nil {
		return page[p%roundPage].Load()
	}
	return 0
}

// set is for one caller at a time.
func (t *roundTable) set(p int, round uint64) {
	page := t.pages[p/roundPage].Load()
	if page == nil {
		page = new([roundPage]atomic.Uint64)
		t.pages[p/roundPage].Store(page)
	}
	page[p%roundPage].Store(round)
}

// Round returns the partition's reap round: 0 until one was entered.
func (s *partitionState) Round(p int) uint64 {
	if s.groups().check(p) != nil {
		return 0
	}
	return s.rounds.get(s.groups().slice(p))
}

// stale is the error for what was read in an earlier round than the store is in.
func stale(p int, given, own uint64) error {
	return fmt.Errorf("%w: partition %d is in round %d, this is of round %d", replica.ErrStaleRound, p, own, given)
}

func encodeRound(key []byte, round uint64) []byte {
	return seal(roundMagic, string(key), binary.BigEndian.AppendUint64(nil, round))
}

func decodeRound(key, b []byte) (p int, round uint64, err error) {
	if len(key) != 3 || key[0] != spaceRound {
		return 0, 0, record.Corrupt("not the key of a reap round")
	}
	data, err := unseal(roundMagic, string(key), b)
	if err != nil {
		return 0, 0, record.Corrupt("reap round: %v", err)
	}
	if len(data) != roundSize {
		return 0, 0, record.Corrupt("reap round of %d bytes", len(data))
	}
	return int(binary.BigEndian.Uint16(key[1:])), binary.BigEndian.Uint64(data), nil
}

// loadRounds reads the rounds when the store opens. One that cannot be read is fatal: in too low a round the store
// would take what was removed.
func (s *partitionState) loadRounds() error {
	return s.each(spaceRound, func(key, v []byte) error {
		p, round, err := decodeRound(key, v)
		if err == nil {
			s.rounds.set(p, round)
		}
		return err
	})
}

// readRound reads the round that a snapshot shows.
func readRound(txn index.Txn, p int) (round uint64, err error) {
	key := partitionKey(spaceRound, p)
	e, found, err := txn.Get(key)
	if err == nil && found {
		_, round, err = decodeRound(key, e.Value)
	}
	if err != nil {
		return 0, readError(err)
	}
	return round, nil
}

// Rounds returns the reap rounds of partitions, in their order. It does not touch the disk.
func (s *partitionState) Rounds(ps []int) []uint64 {
	out := make([]uint64, len(ps))
	for i, p := range ps {
		out[i] = s.Round(p)
	}
	return out
}

// writeRound puts a round and its keys under removal into a transaction.
func writeRound(txn *update, p int, round uint64, earlier []string, added map[string]removing) error {
	for _, object := range earlier {
		if _, again := added[object]; again {
			continue
		}
		if err := txn.Delete(removingKey([]byte(object))); err != nil {
			return err
		}
	}
	for object, r := range added {
		key := removingKey([]byte(object))
		if err := txn.Set(key, encodeRemoving(key, r)); err != nil {
			return err
		}
	}
	key := partitionKey(spaceRound, p)
	return txn.Set(key, encodeRound(key, round))
}
