package index

import (
	"errors"

	"github.com/dgraph-io/badger/v4"
)

var (
	// ErrTooBig: the changes do not fit one transaction.
	ErrTooBig = badger.ErrTxnTooBig
	// ErrBusy: the index could not write its last table.
	ErrBusy = errors.New("the last table is not written")
	// ErrMerge: Open could not merge tables. The directory is as good as before.
	ErrMerge = errors.New("the index could not merge its files")
)

// Txn is a snapshot of the index. It shows all that was committed before it began, and may be read by several goroutines. One from Begin
// takes changes, too, and shows them; it is for one goroutine.
type Txn struct {
	txn *badger.Txn
	of  *Index
}

// Entry is what the index has of a key.
type Entry struct {
	Value   []byte
	Version uint64 // of the commit that set it
}

// Snapshot begins a transaction that only reads. It waits for commits that are under way. Discard it.
func (x *Index) Snapshot() Txn { return Txn{x.db.NewTransaction(false), x} }

// Begin begins a transaction that changes something. Discard it, also after Commit.
func (x *Index) Begin() Txn { return Txn{x.db.NewTransaction(true), x} }

// Version is that of the latest commit that the transaction shows.
func (t Txn) Version() uint64 { return t.txn.ReadTs() }

// Get returns what there is of a key. The value stays as it is.
func (t Txn) Get(key []byte) (e Entry, found bool, err error) {
	if err := t.of.verifier.key(key); err != nil {
		return Entry{}, false, err
	}
	item, err := t.txn.Get(key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return Entry{}, false, nil
	}
	if err != nil {
		return Entry{}, false, err
	}
	e, err = entryOf(item)
	return e, err == nil, err
}

// entryOf returns what an item has. badger gives the value as a copy in memory of the item, where it stays: no value is large enough for
// badger's value log.
func entryOf(item *badger.Item) (e Entry, err error) {
	e.Version = item.Version()
	err = item.Value(func(v []byte) error { e.Value = v; return nil })
	return e, err
}

// Set sets a key. Neither key nor value may be changed before the transaction ends.
func (t Txn) Set(key, value []byte) error { return t.txn.Set(key, value) }

// Delete deletes a key, which may not be changed before the transaction ends.
func (t Txn) Delete(key []byte) error { return t.txn.Delete(key) }

// Commit makes the changes visible to transactions that begin later. After an error they may be visible, too.
func (t Txn) Commit() error {
	t.of.committing.RLock()
	defer t.of.committing.RUnlock()
	err := t.txn.Commit()
	if err == nil {
		err = t.of.logs.detach() // the commit may have begun a memtable
	}
	if err != nil {
		t.of.commitFailed.Store(true)
	}
	return err
}

// CommitFailed reports whether a commit has failed. Then badger may have no memtable, and panic at every read. It waits for commits that are under way.
func (x *Index) CommitFailed() bool {
	x.committing.Lock()
	defer x.committing.Unlock()
	return x.commitFailed.Load()
}

// Discard ends the transaction. It may be called again.
func (t Txn) Discard() { t.txn.Discard() }

// Bulk is a transaction without a limit: its changes come to be in several ones, in their order. It is for one goroutine.
type Bulk struct {
	Txn
	x *Index
}

// Bulk begins one. Discard it, also after Commit.
func (x *Index) Bulk() *Bulk { return &Bulk{x.Begin(), x} }

// Set is Txn.Set.
func (b *Bulk) Set(key, value []byte) error {
	return b.change(func() error { return b.Txn.Set(key, value) })
}

// Delete is Txn.Delete.
func (b *Bulk) Delete(key []byte) error {
	return b.change(func() error { return b.Txn.Delete(key) })
}

func (b *Bulk) change(fn func() error) error {
	err := fn()
	if !errors.Is(err, ErrTooBig) {
		return err
	}
	if err := b.Commit(); err != nil {
		return err
	}
	b.Txn = b.x.Begin()
	return fn()
}
