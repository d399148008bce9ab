package storage

import (
	"bytes"
	"context"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
)

// maxScan bounds the records that a scan reads from one snapshot.
const maxScan = 1 << 16

// scan walks a partition, in the order of buckets and keys.
type scan struct {
	ctx  context.Context
	s    *reader
	g    *groups
	p    int
	room int // of what is given out, in bytes
	max  int // entries
	read int
	next replica.Cursor
	more bool
	out  []replica.KeyEntry

	budget int              // of records that one run looks at
	leaves *replica.LeafSet // other leaves are passed over; nil: none is
	until  []byte           // the last key of the index to look at; nil: no bound
}

// look judges a record: whether it goes out, and with what size beside its bucket and key. v is as with the index.
type look func(e *replica.KeyEntry, object, v []byte) (take bool, err error)

func (s *reader) newScan(ctx context.Context, p int, after replica.Cursor, limit int) *scan {
	if limit <= 0 {
		limit = 1000
	}
	return &scan{ctx: ctx, s: s, g: s.groups(), p: p, room: 1 << 20, max: min(limit, MaxList), next: after, budget: maxScan}
}

// run fills the page with what the look takes.
func (c *scan) run(txn index.Txn, look look) error {
	var from []byte
	if c.next != (replica.Cursor{}) {
		from = append(record.EncodeKey(replica.Key{Partition: c.g.slice(c.p), Bucket: c.next.Bucket, Key: c.next.Key}), 0)
	}
	it := txn.Iterate(c.g.prefix(spaceObject, c.p), from)
	defer it.Close()
	defer func(before int) { c.s.metrics.scanned.Add(float64(c.read - before)) }(c.read)
	for ; it.Valid(); it.Next() {
		for it.Valid() {
			next := c.g.pass(c.p, it.Key())
			if next == nil {
				break
			}
			it.Seek(next)
		}
		if !it.Valid() || c.until != nil && bytes.Compare(it.Key(), c.until) > 0 {
			break
		}
		if c.read >= c.budget || len(c.out) == c.max || len(c.out) > 0 && c.room <= 0 {
			c.more = true
			return nil
		}
		if c.read++; c.read%64 == 0 && c.ctx.Err() != nil {
			return c.ctx.Err()
		}
		// The last record of the budget is visited in any case, since that moves the cursor.
		if c.leaves != nil && c.read < c.budget && !c.leaves.Has(leafOf(it.Key())) {
			continue
		}
		if err := c.visit(it, look); err != nil {
			return err
		}
	}
	return nil
}

func (c *scan) visit(it *index.Iterator, look look) error {
	object := it.Key()
	k, err := record.DecodeKey(object)
	if err != nil {
		return readError(record.Corrupt("%v", err))
	}
	stored, err := it.Entry()
	if err != nil {
		return readError(err)
	}
	e := replica.KeyEntry{Bucket: k.Bucket, Key: k.Key, Removing: c.s.removing.has(k.Partition, object)}
	take, err := look(&e, object, stored.Value)
	if err != nil {
		return readError(err)
	}
	c.next = replica.Cursor{Bucket: k.Bucket, Key: k.Key}
	if take {
		c.out = append(c.out, e)
		c.room -= len(e.Bucket) + len(e.Key) + 32
	}
	return nil
}

// Keys returns a page of a partition's records, ordered by bucket and key, by their headers: of one leaf, or with
// leaf -1 of all; at most limit (0: 1000, at most MaxList), and 1 MiB of keys. next is where the following page
// begins, more whether there may be something: a page can be empty although more follows. Every page is a snapshot
// of its own. Errors: ErrKey, ErrRead, ErrCorrupt (the index failed on a damaged table), ErrClosed and the context's.
func (s *reader) Keys(ctx context.Context, p, leaf int, after replica.Cursor, limit int) (keys []replica.KeyEntry, next replica.Cursor, more bool, err error) {
	c := s.newScan(ctx, p, after, limit)
	if leaf >= 0 {
		c.leaves = new(replica.LeafSet)
		c.leaves.Add(leaf)
	}
	return c.keys()
}

// Scan is Keys for a range. It looks at no more than budget records, of whatever leaf.
func (s *reader) Scan(ctx context.Context, r replica.Range, budget int) (page []replica.KeyEntry, at replica.Cursor, more bool, err error) {
	c := s.newScan(ctx, r.Partition, r.After, budget)
	c.leaves, c.budget = &r.Leaves, budget
	if r.Until != (replica.Cursor{}) && c.g.check(c.p) == nil {
		c.until = record.EncodeKey(replica.Key{Partition: c.g.slice(c.p), Bucket: r.Until.Bucket, Key: r.Until.Key})
	}
	return c.keys()
}

// keys lists one page.
func (c *scan) keys() (keys []replica.KeyEntry, next replica.Cursor, more bool, err error) {
	s, p, after := c.s, c.p, c.next
	if err := c.g.check(p); err != nil {
		return nil, after, false, err
	}
	if s.drops.has(p) {
		return nil, after, false, dropping(p)
	}
	err = s.view(func(txn index.Txn) error {
		return c.run(txn, func(e *replica.KeyEntry, object, v []byte) (bool, error) {
			if c.leaves != nil && !c.leaves.Has(leafOf(object)) {
				return false, nil
			}
			h, _, err := record.Decode(object, v)
			e.Digest, e.Incomplete, e.Corrupt = h.Digest, h.Incomplete, err != nil
			if e.Removing && err == nil {
				r, marked := s.removing.get(c.g.slice(p), object)
				e.Removing = marked && (r.digest == h.Digest || asksToPrune(r.digest, h))
			}
			return true, nil
		})
	})
	if err != nil {
		return nil, after, false, err
	}
	return c.out, c.next, c.more, nil
}
