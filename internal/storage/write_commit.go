package storage

import (
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/storage/agenda"
	"github.com/dunlindb/dunlin/internal/storage/cache"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/internal/wire"
)

func (b *batch) weigh(e *entry) {
	payload, rest := weigh(e.rec.Object), len(e.key)+record.HeaderSize+entryOverhead+e.alarmsWeight()
	if b.changesName(e) {
		rest += len(e.key) + entryOverhead
	}
	b.weight += payload + rest - e.weight
	b.index += min(payload, journalLeast) + rest - e.index
	e.weight, e.index = payload+rest, min(payload, journalLeast)+rest
}

// fill encodes what changed into the transaction.
func (b *batch) fill() error {
	for _, bucket := range b.buckets {
		if err := b.txn.Set(bucketKey(bucket), bucketValue); err != nil {
			return err
		}
	}
	for _, d := range b.dropped {
		if err := b.txn.Set(droppedKey(b.sh.s.groups(), d.target, d.partition), droppedValue); err != nil {
			return err
		}
	}
	enc := wire.NewEncoder()
	defer func() { enc.Free() }()
	for _, e := range b.entries.list {
		if !e.dirty {
			continue
		}
		if e.absent() { // a corrupt record that nobody else holds
			if err := b.txn.Delete(e.key); err != nil {
				return err
			}
			continue
		}
		if !e.hint && !e.old.found {
			b.sh.s.seen.Add(e.key)
		}
		enc.Free()
		enc = wire.NewEncoder()
		e.rec.Encode(enc)
		rec := e.rec
		if e.hint {
			rec.Own = hintOwn(e.since)
		}
		h := record.NewHeader(rec, e.digest, e.incomplete)
		h.Short = b.sh.s.format == FormatShort
		if err := b.txn.setRecord(e, h, enc.Bytes()); err != nil {
			return err
		}
		b.written += record.HeaderSize + e.header.Stored()
	}
	b.fillLogs()
	return b.fillNames()
}

// absent reports whether the entry's key has no record after the commit.
func (e *entry) absent() bool { return e.rec.IsZero() && !e.incomplete }

// changesName reports whether the batch sets or deletes the name of an entry.
func (b *batch) changesName(e *entry) bool {
	return e.dirty && !e.hint && (!e.old.found || e.corrupt || e.absent())
}

// fillNames adds the changes of names to the batch's transaction.
func (b *batch) fillNames() error {
	for _, e := range b.entries.list {
		if !b.changesName(e) {
			continue
		}
		change := b.txn.setName
		if e.absent() {
			change = b.txn.deleteName
		}
		if err := change(e.key); err != nil {
			return err
		}
	}
	return nil
}

// commit writes the batch in one transaction. With nothing to write there is nothing to wait for: all that the
// batch read was committed by an earlier one.
func (b *batch) commit() error {
	defer b.txn.Discard()
	m := b.sh.s.metrics
	m.batchOps.Observe(float64(len(b.ops)))
	if !b.dirty {
		return nil
	}
	if err := b.fill(); err != nil {
		return err
	}
	begin := time.Now()
	err := b.sh.s.commit(b.txn)
	m.commitSeconds.Observe(time.Since(begin).Seconds())
	return err
}

func (e *entry) changesRegister() bool {
	return e.dirty && !e.hint && register.Promise(e.rec.Context) != 0
}

// unsettleRegisters comes before the commit.
func (b *batch) unsettleRegisters() {
	for _, e := range b.entries.list {
		if e.changesRegister() {
			b.sh.s.unsettled.add(e.key)
		}
	}
}

// settleRegisters comes after the cache has learnt the outcome. After a failed commit, a key stays unsettled until it is written again.
func (b *batch) settleRegisters() {
	for _, e := range b.entries.list {
		if e.changesRegister() && !b.sh.suspect(e.key) {
			b.sh.s.unsettled.remove(e.key)
		}
	}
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

// update follows a change of a record of partition p that the index shows.
func (f *forest) update(p int, e *entry, is tally) {
	t := f.tree(p)
	if t == nil {
		return
	}
	if e.was.corrupt || is.corrupt {
		f.markDirty(p)
	}
	if is.sum != e.was.sum || is.contents != e.was.contents || is.expires != e.was.expires {
		t.replace(leafOf(e.key), e.k.Bucket, e.was, is)
		t.noteDues(e.key, is.due)
	}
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

// answer tells every caller. err is that of the commit.
func (b *batch) answer(err error) {
	fsynced := b.sh.s.opt.Durability == Fsync
	for _, o := range b.ops {
		o.ack.Fsynced = fsynced
		if err != nil && o.err == nil {
			o.err = fmt.Errorf("%w: %w", ErrCommit, err)
		}
		b.sh.s.guard.Release(o.held)
		if o.then != nil {
			o.then(o)
		} else {
			o.done <- struct{}{}
		}
	}
}

// report names the keys whose siblings the batch has changed.
func (b *batch) report() {
	for _, e := range b.entries.list {
		if e.news && !e.hint {
			b.sh.s.opt.Changed(e.k.Bucket, e.k.Key)
		}
	}
}
