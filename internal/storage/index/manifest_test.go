package index

import (
	"errors"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"

	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// failsSync is asked before a change is checked, and tells whether the sync of the manifest is to fail. nil: none does.
var failsSync atomic.Pointer[func(*os.File) bool]

func init() { // before badger runs, whose goroutines may outlive a test
	sync := syncManifest
	syncManifest = func(f *os.File) error {
		if fails := failsSync.Load(); fails != nil && (*fails)(f) {
			c, _ := changeChecks.Load(f.Name())
			return c.(*changeCheck).changed(f, func(*os.File) error { return syscall.EIO })
		}
		return sync(f)
	}
}

// The disk fails one sync of the manifest: when a memtable has been written to a table, or when tables have been merged. badger deletes the new
// tables, but its manifest lists them. The directory opens all the same, as it was at that moment and later, and nothing is missing.
func TestManifestThatCannotBeSynced(t *testing.T) {
	for _, merged := range []bool{false, true} {
		dir, image := t.TempDir(), t.TempDir()
		var broken, heard atomic.Bool
		failsSync.Store(new(func(f *os.File) bool {
			return !broken.Load() && (!merged || hasDeletions(f.Name())) && broken.CompareAndSwap(false, true)
		}))
		x, err := Open(dir, Options{Logger: slog.New(slog.DiscardHandler), Tune: small, Failed: func(err error) {
			if !errors.Is(err, syscall.EIO) {
				t.Error(err)
			}
			if !heard.Load() {
				if err := copyTables(dir, image); err != nil {
					t.Error(err)
				}
			}
			heard.Store(true)
		}})
		if err != nil {
			t.Fatal(err)
		}
		n := fillLevel0(t, x, heard.Load)
		atOnce, _ := killed(t, image)
		if err := x.Close(time.Minute); err != nil {
			t.Fatal(err)
		}
		if cut, err := Check(dir); cut || err != nil {
			t.Errorf("merged: %v. Check: cut %v, %v", merged, cut, err)
		}
		later, _ := killed(t, dir)
		if merged != (atOnce > 0) || later != n {
			t.Errorf("merged: %v. The directory had %d transactions at once, and %d later, of %d", merged, atOnce, later, n)
		}
		failsSync.Store(nil)
	}
}

func hasDeletions(manifest string) bool {
	f, err := os.Open(manifest)
	if err != nil {
		return false
	}
	defer f.Close()
	m, _, err := badger.ReplayManifestFile(f, 0, badger.DefaultOptions(""))
	return err == nil && m.Deletions > 0
}

// fillLevel0 commits transactions until done, or until a merge is due, and then waits until done. After a failure, nothing would make room for more.
func fillLevel0(t *testing.T, x *Index, done func() bool) int {
	t.Helper()
	n := fill(t, x, func() bool { return done() || x.tables().Level0Tables >= chosen().Level0 })
	poll.Eventually(t, 20*time.Second, "the failure", done)
	return n
}

// Every other sync of the manifest fails, also those of the merges that run while the index is closed.
func TestManifestWhoseSyncsFailAgainAndAgain(t *testing.T) {
	tier.Heavy(t)
	dir := t.TempDir()
	var syncs atomic.Int32
	failsSync.Store(new(func(f *os.File) bool { return (syncs.Load() > 0 || hasDeletions(f.Name())) && syncs.Add(1)%2 == 1 }))
	defer failsSync.Store(nil)
	x, err := Open(dir, Options{Logger: slog.New(slog.DiscardHandler), Tune: small})
	if err != nil {
		t.Fatal(err)
	}
	n := fillLevel0(t, x, func() bool { return syncs.Load() > 0 })
	for end := n + 500; n < end; n++ { // some more tables
		set(t, x, n)
	}
	if err := x.Close(time.Minute); err != nil {
		t.Fatal(err)
	}
	failsSync.Store(nil)
	if cut, err := Check(dir); cut || err != nil {
		t.Fatal(cut, err)
	}
	if later, _ := killed(t, dir); later != n {
		t.Errorf("%d of %d transactions", later, n)
	}
}

// badger could write an entry only in part, and writes the next one behind it. That one fails, and both are gone when it tries again.
func TestAnEntryThatWasWrittenInPart(t *testing.T) {
	whole := withHeader(make([]byte, 20))
	for n := 1; n < len(whole); n++ {
		c, f := checked(t, change(nil, 1))
		_, err := f.Write(whole[:n])
		for _, fails := range []bool{true, false} {
			if err := errors.Join(err, change(nil, 2, 3, 4, 5).appendTo(f)); err != nil {
				t.Fatal(err)
			}
			if err := c.changed(f, (*os.File).Sync); (err != nil) != fails {
				t.Errorf("%d bytes: %v", n, err)
			}
		}
		if got := listed(t, f); !slices.Equal(got, []uint64{1, 2, 3, 4, 5}) {
			t.Errorf("%d bytes: the manifest lists %v", n, got)
		}
	}
}

// A start takes back a merge that could not be taken back before, unless another change hides it.
func TestNoChangeFollowsOneThatStays(t *testing.T) {
	c, f := checked(t, change(nil, 1))
	c.merged(0, 5)
	if err := change([]uint64{1}).appendTo(f); err != nil {
		t.Fatal(err)
	}
	allowOnly(t, f, os.O_RDONLY)
	if err := c.changed(f, (*os.File).Sync); !errors.Is(err, errTableMissing) {
		t.Error(err)
	}
	if err := change(nil, 2).appendTo(f); !errors.Is(err, os.ErrClosed) {
		t.Errorf("the next change: %v", err)
	}
}

// checked returns the check of a new directory, and its manifest, after some changes.
func checked(t *testing.T, changes ...entry) (*changeCheck, *os.File) {
	t.Helper()
	c, err := checkChanges(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.close)
	f := writeManifest(t, c.manifest.path, entry{})
	for _, e := range changes {
		if err := errors.Join(e.appendTo(f), c.changed(f, (*os.File).Sync)); err != nil {
			t.Fatal(err)
		}
	}
	return c, f
}

func change(gone []uint64, made ...uint64) (e entry) {
	for _, id := range made {
		e.made = append(e.made, &pb.ManifestChange{Id: id, Op: pb.ManifestChange_CREATE})
	}
	e.gone = gone
	return e
}

// writeManifest returns a file with the entries, and its position at their end.
func writeManifest(t *testing.T, path string, entries ...entry) *os.File {
	t.Helper()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	_, err = f.Write(make([]byte, manifestStart))
	for _, e := range entries {
		err = errors.Join(err, e.appendTo(f))
	}
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func listed(t *testing.T, manifest *os.File) []uint64 {
	t.Helper()
	entries, err := readEntries(manifest, manifestStart)
	if err != nil {
		t.Fatal(err)
	}
	return slices.Sorted(maps.Keys(listingOf(entries)))
}
