package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/internal/storage/cache"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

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

// update applies an op's replica.Update to an entry, whose partition is in the given reap round.
func (b *batch) update(o *op, e *entry, round uint64) {
	if e.old.outlined { // an outline has no values
		if o.err = b.completeFor(o, e); o.err != nil {
			return
		}
	}
	anew, err := b.writable(e, o.update.Replaces)
	if err != nil {
		o.err = err
		return
	}
	if o.minted, o.err = o.update.Run(b.sh.minter(), e.rec, round); o.err != nil {
		return
	}
	b.storeMinted(o, e, !o.minted.Existing || !sameState(e.rec.Object, o.minted.Record.Object), anew)
}

// writable returns why a client's write cannot be applied to an entry. anew: the entry is damaged, and the write replaces it,
// because no other node can heal it.
func (b *batch) writable(e *entry, mayReplace bool) (anew bool, err error) {
	e.giveUpCorruptHint()
	switch {
	case mayReplace && (errors.Is(e.err, ErrCorrupt) || e.incomplete) && b.sh.s.opt.Alone(b.sh.s.outside(e.k)):
		return true, nil
	case e.err == nil && e.incomplete:
		return false, ErrIncomplete
	}
	return false, e.err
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

// openHint completes the entry of a hint that was read as l.
func (e *entry) openHint(target ring.NodeID, l loaded) {
	e.hint, e.target, e.incomplete = true, target, false
	switch {
	case e.corrupt: // its header may be whole, and it was counted by that
		e.was = hintTally(e.key, l.value)
		e.was.corrupt = true
	case l.found:
		e.since = hintSince(l.record.Own)
		e.was = tally{found: true, bytes: hintBytes(e.key, l.header.Size), since: e.since}
	}
	e.bytes = e.was.bytes
}

// giveUpCorruptHint makes a hint that cannot be read an empty one. What it held will not reach the target; a change
// notes that (see changeHint).
func (e *entry) giveUpCorruptHint() {
	if e.hint && errors.Is(e.err, ErrCorrupt) {
		e.err = nil
	}
}

// changeHint prepares a hint for becoming r.
func (b *batch) changeHint(e *entry, r *vclock.Record) error {
	s := b.sh.s
	bytes := int64(0)
	if !r.IsZero() {
		bytes = hintBytes(e.key, weigh(r.Object))
	}
	if !s.hints.reserve(e.target, bytes-e.bytes, s.opt.HintBytes) {
		s.metrics.hintsFull.Inc()
		return fmt.Errorf("%w: %v, limit %d bytes", ErrHintsFull, e.target, s.opt.HintBytes)
	}
	e.reserved += bytes - e.bytes
	e.bytes = bytes
	if e.since == 0 {
		e.since = s.opt.Now().UnixMilli()
	}
	if r.IsZero() {
		e.since = 0
		delete(b.sh.minted, string(e.key)) // the reaper may prune the actor from now on
	} else {
		s.metrics.hinted.Inc()
	}
	if d := (dropped{e.target, b.sh.s.partition(e.k)}); e.corrupt && !slices.Contains(b.dropped, d) {
		s.hints.mark(d.target, d.partition) // before the commit: see Store.ClearDropped
		b.dropped = append(b.dropped, d)
		b.index += len(e.target) + entryOverhead
	}
	return nil
}

// move has the record written again, if it is where the op says.
func (b *batch) move(o *op, e *entry) {
	if e.dirty || e.old.at != o.at && (e.err == nil || e.corrupt) {
		return // it is another by now
	}
	if e.corrupt && e.err == nil { // a write of this batch was to replace the hint, and was refused
		o.err = record.Corrupt("a hint")
		return
	}
	if e.err == nil {
		b.rewrite(e)
	}
	if o.err = e.err; e.dirty {
		b.sh.s.metrics.moved.Add(float64(e.old.header.Stored()))
	}
}
