package index

import (
	"bytes"
	"errors"
	"fmt"
	"os"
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

// bringDownStrays has badger bring level 0 down until each table there spans the shared key. It is for a directory that is not open.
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
			if err := o.Room(min(size.all, size.level0+2*uint64(s.BaseLevel))); err != nil {
				return err
			}
		}
		if err := bringDown(dir, s, o); err != nil {
			return fmt.Errorf("merge the tables of level 0: %w", err)
		}
	}
}

// level0 returns how many tables level 0 has, whether one of them does not span a key, and the bytes of the tables.
func level0(dir string, key []byte) (tables int, stray bool, size struct{ level0, all uint64 }, err error) {
	m, err := loadManifest(filepath.Join(dir, Manifest))
	if err != nil {
		return 0, false, size, err
	}
	for id, listed := range m.listed {
		path := table.NewFilename(id, dir)
		info, err := os.Stat(path)
		if err != nil {
			return 0, false, size, err
		}
		if size.all += uint64(info.Size()); listed.Level > 0 {
			continue
		}
		t, err := readTable(path, options.CompressionType(listed.Compression))
		if err != nil {
			return 0, false, size, err
		}
		tables, stray = tables+1, stray || !spans(t.Smallest(), t.Biggest(), key)
		size.level0 += uint64(info.Size())
	}
	return tables, stray, size, nil
}

// bringDown has badger merge the oldest tables of level 0 into the next level, as far as they overlap. It does so when it is closed, with no other
// merge beside it. Where its caller manages versions, it drops no deletion unless told to.
func bringDown(dir string, s Settings, o Options) error {
	s.Compactors = 0
	var failure error
	x, err := openBy(dir, s, Options{Logger: o.Logger, Failed: func(err error) { failure = err }}, func(opt badger.Options) (*badger.DB, error) {
		return badger.OpenManaged(opt.WithCompactL0OnClose(true))
	})
	if err != nil {
		return err
	}
	closed := x.close()
	return errors.Join(failure, closed)
}
