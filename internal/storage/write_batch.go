package storage

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/cache"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// batch is what one transaction of a shard does. The transaction also reads: nothing else writes its keys.
type batch struct {
	sh      *shard
	txn     *update // own
	own     update
	ops     []*op
	entries *entries
	buckets []string  // that this batch makes known
	dropped []dropped // hints that it replaces without knowing what they held
	weight  int       // at least the size of the frame
	index   int       // and that of the transaction
	written int       // bytes of records
	dirty   bool
}

// entry is a key's state in the course of a batch.
type entry struct {
	key        []byte // in the index
	same       *entry // another of the batch, whose key has the same hash
	k          replica.Key
	rec        vclock.Record
	digest     vclock.Digest
	incomplete bool
	err        error  // the record cannot be read
	corrupt    bool   // it could not when the batch began
	old        loaded // what it was when the batch began; without the record
	dirty      bool
	news       bool // the batch changes its siblings
	weight     int  // of what it adds to the frame
	index      int  // and to the transaction
	was        tally
	header     record.Header   // once it is in the transaction
	value      []byte          // then, as long as the transaction is
	at         record.Location // of the payload, once it is in the journal
	cold       bool            // nobody has asked for it lately
	log        logging

	hint     bool
	target   ring.NodeID
	since    int64 // Unix milliseconds when the hint was first stored
	bytes    int64 // that the hint counts for, by the latest change
	reserved int64 // of these, what was not counted when the batch began
}

// entries are those of one batch, by key. The next batch of the shard uses the memory again: nobody may keep one.
type entries struct {
	byHash map[uint64]*entry
	list   []*entry // all of byHash
	spare  []*entry // zero
}

// mostSpare bounds what is kept of a large batch.
const mostSpare = 512

func (t *entries) of(key []byte, hash uint64) *entry {
	e := t.byHash[hash]
	for e != nil && !bytes.Equal(e.key, key) {
		e = e.same
	}
	return e
}

func (t *entries) add(e entry, hash uint64) *entry {
	var at *entry
	if n := len(t.spare); n > 0 {
		at, t.spare = t.spare[n-1], t.spare[:n-1]
	} else {
		at = new(entry)
	}
	if t.byHash == nil {
		t.byHash = make(map[uint64]*entry)
	}
	e.same = t.byHash[hash]
	*at = e
	t.byHash[hash] = at
	t.list = append(t.list, at)
	return at
}

// reset forgets all entries.
func (t *entries) reset() {
	if len(t.list) > mostSpare {
		t.byHash, t.list, t.spare = nil, nil, nil
		return
	}
	clear(t.byHash)
	for _, e := range t.list {
		*e = entry{}
	}
	t.spare = append(t.spare, t.list...)
	t.list = t.list[:0]
}

// newBatch begins a batch in the place of the last one, which has ended.
func newBatch(sh *shard) *batch {
	b := &sh.current
	*b = batch{sh: sh, own: update{Txn: sh.s.index.Begin(), memory: sh.memory}, ops: sh.ops, entries: &sh.entries}
	b.txn = &b.own
	return b
}

// end gives the memory back. Nothing of the batch may be used afterwards.
func (b *batch) end() {
	b.entries.reset()
	if clear(b.ops); cap(b.ops) <= mostSpare {
		b.sh.ops = b.ops[:0]
	} else {
		b.sh.ops = nil
	}
	b.ops, b.entries = nil, nil
}

func (b *batch) full() bool {
	return len(b.ops) >= batchOps || b.weight >= batchBytes || b.index >= batchIndex
}

// take applies an op, unless its caller has gone, or its record is not in memory.
func (b *batch) take(o *op) {
	if b.sh.parking.follow(o) {
		return
	}
	b.sh.queued.Add(-o.size)
	if !o.state.CompareAndSwap(opQueued, opTaken) {
		b.sh.s.guard.Release(o.held)
		return
	}
	b.ops = append(b.ops, o)
	// Both were asked before queueing, and the queue may be long.
	if o.err = cmp.Or(o.over(), b.sh.s.guard.Check(o.queueLevel())); o.err != nil {
		return
	}
	if p := b.sh.s.partition(o.k); !o.hint && b.sh.s.drops.has(p) { // does not begin within a batch
		o.err = dropping(p)
		return
	}
	round := b.sh.s.rounds.get(o.k.Partition) // does not change within a batch
	if o.write == nil && o.update == nil && o.sweep == nil && !o.remove && !o.move && o.opt.Round < round {
		b.sh.s.metrics.stale.Inc()
		o.err = stale(o.k.Partition, o.opt.Round, round)
		return
	}
	e := b.entry(o)
	if e == nil {
		b.park(o)
		return
	}
	e.cold = e.cold && o.opt.Cold
	b.noteLogging(o, e)
	switch {
	case o.move:
		b.move(o, e)
	case o.remove:
		b.remove(o, e)
	case o.sweep != nil:
		b.sweep(o, e)
	case o.write != nil:
		b.mint(o, e)
	case o.update != nil:
		b.update(o, e, round)
	default:
		b.merge(o, e)
	}
	if errors.Is(o.err, errNotNow) {
		b.park(o)
		return
	}
	o.ack.Round = round
	if e.dirty {
		b.dirty = true
		b.weigh(e)
	}
	if o.err == nil && o.applied != nil {
		o.applied(o.minted, round)
	}
}

// entry reads a key the first time that the batch needs it. It returns nil if the op is to be parked.
func (b *batch) entry(o *op) *entry {
	hash := xxhash.Sum64(o.key)
	if e := b.entries.of(o.key, hash); e != nil {
		return e
	}
	l, err := b.load(o)
	if errors.Is(err, errNotNow) {
		return nil
	}
	e := b.entries.add(entry{
		key: o.key, k: o.k, err: err, cold: true,
		rec: l.record, digest: l.header.Digest, incomplete: l.header.Incomplete, corrupt: errors.Is(err, ErrCorrupt),
	}, hash)
	if l.found {
		e.was = headerTally(o.key, l.header)
	}
	if e.corrupt {
		e.was = corruptTally
	}
	if o.hint {
		e.openHint(o.target, l)
		if !l.found { // the hint was dropped, and its actor has ended with it
			delete(b.sh.minted, string(o.key))
		}
		e.rec.Own = b.sh.minted[string(o.key)]
	}
	l.record, l.value, l.payload = vclock.Record{}, nil, nil
	e.old = l
	if b.sh.suspect(o.key) {
		b.rewrite(e) // also that nothing is there may not be durable
	}
	return e
}

// load reads the record of an op. Hints are not kept in memory: they are read once.
func (b *batch) load(o *op) (loaded, error) {
	s := b.sh.s
	if o.hint {
		return b.read(o)
	}
	var room [cache.UsualSize]byte
	if r, outline, found := s.cache.GetOutlined(o.key, room[:0]); found {
		l, err := s.recall(r, outline.IsZero(), b.reader(o))
		if l.outlined = !outline.IsZero(); l.outlined {
			l.record = vclock.Record{Object: outline, Own: l.header.Own}
		}
		if err == nil || errors.Is(err, errNotNow) {
			return l, err
		}
	}
	if s.seen.Absent(o.key, func() bool { l, _ := s.fetch(b.txn.Txn, o.key); return l.value != nil }) {
		return loaded{}, nil
	}
	return b.read(o)
}

// completeFor reads the values of an entry that has none. It fails only if the op is to be parked.
func (b *batch) completeFor(o *op, e *entry) error {
	var room [cache.UsualSize]byte
	if r, _, found := b.sh.s.cache.Find(o.key, room[:0]); found { // this saves a search of the index
		if l, err := b.sh.s.recall(r, true, b.reader(o)); err == nil {
			e.complete(l, nil)
			return nil
		}
	}
	l, err := b.read(o)
	if errors.Is(err, errNotNow) {
		return err
	}
	e.complete(l, err)
	return nil
}

// complete gives an entry the values that were read. After an error, the entry is one that cannot be read.
func (e *entry) complete(l loaded, err error) {
	e.rec, e.err, e.old.outlined = l.record, err, false
	if e.corrupt = errors.Is(err, ErrCorrupt); e.corrupt {
		e.was = corruptTally
	}
}

// rewrite has an entry written as it is.
func (b *batch) rewrite(e *entry) {
	if e.old.outlined {
		e.complete(b.sh.s.load(b.txn.Txn, e.k, e.key))
	}
	e.dirty = e.dirty || e.err == nil
}
