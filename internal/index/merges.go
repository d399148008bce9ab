package index

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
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
			if err := c.(*mergeCheck).changed(f, syncFile); err != nil {
				return &fs.PathError{Op: "change", Path: f.Name(), Err: err}
			}
			return nil
		}
		return syncFile(f)
	}
}

// mergeCheck checks the merges of one index. It lets one run at a time: the manifest does not tell whose change an entry is. After a failure it lets
// none begin, since badger would go on from a wrong picture of the manifest.
type mergeCheck struct {
	manifest string

	mu        sync.Mutex // also for who changes the manifest beside badger
	ended     *sync.Cond
	running   bool
	compactor int     // of the merge that runs
	tables    int     // that it has logged
	listed    listing // after the last change that was synced
	failed    bool    // a change has: the manifest in badger's memory may be wrong
	closing   bool    // badger waits for its compactors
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

// letGo has merges begin also after a failure, so that badger can be closed.
func (c *mergeCheck) letGo() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closing = true
	c.ended.Broadcast()
}

// merged notes that a compactor has merged the keys of a table, and is about to write it. It waits until that merge may run.
func (c *mergeCheck) merged(compactor int, keys uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.running && c.compactor != compactor || !c.running && c.failed && !c.closing {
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

// fail notes that a compactor's merge has failed, and reports whether it had begun. badger also gives up one that it has chosen badly.
func (c *mergeCheck) fail(compactor int) (begun bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	begun = c.running && c.compactor == compactor
	c.failed = c.failed || begun
	return begun
}

// restore lists again what was listed before a merge that has failed, if that merge wrote the manifest anew. It
// tries until it succeeds, or the index is closed.
func (c *mergeCheck) restore() {
	for {
		c.mu.Lock()
		over := c.listed == nil || c.listAgain() == nil || c.closing
		c.mu.Unlock()
		if over {
			return
		}
		time.Sleep(time.Second)
	}
}

func (c *mergeCheck) listAgain() error {
	f, err := os.OpenFile(c.manifest, os.O_RDWR|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	entries, err := readEntries(f)
	if err != nil {
		return err
	}
	if back := listingOf(entries).changeTo(c.listed); len(entries) == 1 && len(back.made) > 0 {
		if err := back.appendTo(f); err != nil {
			return err
		}
	}
	return f.Sync()
}

// changed checks and syncs the change that badger has just written to its manifest. If it is wrong, it takes it out again, and says why.
func (c *mergeCheck) changed(f *os.File, syncFile func(*os.File) error) error {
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
		if err = syncFile(f); err == nil {
			c.listed = now
		}
		return err
	}
	c.failed = true
	if anew {
		return errors.Join(err, now.changeTo(c.listed).appendTo(f), syncFile(f))
	}
	return errors.Join(err, last.erase(f), syncFile(f))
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
		// After it failed to delete a table, badger merges tables again that are not listed any more.
		e.gone = slices.DeleteFunc(e.gone, func(id uint64) bool { return before[id] == nil })
		for _, id := range e.gone {
			if now[id] != nil {
				return nil
			}
			info, err := os.Stat(table.NewFilename(id, dir))
			if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 { // badger empties a file before it removes it
				return nil
			} else if err != nil {
				return err
			}
		}
		for _, id := range e.gone {
			if err := checkTable(table.NewFilename(id, dir), options.CompressionType(before[id].Compression)); err != nil {
				return err
			}
		}
		return errors.Join(e.erase(f), f.Sync())
	}
	return nil
}
