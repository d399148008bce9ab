package index

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	_ "unsafe" // for go:linkname

	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
)

// When badger cannot write a table of a merge, it drops the error: it lists the other new tables in the manifest, and deletes the tables that it
// merged. So a mergeCheck counts the tables that badger logs, compares them with the manifest, and fails the merge where one is missing.
// DESIGN.md says why it does so from within badger's sync of the manifest.

var (
	errTableMissing = errors.New("a merge could not write one of its tables")
	errWrongListing = errors.New("the manifest was written anew after a change of the tables had failed")
)

// syncManifest is what badger calls when it has written a change to a manifest, before it acts on the change, and for one change at a time.
//
//go:linkname syncManifest github.com/dgraph-io/badger/v4.syncFunc
var syncManifest func(*os.File) error

// mergeChecks has the *mergeCheck of each open index, by the path of its manifest.
var mergeChecks sync.Map

func init() {
	syncFile := syncManifest
	syncManifest = func(f *os.File) error {
		if c, ok := mergeChecks.Load(f.Name()); ok {
			if err := c.(*mergeCheck).changed(f); err != nil {
				return errors.Join(&fs.PathError{Op: "change", Path: f.Name(), Err: err}, syncFile(f))
			}
		}
		return syncFile(f)
	}
}

// mergeCheck checks the merges of one index. It lets one run at a time: the manifest does not tell whose change an entry is.
type mergeCheck struct {
	manifest string

	mu        sync.Mutex // also for who changes the manifest beside badger
	ended     *sync.Cond
	running   bool
	compactor int     // of the merge that runs
	tables    int     // that it has logged
	listed    listing // after the last change
	failed    bool    // a change has: the manifest in badger's memory is wrong
}

// checkMerges begins to check the merges in a directory.
func checkMerges(dir string) (*mergeCheck, error) {
	c := &mergeCheck{manifest: filepath.Join(dir, Manifest)}
	c.ended = sync.NewCond(&c.mu)
	if dir == "" { // in memory
		return c, nil
	}
	if _, open := mergeChecks.LoadOrStore(c.manifest, c); open {
		return nil, fmt.Errorf("%s is open already", dir)
	}
	return c, nil
}

func (c *mergeCheck) close() { mergeChecks.CompareAndDelete(c.manifest, c) }

// merged notes that a compactor has merged the keys of a table, and is about to write it. It waits for the end of another compactor's merge.
func (c *mergeCheck) merged(compactor int, keys uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.running && c.compactor != compactor {
		c.ended.Wait()
	}
	if !c.running {
		c.running, c.compactor, c.tables = true, compactor, 0
		c.ended.Broadcast() // a merge has several goroutines
	}
	if keys > 0 {
		c.tables++
	}
}

// end notes that a compactor's merge is done, or has failed.
func (c *mergeCheck) end(compactor int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running && c.compactor == compactor {
		c.running = false
		c.ended.Broadcast()
	}
}

// changed checks the change that badger has just written to its manifest. If it is wrong, it takes it out again, and says why.
func (c *mergeCheck) changed(f *os.File) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	entries, err := readEntries(f)
	if err != nil {
		return err
	}
	if len(entries) == 0 {
		return errCutShort
	}
	last, anew, now := entries[len(entries)-1], len(entries) == 1, listingOf(entries)
	if anew { // after thousands of changes, badger writes all tables in their place
		last = c.listed.changeTo(now)
	}
	switch {
	case anew && c.failed:
		err = errWrongListing
	case len(last.gone) > 0 && len(last.made) < c.tables:
		err = errTableMissing
	default:
		c.listed = now
		return nil
	}
	c.failed = true
	if anew {
		return errors.Join(err, now.changeTo(c.listed).appendTo(f))
	}
	return errors.Join(err, last.erase(f))
}

// eraseUncheckedMerge takes the last merge out of a manifest if all tables that it merged are still there. The process may have ended before it
// had checked that merge. If it was whole, badger only does the work again.
func eraseUncheckedMerge(dir string) error {
	f, err := os.OpenFile(filepath.Join(dir, Manifest), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	entries, err := readEntries(f)
	if err != nil {
		return err
	}
	for i, e := range slices.Backward(entries) {
		if len(e.gone) == 0 {
			continue
		}
		// A merge makes tables with higher numbers. An entry that lists older ones again takes a merge back.
		if slices.ContainsFunc(e.made, func(c *pb.ManifestChange) bool { return c.Id < slices.Max(e.gone) }) {
			return nil
		}
		before, now := listingOf(entries[:i]), listingOf(entries)
		for _, id := range e.gone {
			if before[id] == nil || now[id] != nil {
				return nil
			}
			err := checkTable(table.NewFilename(id, dir), options.CompressionType(before[id].Compression))
			if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errCutShort) { // badger empties a file before it removes it
				return nil
			} else if err != nil {
				return err
			}
		}
		return errors.Join(e.erase(f), f.Sync())
	}
	return nil
}
