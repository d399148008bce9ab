package storage

import (
	"bytes"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
)

// maxGap is how many records a run passes over between two of its keys. More steps would cost more than a lookup.
const maxGap = 8

// PeekRun returns what Peek returns for the first of the keys, perhaps for none. It seeks once for each partition and bucket, and
// steps from record to record. The run ends after the object that takes it above room bytes.
//
// The run also ends before a key that does not closely follow the previous one in its bucket, and before a key that is absent,
// unreadable, incomplete or unsettled. PeekRun reports no error and no damage: the caller reads that key with Peek, which does.
func (s *reader) PeekRun(keys []replica.Key, room int) []replica.Copy {
	r := recordRun{s: s, room: room}
	for len(keys) > 0 && r.room >= 0 {
		n := 1
		for n < len(keys) && keys[n].Partition == keys[0].Partition && keys[n].Bucket == keys[0].Bucket {
			n++
		}
		if !r.readRange(keys[:n]) {
			break
		}
		keys = keys[n:]
	}
	return r.copies
}

// recordRun is the state of one PeekRun.
type recordRun struct {
	s      *reader
	room   int // bytes
	copies []replica.Copy
}

// readRange appends the first records of keys that have one partition and bucket. It reports whether it has appended all.
func (r *recordRun) readRange(keys []replica.Key) bool {
	s, first, before := r.s, r.s.at(keys[0]), len(r.copies)
	if s.groups().checkKey(keys[0]) != nil || s.drops.has(s.partition(first)) {
		return false
	}
	round := s.rounds.get(first.Partition)
	err := s.view(func(txn index.Txn) error {
		prefix, from := record.AppendRange(nil, first.Partition, first.Bucket), record.EncodeKey(first)
		s.index.Warm(from)
		it := txn.Iterate(prefix, from)
		defer it.Close()
		for _, k := range keys {
			if r.room < 0 || !stepTo(it, len(prefix), k.Key) || !r.readRecord(it, round) {
				break
			}
		}
		return nil
	})
	if err != nil || s.rounds.get(first.Partition) != round { // reader.get has the reason
		r.copies = r.copies[:before]
	}
	return len(r.copies) == before+len(keys)
}

// stepTo moves the iterator forward to a key, which follows a prefix of base bytes. It reports whether it has found the key.
func stepTo(it *index.Iterator, base int, key string) bool {
	for steps := 0; it.Valid(); it.Next() {
		if at := it.Key()[base:]; string(at) >= key || steps > maxGap {
			return string(at) == key
		}
		steps++
	}
	return false
}

// readRecord appends the record at the iterator. It returns false if the record is one for Peek.
func (r *recordRun) readRecord(it *index.Iterator, round uint64) bool {
	e, err := it.Entry()
	if err != nil {
		return false
	}
	var l loaded
	payload, err := r.s.encoded(&l, it.Key(), e.Value)
	if err != nil || l.header.Incomplete {
		return false
	}
	if !l.header.Journaled {
		payload = bytes.Clone(payload) // the iterator uses its memory again
	}
	o, err := record.DecodeObject(payload)
	if err != nil || register.Promise(o.Context) != 0 && r.s.unsettled.has(it.Key()) {
		return false
	}
	r.copies = append(r.copies, replica.Copy{Object: o, Digest: l.header.Digest, Round: round})
	r.room -= weigh(o)
	return true
}
