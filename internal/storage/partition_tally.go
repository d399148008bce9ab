package storage

import (
	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/internal/index"
	"github.com/dunlindb/dunlin/internal/storage/agenda"
	"github.com/dunlindb/dunlin/internal/storage/cache"
	"github.com/dunlindb/dunlin/internal/storage/record"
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

// tally is what the entry counts for once it is committed.
func (e *entry) tally() tally {
	if e.absent() {
		return tally{}
	}
	if e.hint {
		return tally{found: true, bytes: hintBytes(e.key, e.header.Size), since: e.since}
	}
	return headerTally(e.key, record.Header{
		Incomplete: e.incomplete, Digest: e.digest, Life: e.header.Life, Worn: e.header.Worn, Size: e.header.Size, Short: e.header.Short,
	})
}

// remember tells the records in memory what became of an entry.
func (s *writer) remember(e *entry, committed bool) {
	if !committed || e.value == nil || e.header.Incomplete {
		s.cache.Forget(e.key) // what is there is not known, or not whole
		return
	}
	s.cache.Put(e.key, cache.Record{Header: e.header, Payload: e.value[e.header.Len():], Object: &e.rec.Object}, e.cold)
}

// follow counts what the journal has of an entry, and had, after a commit. If that failed, the index may still refer to what it had.
func (s *writer) follow(e *entry, err error) {
	if isNotWritten(err) {
		return
	}
	s.journal.count(e.old.at, -footprint(e.key, e.old.header))
	s.journal.count(e.at, footprint(e.key, e.header))
	if err == nil {
		s.journal.replaced(e.old.at)
	}
}

// look tells what the index shows of an entry, whatever became of the commit.
func (e *entry) look(s *engine, txn index.Txn) (is tally) {
	err := func() (err error) {
		defer s.recoverRead(&err)
		stored, found, err := txn.Get(e.key)
		if found {
			is = e.tallyOf(stored.Value)
		}
		return err
	}()
	if err != nil {
		return corruptTally
	}
	return is
}

func (e *entry) tallyOf(value []byte) tally {
	if e.hint {
		return hintTally(e.key, value)
	}
	return recordTally(e.key, value)
}

// settle brings the counters in memory up to what the index shows after the commit. A failed one may show or not.
func (b *batch) settle(err error) {
	if !b.dirty {
		return
	}
	s, committed := b.sh.s, err == nil
	var txn index.Txn
	if !committed {
		txn = s.index.Snapshot()
		defer txn.Discard()
	}
	for _, e := range b.entries.list {
		if !e.dirty {
			continue
		}
		is := tally{}
		if committed {
			if is = e.tally(); is.due.reap != agenda.Never {
				is.due.reap = s.reapDue(e.header, e.rec.Object, s.opt.Now().UnixMilli())
			}
			s.sweeper.committed(e)
		} else {
			is = e.look(&s.engine, txn)
		}
		s.follow(e, err)
		if e.hint {
			if e.was.found && !is.found {
				s.deleted.note(e.k.Partition, s.snapshots.version())
			}
			s.hints.settle(e.target, hintPart{e.k.Partition, e.k.Bucket}, e.was, is, e.reserved)
		} else {
			s.forest.update(s.partition(e.k), e, is)
			s.remember(e, committed)
		}
	}
}
