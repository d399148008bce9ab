package index

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
)

// When badger cannot sync its manifest after a change, it deletes the tables that the change made, and tries again with new ones. But the
// manifest has the change from then on: it lists tables that are gone, and not those that were to be merged. No later start could open
// the directory. So takeBack takes the change out of the file. The manifest that badger has in memory
// stays wrong: the index is to be opened anew before long.

// heard gets the arguments of what badger logs of a failure, on the goroutine that failed. When the manifest could not be written, badger has
// deleted the tables by then.
func (x *Index) heard(args []any) {
	for _, arg := range args {
		err, _ := arg.(error)
		if failed, ok := errors.AsType[*fs.PathError](err); ok && filepath.Base(failed.Path) == Manifest && x.opened.Load() {
			x.failed(errors.Join(err, x.takeBack()))
			return
		}
	}
}

// takeBack takes the changes out of the manifest whose tables badger has deleted since it could not sync them.
func (x *Index) takeBack() error {
	c := x.merges
	c.mu.Lock() // so badger acts on no further change, and deletes no table that the manifest lists
	defer c.mu.Unlock()
	c.failed = true
	f, err := os.OpenFile(c.manifest, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	entries, err := readEntries(f)
	if err != nil {
		return err
	}
	listed := listingOf(entries)
	for _, t := range x.db.Tables() {
		delete(listed, t.ID) // if its file is gone, that is another damage
	}
	exists := func(t *pb.ManifestChange) bool {
		info, err := os.Stat(table.NewFilename(t.Id, filepath.Dir(c.manifest)))
		// badger empties a file before it removes it.
		return listed[t.Id] == nil || !errors.Is(err, fs.ErrNotExist) && (err != nil || info.Size() > 0)
	}
	for i, e := range entries {
		if i == 0 || len(e.made) == 0 || slices.ContainsFunc(e.made, exists) {
			continue
		}
		if err := e.erase(f); err != nil {
			return err
		}
		entries[i] = entry{}
	}
	if len(entries) > 1 { // else it may be written anew, and unchecked
		c.listed = listingOf(entries)
	}
	return f.Sync()
}
