package index

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// verifier verifies each block of the tables that the index was opened with, once. A read has its blocks verified before it returns
// anything, and a merge before it counts. A goroutine verifies the rest. After the first damage, all reads and merges fail.
type verifier struct {
	runs   [][]*unverified // each in the order of its keys, without overlaps
	byID   map[uint64]*unverified
	left   atomic.Int64 // tables
	found  func(table uint64, err error)
	first  sync.Once
	damage atomic.Pointer[error]
}

// unverified is a table that the index was opened with.
type unverified struct {
	id                uint64
	smallest, biggest []byte // without their versions

	mu    sync.RWMutex  // held shared while table is used
	table *table.Table  // nil: all blocks are good, and a merge may delete it
	good  []atomic.Bool // by block
}

// errStopped: the index is being closed.
var errStopped = errors.New("stopped")

// newVerifier must return before a merge counts. found is told of the first damage.
func newVerifier(l levels, found func(table uint64, err error)) *verifier {
	v := &verifier{byID: make(map[uint64]*unverified), found: found}
	for i, level := range l.all {
		level.use(func(tables []*table.Table) {
			begun := false
			for _, t := range tables {
				if t.IsInmemory || t.CompressionType() != options.None { // Check has read a compressed table in full
					continue
				}
				if i == 0 || !begun {
					v.runs, begun = append(v.runs, nil), true
				}
				u := &unverified{id: t.ID(), smallest: y.ParseKey(t.Smallest()), biggest: y.ParseKey(t.Biggest()), table: t}
				u.good = make([]atomic.Bool, blocksOf(t).count())
				v.runs[len(v.runs)-1], v.byID[u.id] = append(v.runs[len(v.runs)-1], u), u
			}
		})
	}
	v.left.Store(int64(len(v.byID)))
	return v
}

// done reports whether all tables are good.
func (v *verifier) done() bool { return v.left.Load() == 0 }

// failure returns the first damage, or nil.
func (v *verifier) failure() error {
	if err := v.damage.Load(); err != nil {
		return *err
	}
	return nil
}

// run verifies all tables, the upper levels first: the next merges read those.
func (v *verifier) run(stop <-chan struct{}) {
	for _, run := range v.runs {
		for _, u := range run {
			if v.whole(u, stop) != nil {
				return
			}
		}
	}
}

// tables verifies the tables with these numbers.
func (v *verifier) tables(ids []uint64) error {
	for _, id := range ids {
		if u := v.byID[id]; u != nil {
			if err := v.whole(u, nil); err != nil {
				return err
			}
		}
	}
	return v.failure()
}

func (v *verifier) whole(u *unverified, stop <-chan struct{}) error {
	err := u.use(func(t *table.Table) error {
		b := blocksOf(t)
		for i := range u.good {
			select {
			case <-stop:
				return errStopped
			default:
			}
			if err := v.block(u, b, i); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.table != nil {
		u.table, u.good = nil, nil
		v.left.Add(-1)
	}
	return nil
}

// use calls fn with the table, unless that is known to be good.
func (u *unverified) use(fn func(*table.Table) error) error {
	u.mu.RLock()
	defer u.mu.RUnlock()
	if u.table == nil {
		return nil
	}
	return fn(u.table)
}

func (v *verifier) block(u *unverified, b blocks, i int) error {
	if u.good[i].Load() {
		return nil
	}
	if err := b.verify(i); err != nil {
		v.first.Do(func() {
			v.found(u.id, err) // first, so that whoever gets the error finds the caller warned
			v.damage.Store(&err)
		})
		return err
	}
	u.good[i].Store(true)
	return nil
}

// key verifies the blocks that a lookup reads.
func (v *verifier) key(key []byte) error {
	if v.done() {
		return nil
	}
	hash := y.Hash(key)
	return v.keys(key, key, func(t *table.Table) bool { return !t.DoesNotHave(hash) })
}

// between verifies the blocks that an iterator reads between two keys. A nil high is above all keys.
func (v *verifier) between(low, high []byte) error {
	return v.keys(low, high, func(*table.Table) bool { return true })
}

// keys verifies the blocks that may have a key from low to high, and their neighbours, into which badger looks ahead.
func (v *verifier) keys(low, high []byte, reads func(*table.Table) bool) error {
	for _, run := range v.runs {
		at := sort.Search(len(run), func(i int) bool { return bytes.Compare(run[i].biggest, low) >= 0 })
		for _, u := range run[at:] {
			if high != nil && bytes.Compare(u.smallest, high) > 0 {
				break
			}
			err := u.use(func(t *table.Table) (err error) {
				if !reads(t) {
					return nil
				}
				b := blocksOf(t)
				first, last := b.between(low, high)
				for i := max(0, first-1); i <= min(last+1, b.count()-1) && err == nil; i++ {
					err = v.block(u, b, i)
				}
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	return v.failure()
}

// damageNote is a file with the name of a table that was found damaged. So the next Check reads that table in full, and the node does not
// begin to serve again and again. Earlier releases ignore the file.
const damageNote = "DAMAGED"

// noteDamage may fail on a bad disk. The next run then finds the damage again.
func noteDamage(dir string, id uint64) {
	_ = os.WriteFile(filepath.Join(dir, damageNote), []byte(table.IDToFilename(id)), 0o600)
}

// notedDamage returns the number of the table that the note names.
func notedDamage(dir string) (id uint64, noted bool) {
	name, err := os.ReadFile(filepath.Join(dir, damageNote))
	if err != nil {
		return 0, false
	}
	return table.ParseFileID(string(name))
}
