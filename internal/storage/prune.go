package storage

import (
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/internal/storage/sweep"
	"github.com/dunlindb/dunlin/vclock"
)

// Pruning takes the births that nothing needs from the context of a record that has a value. It has the same proof and the same round
// as a removal.
const (
	pruneLeast = 12          // entries of which nothing is needed
	pruneAge   = time.Second // since the last write: more are likely to follow
	pruneMost  = 1 << 20     // bytes of an object
	pruneBytes = 1 << 20     // of all objects of a call, so that they fit a transaction
)

// mayPrune reports whether a record can be pruned at all: it has a value, and it is not large.
func mayPrune(h record.Header) bool { return !sweep.Empty(h.Life) && h.Size <= pruneMost }

// pruneDigest returns the digest by which a statement asks to prune a record. The own digest of an expiring record asks for its removal,
// so the complement asks for its pruning. Earlier releases find no such record, and do nothing.
func pruneDigest(h record.Header) vclock.Digest {
	d := h.Digest
	if h.Life.Expiry != 0 {
		for i := range d {
			d[i] = ^d[i]
		}
	}
	return d
}

// asksToPrune reports whether a statement with this digest asks to prune the record.
func asksToPrune(d vclock.Digest, h record.Header) bool { return mayPrune(h) && d == pruneDigest(h) }

// worthPruning reports whether an object has enough births to prune. A typed one with an expiring sibling must wait for another write:
// nodes would fold different rows before and after the expiry.
func worthPruning(o vclock.Object) bool {
	if crdt.Typed(o) && slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return s.Expiry != 0 }) {
		return false
	}
	return len(o.Context)-len(o.Pruned().Context) >= pruneLeast
}

// rested reports whether the last write of an object was pruneAge before now.
func rested(o vclock.Object, now int64) bool {
	return !slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return s.Stamp.Millis() > now-pruneAge.Milliseconds() })
}

// pruned returns a record without the births that nothing needs; ok: there are such, and none is the node's own.
func pruned(r vclock.Record) (out vclock.Record, ok bool) {
	out = vclock.Record{Object: r.Pruned(), Own: r.Own}
	if len(out.Context) == len(r.Context) {
		return r, false
	}
	own := r.Own.Actor
	return out, own.IsZero() || out.Context.Counter(own) == r.Context.Counter(own)
}
