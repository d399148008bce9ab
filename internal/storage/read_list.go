package storage

import (
	"bytes"
	"cmp"
	"container/heap"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

// MaxList is the largest number of entries on a page.
const MaxList = 10_000

// ListRequest asks for a page of a bucket's keys.
type ListRequest struct {
	Partitions []int // only these; they must ascend
	Bucket     string
	Prefix     string // only keys that begin with it
	After      string // only keys behind it; empty: from the first on
	Before     string // only keys that sort before it; empty: up to the last
	Reverse    bool   // descending: the last key of a page is the Before of the next
	Limit      int    // entries; 0: 1000; at most MaxList
	MaxBytes   int    // of keys and digests; 0: 1 MiB. One entry is given in any case
}

// ListEntry is a key that the node holds something of, deleted ones included.
type ListEntry struct {
	Key          string
	Digest       vclock.Digest
	replica.Life              // of all siblings
	Winner       replica.Life // of the sibling that last-write-wins shows
	Size         int          // of the encoded object, in bytes
	Incomplete   bool
	Corrupt      bool // the record cannot be read; the fields above but Key are zero
}

// ListPage is a page of a listing.
type ListPage struct {
	Entries []ListEntry // by key, in byte order; descending with Reverse
	More    bool        // there are entries behind the last one
}

// List returns the keys of a bucket over several partitions. Like Get, it shows every write that was acknowledged before the call.
// It reads only headers, so it does not notice a damaged value in the journal. Errors: ErrKey, ErrRead,
// ErrCorrupt (the index failed on a damaged table), replica.ErrNoNames (only with Reverse), ErrClosed and the context's.
func (s *reader) List(ctx context.Context, r ListRequest) (ListPage, error) {
	if r.Limit <= 0 {
		r.Limit = 1000
	}
	if r.MaxBytes <= 0 {
		r.MaxBytes = 1 << 20
	}
	r.Limit = min(r.Limit, MaxList)
	if len(r.Partitions) == 0 {
		return ListPage{}, nil
	}
	if err := cmp.Or(s.checkList(r), ctx.Err()); err != nil {
		return ListPage{}, err
	}
	var page ListPage
	err := s.view(func(txn index.Txn) (err error) {
		if page, err = listByNames(ctx, s, txn, r); errors.Is(err, errUseLister) {
			l := newLister(ctx, s, txn, r)
			defer l.it.Close()
			page, err = l.page()
		}
		return err
	})
	if err != nil {
		return ListPage{}, err
	}
	return page, nil
}

// checkList checks the bucket and the first and last partition, and that no partition is being dropped. Its cost does not grow with
// the number of requested partitions.
func (s *reader) checkList(r ListRequest) error {
	g, first, last := s.groups(), r.Partitions[0], r.Partitions[len(r.Partitions)-1]
	if err := cmp.Or(g.checkRange(first, r.Bucket), g.check(last)); err != nil {
		return err
	}
	if g.slice(last)-g.slice(first) < len(r.Partitions)-1 {
		return fmt.Errorf("%w: partitions are not ascending", ErrKey)
	}
	for _, p := range s.drops.list() {
		if slice := g.slice(p); g.of(slice, r.Bucket) == p && r.asksFor(g, slice) {
			return dropping(p)
		}
	}
	return nil
}

// asksFor reports whether one of the request's partitions is in a slice.
func (r *ListRequest) asksFor(g *groups, slice int) bool {
	if slice < len(r.Partitions) && g.slice(r.Partitions[slice]) == slice { // a node that has all partitions needs no search
		return true
	}
	_, found := slices.BinarySearchFunc(r.Partitions, slice, func(p, slice int) int { return g.slice(p) - slice })
	return found
}

// first returns the lowest key that Prefix and After allow.
func (r *ListRequest) first() string {
	if r.After == "" {
		return r.Prefix
	}
	return max(r.Prefix, r.After+"\x00")
}

// listEntry returns the entry of a key, from the index's key and value of its record.
func (s *reader) listEntry(key string, object, value []byte) ListEntry {
	h, _, err := record.Decode(object, value)
	if err != nil {
		s.metrics.corrupt.Add(1)
		return ListEntry{Key: key, Corrupt: true}
	}
	return entryOfHeader(key, h)
}

func entryOfHeader(key string, h record.Header) ListEntry {
	return ListEntry{Key: key, Digest: h.Digest, Life: h.Life, Winner: h.Winner, Size: h.Size, Incomplete: h.Incomplete}
}

// bytes is what the entry counts for in ListRequest.MaxBytes.
func (e *ListEntry) bytes() int { return len(e.Key) + len(e.Digest) + 32 }

// lister merges the partitions of a listing with a single iterator: it reads a run of keys from each partition in
// turn, and another one from those that run out.
type lister struct {
	ctx   context.Context
	s     *reader
	r     ListRequest
	it    *index.Iterator
	share int // of a partition in the page, with some to spare
	runs  runHeap
	reads int
	turns turns
	seek  []byte
	// onward says that the iterator has not passed what is sought: where it stands behind it already, there is no
	// need to seek, which makes empty partitions nearly free.
	onward bool
}

// run is what was read from one partition and not given out yet.
type run struct {
	partition int
	entries   []ListEntry
	ended     bool // the partition has no more
	last      string
}

func newLister(ctx context.Context, s *reader, txn index.Txn, r ListRequest) *lister {
	// Keys fall into partitions by chance, so few partitions have more than two standard deviations above the mean.
	mean := float64(r.Limit) / float64(len(r.Partitions))
	share := int(min(2*mean, mean+2*math.Sqrt(mean))) + 1
	return &lister{ctx: ctx, s: s, r: r, it: txn.Iterate([]byte{spaceObject}, nil), share: share}
}

func (l *lister) page() (ListPage, error) {
	if err := l.begin(); err != nil {
		return ListPage{}, err
	}
	page, room := ListPage{Entries: slices.Grow([]ListEntry(nil), min(l.r.Limit, l.reads))}, l.r.MaxBytes
	for len(l.runs) > 0 {
		if len(page.Entries) == l.r.Limit || len(page.Entries) > 0 && room <= 0 {
			page.More = true
			break
		}
		first := l.runs[0]
		e := first.entries[0]
		first.entries = first.entries[1:]
		page.Entries = append(page.Entries, e)
		room -= e.bytes()
		if len(first.entries) == 0 && !first.ended {
			if err := l.read(first, first.last+"\x00", l.share+refill); err != nil {
				return ListPage{}, err
			}
		}
		if len(first.entries) == 0 {
			heap.Pop(&l.runs)
		} else {
			heap.Fix(&l.runs, 0)
		}
	}
	return page, nil
}

// begin reads the first run of every partition.
func (l *lister) begin() error {
	from, g := l.r.first(), l.s.groups()
	for i, p := range l.r.Partitions {
		first := &run{partition: g.slice(p)}
		l.onward = i > 0
		if err := l.read(first, from, l.share); err != nil {
			return err
		}
		if len(first.entries) > 0 {
			l.runs = append(l.runs, first)
		}
	}
	l.onward = false
	heap.Init(&l.runs)
	return nil
}

// refill is how many keys more than its share a partition is asked for when it ran out: it has more than others.
const refill = 8

// read fills the run with the partition's next n keys, from the given one on.
func (l *lister) read(into *run, from string, n int) error {
	if err := l.ctx.Err(); err != nil {
		return err
	}
	l.turns.next()
	l.seek = record.AppendRange(l.seek[:0], into.partition, l.r.Bucket)
	base := len(l.seek)
	l.seek = append(l.seek, from...)
	if !l.onward || l.it.Valid() && bytes.Compare(l.it.Key(), l.seek) < 0 {
		l.it.Seek(l.seek)
	}
	into.entries = into.entries[:0]
	for ; l.it.Valid(); l.it.Next() {
		if l.reads++; l.reads%256 == 0 {
			if l.ctx.Err() != nil {
				return l.ctx.Err()
			}
			l.turns.next()
		}
		key := l.it.Key()
		if len(key) < base || !bytes.Equal(key[:base], l.seek[:base]) || !bytes.HasPrefix(key[base:], []byte(l.r.Prefix)) ||
			l.r.Before != "" && string(key[base:]) >= l.r.Before {
			into.ended = true
			return nil
		}
		if len(into.entries) == n {
			return nil
		}
		e, err := l.entry(base)
		if err != nil {
			return err
		}
		if into.last = e.Key; into.entries == nil {
			into.entries = make([]ListEntry, 0, min(n, longRange))
		}
		into.entries = append(into.entries, e)
	}
	into.ended = true
	return nil
}

// entry tells what there is of the key that the iterator stands at, behind the first base bytes.
func (l *lister) entry(base int) (ListEntry, error) {
	stored, err := l.it.Entry()
	if err != nil {
		return ListEntry{}, readError(err)
	}
	key := l.it.Key()
	return l.s.listEntry(string(key[base:]), key, stored.Value), nil
}

// runHeap orders runs by their first key.
type runHeap []*run

func (h runHeap) Len() int           { return len(h) }
func (h runHeap) Less(i, j int) bool { return h[i].entries[0].Key < h[j].entries[0].Key }
func (h runHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *runHeap) Push(x any)        { *h = append(*h, x.(*run)) }

func (h *runHeap) Pop() any {
	old := *h
	last := old[len(old)-1]
	*h = old[:len(old)-1]
	return last
}
