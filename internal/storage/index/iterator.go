package index

import (
	"bytes"

	"github.com/dgraph-io/badger/v4"
)

// Iterator goes through keys in their order. It panics when it moves over a damaged table: to end there would hide keys.
type Iterator struct {
	it     *badger.Iterator
	of     *Index
	prefix []byte
	back   bool
	left   []byte // the key that it is moving away from, while tables are unverified
	inARow int    // keys since the last seek
}

// Iterate returns an iterator over the keys that begin with a prefix. It stands at the first one that is not below from. Close it before
// the transaction ends.
func (t Txn) Iterate(prefix, from []byte) *Iterator {
	return t.iterate(prefix, false, func(it *Iterator) { it.Seek(from) })
}

// IterateBack returns an iterator over the keys that begin with a prefix, in descending order. It stands at the last one below end, which
// must begin with the prefix, too. Do not call Seek on it. Close it before the transaction ends.
func (t Txn) IterateBack(prefix, end []byte) *Iterator {
	return t.iterate(prefix, true, func(it *Iterator) {
		if it.Seek(end); it.Valid() && bytes.Equal(it.Key(), end) { // badger finds the last key that is not above end
			it.Next()
		}
	})
}

func (t Txn) iterate(prefix []byte, back bool, place func(*Iterator)) *Iterator {
	opt := badger.DefaultIteratorOptions
	opt.PrefetchValues, opt.Reverse, opt.Prefix = false, back, prefix
	it, placed := &Iterator{it: t.txn.NewIterator(opt), of: t.of, prefix: prefix, back: back}, false
	defer func() {
		if !placed { // badger panics when a transaction ends with an open iterator
			it.Close()
		}
	}()
	place(it)
	placed = true
	return it
}

// Seek goes to the first key that is not below from; nil: to the first one.
func (it *Iterator) Seek(from []byte) {
	it.inARow = 0
	if it.of.verifier.done() {
		it.it.Seek(from)
		return
	}
	if len(from) == 0 {
		from = it.prefix
	}
	it.left = append(it.left[:0], from...)
	it.verify(it.left, append(bytes.Clone(from), 0)) // before badger reads these blocks
	it.it.Seek(from)
	it.verifyPassed()
}

// Next goes to the next key.
func (it *Iterator) Next() {
	if it.inARow++; it.readsAhead() {
		it.of.readAhead(it.Key(), 2*min(it.inARow, mostAhead))
	}
	if it.of.verifier.done() {
		it.it.Next()
		return
	}
	it.left = append(it.left[:0], it.Key()...)
	it.it.Next()
	it.verifyPassed()
}

// readsAhead reports whether the keys in a row are a power of two from firstAhead on, or a multiple of mostAhead.
func (it *Iterator) readsAhead() bool {
	n := it.inARow
	return n >= firstAhead && (n&(n-1) == 0 || n%mostAhead == 0) && !it.back
}

// verifyPassed verifies the blocks between the key that the iterator has left and the one that it stands at, or the end of its prefix.
func (it *Iterator) verifyPassed() {
	switch {
	case it.back && it.Valid():
		it.verify(it.Key(), it.left)
	case it.back:
		it.verify(it.prefix, it.left)
	case it.Valid():
		it.verify(it.left, it.Key())
	default:
		it.verify(it.left, above(it.prefix))
	}
}

// tableDamage is what an iterator panics with.
type tableDamage struct{ error }

func (it *Iterator) verify(low, high []byte) {
	if err := it.of.verifier.between(low, high); err != nil {
		panic(tableDamage{err})
	}
}

// above returns the lowest key above all that begin with a prefix, or nil if there is none.
func above(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] < 0xff {
			return append(bytes.Clone(prefix[:i]), prefix[i]+1)
		}
	}
	return nil
}

// Valid reports whether the iterator stands at a key.
func (it *Iterator) Valid() bool { return it.it.Valid() }

// Key returns the key that the iterator stands at, until it moves.
func (it *Iterator) Key() []byte { return it.it.Item().Key() }

// Entry returns what there is of that key. The value is good until the iterator moves.
func (it *Iterator) Entry() (Entry, error) { return entryOf(it.it.Item()) }

// Close ends the iterator.
func (it *Iterator) Close() { it.it.Close() }

// Each calls fn for all keys that begin with a prefix. fn may keep neither key nor value.
func (t Txn) Each(prefix []byte, fn func(key, value []byte) error) (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case tableDamage:
			err = r.error
		default:
			panic(r)
		}
	}()
	it := t.Iterate(prefix, nil)
	defer it.Close()
	for ; it.Valid(); it.Next() {
		e, err := it.Entry()
		if err != nil {
			return err
		}
		if err := fn(it.Key(), e.Value); err != nil {
			return err
		}
	}
	return nil
}
