package index

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
	_ "unsafe" // for go:linkname
)

// When badger cannot write a table of a merge, it drops the error: it lists the other new tables in the manifest, and deletes the tables that it
// merged. So a changeCheck counts the tables that badger logs, compares them with the manifest, and fails the merge where one is missing.
// DESIGN.md says why it does so from within badger's sync of the manifest.

var (
	errTableMissing = errors.New("a merge could not write one of its tables")
	errWrongListing = errors.New("the manifest was written anew after a change of the tables had failed")
)

// syncManifest is what badger calls when it has written a change to a manifest, before it acts on the change, and for one change at a time.
//
//go:linkname syncManifest github.com/dgraph-io/badger/v4.syncFunc
var syncManifest func(*os.File) error

// changeChecks has the *changeCheck of each open index, by the path of its manifest.
var changeChecks sync.Map

func init() {
	syncManifest = func(f *os.File) error {
		if found, ok := changeChecks.Load(f.Name()); ok {
			c := found.(*changeCheck)
			return c.changed(f, c.syncFile)
		}
		return f.Sync()
	}
}

// changeCheck checks the changes of one index's tables. It lets one merge run at a time: the manifest does not tell whose change an entry is. After a
// failure it lets none begin, since badger would go on from a wrong picture of the manifest.
type changeCheck struct {
	syncFile func(*os.File) error
	verify   func(tables []uint64) error // asked before a merge replaces them
	listed   func()                      // told of each change that stays

	mu        sync.Mutex
	ended     *sync.Cond
	manifest  *manifest   // nil: the index is in memory
	running   atomic.Bool // may be read without mu, which is held during a sync
	compactor int         // of the merge that runs
	tables    int         // that it has logged
	failed    bool        // a change has: the manifest in badger's memory may be wrong
	closing   bool        // badger waits for its compactors
}

// checkChanges begins to check the changes in a directory; with an empty path, in memory.
func checkChanges(dir string) (c *changeCheck, err error) {
	c = &changeCheck{verify: func([]uint64) error { return nil }, listed: func() {}}
	c.ended = sync.NewCond(&c.mu)
	if dir == "" {
		return c, nil
	}
	if c.manifest, err = loadManifest(filepath.Join(dir, Manifest)); err != nil {
		return nil, err
	}
	if _, open := changeChecks.LoadOrStore(c.manifest.path, c); open {
		return nil, fmt.Errorf("%s is open already", dir)
	}
	return c, nil
}

func (c *changeCheck) close() {
	if c.manifest != nil {
		changeChecks.CompareAndDelete(c.manifest.path, c)
	}
}

// letGo has merges begin also after a failure, so that badger can be closed.
func (c *changeCheck) letGo() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closing = true
	c.ended.Broadcast()
}

// merged notes that a compactor has merged the keys of a table, and is about to write it. It waits until that merge may run.
func (c *changeCheck) merged(compactor int, keys uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.running.Load() && c.compactor != compactor || !c.running.Load() && c.failed && !c.closing {
		c.ended.Wait()
	}
	if !c.running.Load() {
		c.running.Store(true)
		c.compactor, c.tables = compactor, 0
		c.ended.Broadcast() // a merge has several goroutines
	}
	if keys > 0 {
		c.tables++
	}
}

// runs reports whether a compactor's merge has begun. badger also gives up one that it has chosen badly.
func (c *changeCheck) runs(compactor int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running.Load() && c.compactor == compactor
}

// end notes that a compactor's merge is done, or has failed.
func (c *changeCheck) end(compactor int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running.Load() && c.compactor == compactor {
		c.running.Store(false)
		c.ended.Broadcast()
	}
}

// fail notes that a change has failed.
func (c *changeCheck) fail() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failed = true
}

// restore mends a manifest that a failed merge wrote anew, if changed has not. badger's file is closed in that case, so no change follows. restore tries
// until it succeeds, or the index is closed.
func (c *changeCheck) restore() {
	for c.manifest != nil {
		c.mu.Lock()
		over := c.manifest.restore() == nil || c.closing
		c.mu.Unlock()
		if over {
			return
		}
		time.Sleep(time.Second)
	}
}

// changed checks and syncs the change that badger has just written to its manifest. If that fails, it takes the change back, or closes the file: a
// later change would hide this one from a start.
func (c *changeCheck) changed(f *os.File, syncFile func(*os.File) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, err := c.manifest.written(f)
	switch {
	case err != nil:
	case c.failed && c.manifest.anew(f):
		err = errWrongListing
	case len(e.gone) > 0 && len(e.made) < c.tables:
		err = errTableMissing
	case len(e.gone) > 0:
		err = c.verify(e.gone)
	}
	if err == nil {
		err = syncFile(f)
	}
	if err == nil {
		c.manifest.accept(f, e)
		c.listed()
		return nil
	}
	c.failed = true
	if stays := c.manifest.takeBack(f); stays != nil {
		return errors.Join(err, stays, f.Close())
	}
	return errors.Join(err, syncFile(f))
}
