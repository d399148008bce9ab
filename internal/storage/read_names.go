package storage

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/names"
	"github.com/dunlindb/dunlin/internal/storage/record"
)

// The lister pays a seek for each partition, and little for each key. A walk pays nothing for a partition, and a lookup for each key that
// the cache lacks. These are the costs in steps from one name to the next; BenchmarkList shows where the two are equal.
const (
	seekCost   = 24
	lookupCost = 16
	// cachedGain is what a walk saves, beside the lister, on a key whose header is in the cache.
	cachedGain = 4
)

// errUseLister means that the names cannot give an ascending page, or that the lister gives it for less.
var errUseLister = errors.New("the page is left to the lister")

// listByNames returns a page by a walk over the names, or errUseLister.
func listByNames(ctx context.Context, s *reader, txn index.Txn, r ListRequest) (ListPage, error) {
	if s.names.CompleteIn(txn) {
		w := walk{ctx: ctx, s: s, g: s.groups(), txn: txn, r: r, budget: walkBudget(r)}
		page, err := w.page()
		if !errors.Is(err, ErrCorrupt) {
			return page, err
		}
		s.metrics.corrupt.Add(1)
		s.names.Distrust(err.Error())
	}
	if r.Reverse {
		return ListPage{}, replica.ErrNoNames
	}
	return ListPage{}, errUseLister
}

// walkBudget returns what a walk may cost before it yields to the lister.
func walkBudget(r ListRequest) int {
	seeks := seekCost * len(r.Partitions)
	switch {
	case r.Reverse:
		return math.MaxInt / 2 // cached keys add to it
	case r.Limit*lookupCost > seeks:
		return seeks / 8 // without the cache a full page is the lister's, so spend little on finding out whether the range is short
	}
	return seeks
}

// walk goes through the names of a listing's range, in the listing's direction.
type walk struct {
	ctx    context.Context
	s      *reader
	g      *groups
	txn    index.Txn
	r      ListRequest
	names  *names.Cursor
	budget int // what the lister would cost, less the cost so far
	steps  int
	turns  turns
	buf    []byte

	entries  []ListEntry
	uncached []uncached // ascending by place
}

// uncached is an entry that has only its key yet.
type uncached struct{ place, slice int }

func (w *walk) page() (ListPage, error) {
	if err := w.read(); err != nil {
		return ListPage{}, err
	}
	room := w.r.MaxBytes
	for i := range w.entries {
		if i == w.r.Limit || room <= 0 {
			return ListPage{Entries: w.entries[:i], More: true}, nil
		}
		room -= w.entries[i].bytes()
	}
	return ListPage{Entries: w.entries}, nil
}

// read gathers the entries of the page, and one more if the range has one.
func (w *walk) read() (err error) {
	defer w.s.recoverRead(&err)
	r := &w.r
	w.names = names.NewCursor(w.txn, names.Range{Bucket: r.Bucket, Prefix: r.Prefix, From: r.first(), Before: r.Before, Reverse: r.Reverse})
	defer w.names.Close()
	for {
		if err := w.readNames(); err != nil {
			return err
		}
		found := len(w.entries)
		if err := w.lookUp(); err != nil || len(w.entries) == found {
			return err
		} // else some names had no record, and the page has room again
	}
}

// readNames adds the next names in the requested partitions to the entries, up to the first entry that the page cannot take. It takes
// headers from the cache, and looks up no record in the index. So little is lost when it returns errUseLister.
func (w *walk) readNames() error {
	room, full := w.r.MaxBytes, false
	count := func(e *ListEntry) { full, room = room <= 0, room-e.bytes() }
	for i := range w.entries {
		count(&w.entries[i])
	}
	for ; len(w.entries) <= w.r.Limit && !full && w.names.Valid(); w.names.Next() {
		if err := w.pause(); err != nil {
			return err
		}
		key, slice, err := w.names.Name()
		if err != nil {
			return readError(err)
		}
		if w.budget--; w.r.asksFor(w.g, slice) {
			w.add(string(key), slice)
			count(&w.entries[len(w.entries)-1])
		}
		if w.budget < 0 {
			return errUseLister
		}
	}
	return nil
}

// longRange is the number of keys from which a walk expects to fill its page.
const longRange = 256

// add appends the entry of a name. Like Get, it relies on the cache to have every acknowledged write.
func (w *walk) add(key string, slice int) {
	if len(w.entries) == 0 {
		w.entries = slices.Grow(w.entries, min(w.r.Limit+1, longRange))
	} else if len(w.entries) == longRange {
		w.entries = slices.Grow(w.entries, w.r.Limit+1-longRange)
	}
	if h, found := w.s.cache.Header(w.object(key, slice)); found {
		w.entries, w.budget = append(w.entries, entryOfHeader(key, h)), w.budget+cachedGain
		return
	}
	w.uncached = append(w.uncached, uncached{len(w.entries), slice})
	w.entries, w.budget = append(w.entries, ListEntry{Key: key}), w.budget-lookupCost
}

// lookUp completes the uncached entries from the index, and removes those that have no record.
func (w *walk) lookUp() error {
	spare := false
	for _, u := range w.uncached {
		if err := w.pause(); err != nil {
			return err
		}
		e := &w.entries[u.place]
		object := w.object(e.Key, u.slice)
		stored, exists, err := w.txn.Get(object)
		switch {
		case err != nil:
			return readError(err)
		case exists:
			*e = w.s.listEntry(e.Key, object, stored.Value)
		default:
			e.Key, spare = "", true // no record has an empty key
		}
	}
	if w.uncached = w.uncached[:0]; spare {
		w.entries = slices.DeleteFunc(w.entries, func(e ListEntry) bool { return e.Key == "" })
	}
	return nil
}

// object returns the index key of a record. The result is good until the next call.
func (w *walk) object(key string, slice int) []byte {
	w.buf = append(record.AppendRange(w.buf[:0], slice, w.r.Bucket), key...)
	return w.buf
}

// pause yields the processor now and then, and returns the context's error.
func (w *walk) pause() error {
	if w.steps++; w.steps%128 != 0 {
		return nil
	}
	w.turns.next()
	return w.ctx.Err()
}

// openNames connects the index of names to a store. It runs before the first write, and while dunlin.json still notes a possible loss.
func openNames(s *engine) (*names.Index, error) {
	return names.Open(names.Deps{
		View: func(fn func(index.Txn) error) (err error) {
			defer s.recoverRead(&err)
			txn := s.index.Snapshot()
			defer txn.Discard()
			return fn(txn)
		},
		Update: func(keys [][]byte, fn func(names.Writer) error) error {
			size := 0
			for _, key := range keys {
				size += len(key) + entryOverhead
			}
			if err := s.guard.Admit(diskguard.NoClient, int64(size)); err != nil {
				return err
			}
			defer s.guard.Release(int64(size))
			// These names go into the frame, because it has no records to derive them from.
			err := s.update(func(u *update) error { return fn(u) })
			if err == nil {
				s.guard.Wrote(size)
			}
			return err
		},
		Sync: func() (uint64, error) {
			err := s.syncDisk()
			return s.SyncedFrame() + 1, err
		},
		Version: func() uint64 { return s.snapshots.version() },
		Vouch:   s.dir.vouchForNames,
		Healthy: s.Healthy, Log: s.log,
	}, names.Start{Vouched: s.dir.marked().NamesFrame, NextFrame: s.frameAtOpen + 1, Lost: s.lost})
}

// ErrNameMissing is the finding of CheckNames.
var ErrNameMissing = names.ErrMissing

// CheckNames reads all records, and returns ErrNameMissing if the names count as complete and a record lacks its own. It is for
// simulations. Other errors: ErrRead, ErrCorrupt and ErrClosed.
func (s *reader) CheckNames() error {
	return s.view(func(txn index.Txn) error {
		err := s.names.Check(txn)
		if err != nil && !errors.Is(err, ErrNameMissing) {
			return readError(err)
		}
		return err
	})
}
