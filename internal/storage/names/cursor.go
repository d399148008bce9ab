package names

import (
	"bytes"

	"github.com/dunlindb/dunlin/internal/storage/index"
)

// Range selects keys of a bucket.
type Range struct {
	Bucket  string
	Prefix  string // only keys that begin with it
	From    string // only keys that are not below it; at least Prefix
	Before  string // only keys below it; empty: up to the last
	Reverse bool
}

// Cursor goes through the names of a range. Like the index's iterator, it panics at a damaged table. It is for one goroutine.
type Cursor struct {
	it        *index.Iterator
	from, end []byte // end is not in the range
	base      int    // bytes of a name's index key before the record's key
	buf       []byte
}

// NewCursor returns a cursor at the first name of a range. Close it before the transaction ends.
func NewCursor(txn index.Txn, r Range) *Cursor {
	prefix := Key(r.Bucket, r.Prefix)
	c := &Cursor{from: Key(r.Bucket, r.From), end: successor(prefix), base: 2 + len(r.Bucket)}
	if before := Key(r.Bucket, r.Before); r.Before != "" && bytes.Compare(before, c.end) < 0 {
		c.end = before
	}
	if r.Reverse {
		c.it = txn.IterateBack(prefix[:1+len(r.Bucket)], c.end)
	} else {
		c.it = txn.Iterate(prefix, c.from)
	}
	return c
}

// successor returns the lowest key above all that begin with a prefix. The prefix has a byte other than 0xff.
func successor(prefix []byte) []byte {
	n := len(prefix)
	for prefix[n-1] == 0xff {
		n--
	}
	b := bytes.Clone(prefix[:n])
	b[n-1]++
	return b
}

// Valid reports whether the cursor stands at a name of its range.
func (c *Cursor) Valid() bool {
	return c.it.Valid() && bytes.Compare(c.it.Key(), c.from) >= 0 && bytes.Compare(c.it.Key(), c.end) < 0
}

// Name returns the key and the slice of the record that the cursor stands at. The key is good until the cursor moves. An error wraps
// record.ErrCorrupt, or is that of the index.
func (c *Cursor) Name() (key []byte, slice int, err error) {
	stored, err := c.it.Entry()
	if err != nil {
		return nil, 0, err
	}
	key = c.it.Key()
	if slice, err = sliceOf(key, stored.Value, &c.buf); err != nil {
		return nil, 0, err
	}
	return key[c.base:], slice, nil
}

// Next moves to the next name, in the direction of the range.
func (c *Cursor) Next() { c.it.Next() }

// Close ends the cursor.
func (c *Cursor) Close() { c.it.Close() }
