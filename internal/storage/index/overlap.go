package index

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// badger may drop a deletion and keep its value unless all tables of level 0 overlap each other, and a table below (DESIGN.md). They overlap in
// Options.Shared.

// spans reports whether a key lies between the smallest and the biggest key of a table, which end in their versions. nil lies in each.
func spans(smallest, biggest, key []byte) bool {
	return key == nil || bytes.Compare(y.ParseKey(smallest), key) <= 0 && bytes.Compare(key, y.ParseKey(biggest)) <= 0
}

// keepDeletions holds the snapshot of the start until a table below level 0 spans the shared key. badger drops no deletion that is later than a snapshot.
func (x *Index) keepDeletions() {
	if !x.keeping.Load() {
		return
	}
	below := func(t badger.TableInfo) bool { return t.Level > 0 && spans(t.Left, t.Right, x.shared) }
	if slices.ContainsFunc(x.db.Tables(), below) && x.keeping.Swap(false) {
		x.first.Discard()
	}
}

// bringDownStrays has badger bring level 0 down until it has no stray. It is for a directory that is not open.
func bringDownStrays(dir string, s Settings, o Options) error {
	for before := -1; ; {
		tables, stray, size, err := level0(dir, o.Shared)
		if err != nil || !stray {
			return err
		}
		if tables == before {
			return errors.New("badger does not merge the tables of level 0")
		}
		before = tables
		if o.Room != nil {
			if err := o.Room(size); err != nil {
				return err
			}
		}
		if err := bringDown(dir, s, o); err != nil {
			return err
		}
	}
}

// level0 returns how many tables level 0 has, whether one of them is a stray, and the bytes there and in the next level. A stray does not span the key, or
// has an entry that is older than a table of the next level, which may have its deletion.
func level0(dir string, key []byte) (tables int, stray bool, size uint64, err error) {
	m, err := loadManifest(filepath.Join(dir, Manifest))
	if err != nil {
		return 0, false, 0, err
	}
	next := uint32(math.MaxUint32)
	for _, listed := range m.listed {
		if listed.Level > 0 {
			next = min(next, listed.Level)
		}
	}
	oldest, newestBelow := uint64(math.MaxUint64), uint64(0)
	for id, listed := range m.listed {
		if listed.Level > next {
			continue
		}
		path := table.NewFilename(id, dir)
		if listed.Level > 0 {
			err := withBlocks(path, func(b blocks) error {
				size, newestBelow = size+uint64(b.index.OnDiskSize()), max(newestBelow, b.index.MaxVersion())
				return nil
			})
			if err != nil {
				return 0, false, 0, err
			}
			continue
		}
		t, err := readTable(path, options.CompressionType(listed.Compression))
		if err != nil {
			return 0, false, 0, err
		}
		size += uint64(t.Size())
		tables, stray = tables+1, stray || !spans(t.Smallest(), t.Biggest(), key)
		oldest = min(oldest, oldestVersion(t))
	}
	return tables, stray || oldest < newestBelow, size, nil
}

// oldestVersion is the lowest version in a table. A merge within level 0 puts old entries beside new ones.
func oldestVersion(t *table.Table) uint64 {
	it := t.NewIterator(table.NOCACHE)
	defer it.Close()
	oldest := t.MaxVersion()
	for it.Rewind(); it.Valid(); it.Next() {
		oldest = min(oldest, y.ParseTs(it.Key()))
	}
	return oldest
}

// bringDown has badger merge the oldest tables of level 0 into the next level, as far as they overlap. It does so when it is closed, with no other
// merge beside it. Where its caller manages versions, it drops no deletion unless told to.
func bringDown(dir string, s Settings, o Options) error {
	s.Compactors = 0
	s.BaseLevel = math.MaxInt64 // or badger may begin a level above the next one, and put a value there above its deletion
	var failure, damage error
	o = Options{Logger: o.Logger, Failed: func(err error) { failure = err }, Damaged: func(err error) { damage = err }}
	x, err := openBy(dir, s, o, func(opt badger.Options) (*badger.DB, error) {
		return badger.OpenManaged(opt.WithCompactL0OnClose(true))
	})
	if err == nil {
		closed := x.close()
		err = errors.Join(failure, closed)
	}
	if damage != nil || err == nil {
		return damage
	}
	return fmt.Errorf("%w: %w", ErrMerge, err)
}
