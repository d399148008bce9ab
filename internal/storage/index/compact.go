package index

import (
	"cmp"
	"context"
	"os"
	"slices"
	"syscall"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// badger merges tables only when new ones push them down. A full disk takes no new ones, so replaced and deleted entries would stay.

// Compact merges all tables into the last level, which frees the entries that no snapshot shows. Commits go on meanwhile. It returns the
// error of Options.Room if the next merge does not fit. When ctx ends it returns at once, and the running merge is the last one. Until
// that merge has ended, further calls do nothing. No call may overlap Close.
func (x *Index) Compact(ctx context.Context) error {
	mayGoOn := func() error {
		if err := ctx.Err(); err != nil || x.room == nil {
			return err
		}
		size := x.nextMerge()
		return x.room(2*size - min(size, deepCompaction)) // commits may use all room but the Reserve meanwhile
	}
	if err := ctx.Err(); err != nil || !x.compacting.CompareAndSwap(nil, &mayGoOn) {
		return err
	}
	done := make(chan error, 1)
	x.background.Go(func() { // a merge may wait for room until the index closes
		err := x.compact(ctx, mayGoOn)
		x.compacting.Store(nil)
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (x *Index) compact(ctx context.Context, mayGoOn func() error) error {
	first := x.keeping.Load()
	// Flatten leaves an index alone that has only level 0, unless that level is overfull.
	for u := x.tables(); u.Tables == u.Level0 && u.Level0Tables <= x.db.Opts().NumLevelZeroTables; u = x.tables() {
		if err := x.Flush(ctx, mayGoOn); err != nil {
			return err
		}
	}
	if err := x.flatten(); err != nil || !first {
		return err
	}
	x.keepDeletions() // the first merge has dropped nothing, so a second one must follow
	if err := x.Flush(ctx, mayGoOn); err != nil {
		return err
	}
	return x.flatten()
}

func (x *Index) flatten() (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case interruption:
			err = r.error
		default:
			panic(r)
		}
	}()
	return x.db.Flatten(1)
}

// interruption ends Flatten, which takes no context.
type interruption struct{ error }

// beforeForcedMerge runs on the goroutine of flatten, while no merge is under way.
func (x *Index) beforeForcedMerge() {
	if err := (*x.compacting.Load())(); err != nil {
		panic(interruption{err})
	}
}

// nextMerge returns the bytes that Flatten's next merge reads: level 0 and the base level, or else the oldest table of the highest level,
// and the tables that it overlaps in the next one.
func (x *Index) nextMerge() uint64 {
	if u := x.tables(); u.Level0 > 0 || u.Upper == 0 {
		return u.Level0 + u.Base
	}
	tables := x.db.Tables()
	top := slices.MinFunc(tables, func(a, b badger.TableInfo) int {
		return cmp.Or(a.Level-b.Level, cmp.Compare(a.MaxVersion, b.MaxVersion))
	})
	size := uint64(top.OnDiskSize)
	for _, t := range tables {
		if t.Level == top.Level+1 && (spans(top.Left, top.Right, y.ParseKey(t.Left)) || spans(t.Left, t.Right, y.ParseKey(top.Left))) {
			size += uint64(t.OnDiskSize)
		}
	}
	return size
}

// merging returns the bytes of the tables that a running merge has written, or has yet to delete.
func (x *Index) merging() (size uint64) {
	if x.logs == nil || !x.changes.running.Load() {
		return 0
	}
	listed := make(map[uint64]bool)
	x.levels.each(func(t *table.Table) { listed[t.ID()] = true })
	files, _ := os.ReadDir(x.db.Opts().Dir) // counting too little is safe
	for _, f := range files {
		if id, ok := table.ParseFileID(f.Name()); !ok || listed[id] {
			continue
		}
		if info, err := f.Info(); err == nil {
			size += uint64(info.Sys().(*syscall.Stat_t).Blocks) * 512
		}
	}
	return size
}
