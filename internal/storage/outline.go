package storage

import (
	"errors"

	"github.com/dunlindb/dunlin/internal/storage/cache"
	"github.com/dunlindb/dunlin/vclock"
)

// recallOutline is recall without the values, if the cache has the record's outline.
func (s *Store) recallOutline(r cache.Entry) (l loaded, err error) {
	outline, ok := s.cache.Outline(r)
	if l, err = s.recall(r, !ok, (*journal).read); err != nil || !ok {
		return l, err
	}
	l.outlined, l.record = true, vclock.Record{Object: outline, Own: l.header.Own}
	return l, nil
}

// complete reads the values of an entry that has none. If it cannot, the entry is one that cannot be read.
func (b *batch) complete(e *entry) {
	l, err := b.sh.s.load(b.txn.Txn, e.k, e.key)
	e.rec, e.err, e.old.outlined = l.record, err, false
	if e.corrupt = errors.Is(err, ErrCorrupt); e.corrupt {
		e.was = corruptTally
	}
}

// rewrite has an entry written as it is.
func (b *batch) rewrite(e *entry) {
	if e.old.outlined {
		b.complete(e)
	}
	e.dirty = e.dirty || e.err == nil
}
