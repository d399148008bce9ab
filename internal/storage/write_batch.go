package storage

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/internal/replica"
	"github.com/dunlindb/dunlin/internal/storage/cache"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/internal/wire"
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

type dropped struct {
	target    ring.NodeID
	partition int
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
	if r, _, found := s.cache.Get(o.key, room[:0]); found {
		if l, err := s.recallOutline(r, b.reader(o)); err == nil || errors.Is(err, errNotNow) {
			return l, err
		}
	}
	if s.seen.Absent(o.key, func() bool { l, _ := s.fetch(b.txn.Txn, o.key); return l.value != nil }) {
		return loaded{}, nil
	}
	return b.read(o)
}

func (b *batch) mint(o *op, e *entry) {
	anew, err := b.writable(e, true)
	if err != nil {
		o.err = err
		return
	}
	o.minted, o.err = b.sh.minter().Mint(e.rec, *o.write)
	if e.old.outlined && (o.err != nil || cache.KeepsAny(o.minted.Record.Object, e.rec.Object)) {
		if o.err = b.completeFor(o, e); o.err == nil {
			b.mint(o, e)
		}
		return
	}
	if o.err != nil {
		return
	}
	if s, next := b.sh.s, &o.minted.Record; o.write.Deleted && !o.write.ID.Client && s.guard.Short() {
		next.Object = withoutLateNotes(e.rec.Object, next.Object, s.opt.Now().Add(-s.opt.Limits.Window).UnixMilli())
	}
	b.storeMinted(o, e, !o.minted.Existing, anew)
}

// storeMinted answers a client's write, and makes its record the entry's if that has changed. anew is as writable returns it.
func (b *batch) storeMinted(o *op, e *entry, changed, anew bool) {
	if weigh(o.minted.Record.Object) > record.MaxObject {
		o.err = ErrTooLarge
		return
	}
	if changed {
		if o.err = b.replace(o, e, o.minted.Record); o.err != nil {
			return
		}
		if anew {
			e.err, e.incomplete = nil, false
		}
		if e.hint {
			b.sh.remember(o.key, e.rec.Own)
		}
	}
	b.sh.s.metrics.mints.Inc()
	o.ack = Ack{Changed: changed, Object: e.rec.Object, Digest: e.digest}
}

func (b *batch) merge(o *op, e *entry) {
	s := b.sh.s
	e.giveUpCorruptHint()
	// On a corrupt record there is nothing to merge with. Not even its own actor may be continued.
	replace := errors.Is(e.err, ErrCorrupt)
	if e.err != nil && !replace {
		o.err = e.err
		return
	}
	var cur vclock.Record
	if !replace {
		cur = e.rec
	}
	next := cur.Absorb(o.object)
	if e.old.outlined && cache.KeepsAny(next.Object, cur.Object) {
		if o.err = b.completeFor(o, e); o.err == nil {
			b.merge(o, e)
		}
		return
	}
	next.Object = next.Purge(s.opt.Now().UnixMilli()-s.opt.Limits.Window.Milliseconds(), s.opt.Limits.Retired)
	if weigh(next.Object) > record.MaxObject {
		o.err = ErrTooLarge
		return
	}
	changed := replace || !sameState(cur.Object, next.Object)
	incomplete := (e.incomplete || replace) && !o.opt.Heal
	if changed || incomplete != e.incomplete {
		if o.err = b.replace(o, e, next); o.err != nil {
			return
		}
		e.err, e.incomplete = nil, incomplete
	} else if !e.dirty {
		s.metrics.unchanged.Inc()
	}
	s.metrics.merges.Inc()
	o.ack = Ack{Changed: changed, Object: e.rec.Object, Digest: e.digest, Before: cur.Context, Incomplete: e.incomplete}
}

// remove deletes what has exactly the digest.
func (b *batch) remove(o *op, e *entry) {
	if e.err != nil && !(e.corrupt && o.digest == vclock.Digest{}) {
		if !e.corrupt {
			o.err = e.err
		}
		return
	}
	if e.err == nil && (e.rec.IsZero() || e.digest != o.digest) {
		return
	}
	e.giveUpCorruptHint()
	if o.err = b.change(e, vclock.Record{}); o.err == nil {
		o.ack = Ack{Changed: true}
	}
}

// sameState reports whether writing next over cur would store anything new. When a retired id was noted does not
// count: replicas would hand it to and fro.
func sameState(cur, next vclock.Object) bool {
	return cur.Equal(next) && slices.EqualFunc(cur.Retired, next.Retired, func(r, t vclock.Retired) bool {
		return r.ID == t.ID
	})
}

// replace makes r what the entry holds for an op, if the disk has room for all of the object: the op may be small and
// the key large. It fails with ErrFull or ErrHintsFull, and then does nothing.
func (b *batch) replace(o *op, e *entry, r vclock.Record) error {
	level := o.levelFor(e, r.Object)
	if level != o.queueLevel() {
		if err := b.sh.s.guard.Admit(level, 0); err != nil {
			return err
		}
	}
	if more := int64(weigh(r.Object)) + opOverhead - o.held; more > 0 {
		if err := b.sh.s.guard.Admit(level, more); err != nil {
			return err
		}
		o.held += more
	}
	return b.change(e, r)
}

// change makes r what the entry holds. It fails only for hints, with ErrHintsFull, and then does nothing.
func (b *batch) change(e *entry, r vclock.Record) error {
	if e.hint {
		if err := b.changeHint(e, &r); err != nil {
			return err
		}
	}
	b.sh.s.replaced.Keep(e.rec.Object, r.Object, b.sh.s.opt.Limits.Retired)
	e.news = e.news || !slices.EqualFunc(e.rec.Siblings, r.Siblings, func(s, t vclock.Sibling) bool {
		return s.Dot == t.Dot && s.Expiry == t.Expiry // two attempts of one request may differ only in the expiry
	})
	e.rec, e.digest, e.dirty, e.old.outlined = r, vclock.Digest{}, true, false
	if !r.IsZero() {
		e.digest = r.Digest(e.k.Bucket, e.k.Key)
	}
	if !e.hint && !b.sh.s.buckets.has(e.k.Bucket) && !slices.Contains(b.buckets, e.k.Bucket) {
		b.buckets = append(b.buckets, e.k.Bucket)
		b.index += len(e.k.Bucket) + entryOverhead
	}
	return nil
}

const entryOverhead = 64 // the index's own, and more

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
