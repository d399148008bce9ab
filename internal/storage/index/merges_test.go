package index

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4/table"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// onLine is a logger that calls a function with each line, on the goroutine that logs.
type onLine struct {
	slog.Handler
	call func(string)
}

func (h onLine) Enabled(context.Context, slog.Level) bool      { return true }
func (h onLine) Handle(_ context.Context, r slog.Record) error { h.call(r.Message); return nil }

// The disk fails when badger makes a table of a merge: the only one, or one of many. Nothing is missing: in the running index, after a clean stop,
// and after a kill at the moment when the manifest lists that merge.
func TestAMergeThatCannotWriteATable(t *testing.T) {
	for name, size := range map[string]int64{"the only table": 64 << 20, "one of many": 256 << 10} {
		t.Run(name, func(t *testing.T) {
			dir, image := t.TempDir(), t.TempDir()
			var broken, heard atomic.Bool
			written := make(chan struct{})
			fault := func(line string) {
				if !strings.Contains(line, "LOG Compact. Added") || broken.Swap(true) {
					return
				}
				<-written // no memtable takes the name
				takeNextName(t, dir)
			}
			copied := false
			failsSync.Store(new(func(f *os.File) bool {
				if !copied && hasDeletions(f.Name()) {
					copied = true
					if err := copyTables(dir, image); err != nil {
						t.Error(err)
					}
				}
				return false
			}))
			defer failsSync.Store(nil)
			x, err := Open(dir, Options{
				Logger: slog.New(onLine{slog.DiscardHandler, fault}),
				Tune:   func(s *Settings) { small(s); s.BaseTable = size },
				Failed: func(err error) { heard.CompareAndSwap(false, errors.Is(err, errTableMissing)) },
			})
			if err != nil {
				t.Fatal(err)
			}
			n := 0
			for ; x.tables().Level0Tables < 8; n++ { // until a merge is due
				set(t, x, n)
			}
			poll.Eventually(t, 20*time.Second, "tables", func() bool {
				oldest, newest, err := Memtables(dir)
				return err == nil && oldest == newest
			})
			close(written)
			poll.Eventually(t, 20*time.Second, "the failure", heard.Load)
			if running := transactions(t, x); running != n {
				t.Errorf("the index has %d of %d transactions", running, n)
			}
			if err := x.Close(time.Minute); err != nil {
				t.Fatal(err)
			}
			for _, dir := range []string{dir, image} {
				if cut, err := Check(dir); cut || err != nil {
					t.Fatal(cut, err)
				}
			}
			later, _ := killed(t, dir)
			if atOnce, _ := killed(t, image); atOnce == 0 || later != n {
				t.Errorf("the directory had %d transactions at once, and %d later, of %d", atOnce, later, n)
			}
		})
	}
}

func TestMergesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := checkChanges("")
		c.merged(0, 5)
		for _, keys := range []uint64{5, 0, 5} { // a table without keys is not written
			go c.merged(1, keys)
		}
		c.end(1) // of a merge that failed before its first table
		c.merged(0, 5)
		c.merged(0, 5)
		for compactor, tables := range []int{3, 2} {
			synctest.Wait()
			if !c.running.Load() || c.compactor != compactor || c.tables != tables {
				t.Errorf("running %v, compactor %d with %d tables, want %d with %d", c.running.Load(), c.compactor, c.tables, compactor, tables)
			}
			c.end(compactor)
		}
	})
}

// Each try would count towards the changes after which badger writes its wrong copy of the manifest.
func TestNoMergeBeginsAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := checkChanges("")
		c.merged(0, 5)
		c.fail()
		c.end(0)
		go c.merged(0, 5)
		for _, closing := range []bool{false, true} {
			if synctest.Wait(); c.running.Load() != closing {
				t.Errorf("closing %v, running %v", closing, c.running.Load())
			}
			c.letGo()
		}
	})
}

// A merge writes the manifest anew, and fails before the check. Then the file cannot be opened for a while.
func TestAManifestThatAFailedMergeWroteAnewIsRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := checked(t, change(nil, 1, 2), change(nil, 3))
		away := filepath.Join(t.TempDir(), Manifest)
		f := writeManifest(t, away, change(nil, 3, 4))
		if err := os.Remove(c.manifest.path); err != nil {
			t.Fatal(err)
		}
		c.merged(0, 5)
		var told error
		x := &Index{changes: c, failed: func(err error) { told = err }}
		log := logger{slog.New(slog.DiscardHandler), x}
		log.Warningf(mergeFailed+" with error: %v", 1, errors.New("before its first table"))
		if told != nil {
			t.Errorf("the index has told of %v", told)
		}
		go log.Warningf(mergeFailed+" with error: %v", 0, syscall.EIO)
		synctest.Wait()
		if err := os.Rename(away, c.manifest.path); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := listed(t, f); !slices.Equal(got, []uint64{1, 2, 3}) || told != syscall.EIO {
			t.Errorf("the manifest lists %v; the index has told of %v", got, told)
		}
	})
}

// After thousands of changes, badger writes what it has in memory in place of a merge's entry.
func TestAMergeThatWritesTheManifestAnewIsChecked(t *testing.T) {
	for _, tt := range []struct {
		name   string
		failed bool
		anew   []uint64
		want   error
	}{
		{"whole", false, []uint64{3, 8, 9}, nil},
		{"a table is missing", false, []uint64{3, 9}, errTableMissing},
		{"with a table of a failed change", true, []uint64{3, 6, 9}, errWrongListing},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c, _ := checked(t, change(nil, 1, 2), change(nil, 3))
			dir := filepath.Dir(c.manifest.path)
			c.failed, c.tables = tt.failed, 2
			f := writeManifest(t, filepath.Join(dir, Manifest), change(nil, tt.anew...))
			if err := c.changed(f, (*os.File).Sync); !errors.Is(err, tt.want) {
				t.Errorf("%v, want %v", err, tt.want)
			}
			want := []uint64{1, 2, 3}
			if tt.want == nil {
				want = tt.anew
			}
			for _, id := range tt.anew { // a start would refuse them if it took the last entry for a merge
				if err := os.WriteFile(table.NewFilename(id, dir), make([]byte, 100), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if err := eraseUncheckedMerge(dir); err != nil {
				t.Error(err)
			}
			if got := listed(t, f); !slices.Equal(got, want) {
				t.Errorf("the manifest lists %v, want %v", got, want)
			}
		})
	}
}

// A merge lacks a table, the process ends before the check, and the disk damages the last bytes of a table that was merged. That does not show that
// badger had begun to delete it.
func TestADamagedTableDoesNotVouchForAnUncheckedMerge(t *testing.T) {
	dir := t.TempDir()
	for n := range 2 {
		x := openTest(t, dir, small)
		set(t, x, n)
		if err := x.Close(time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	f, err := os.OpenFile(filepath.Join(dir, Manifest), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := change([]uint64{1, 2}).appendTo(f); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(table.NewFilename(2, dir))
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)-4] ^= 1
	if err := os.WriteFile(table.NewFilename(2, dir), b, 0o600); err != nil {
		t.Fatal(err)
	}
	if cut, err := Check(dir); !cut && err == nil {
		count, _ := killed(t, dir)
		t.Errorf("the directory opens with %d of 2 transactions", count)
	}
}

// badger cannot delete a table that it has merged, keeps the merge's upper tables in use, and merges them again although the manifest lists them no
// more. That second merge lacks a table, and the process ends before the check.
func TestAnUncheckedMergeOfAnUnlistedTableIsTakenBack(t *testing.T) {
	dir := t.TempDir()
	for range 2 { // table 2 stands for what the first merge made of table 1
		x := openTest(t, dir, small)
		set(t, x, 0)
		if err := x.Close(time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	f := writeManifest(t, filepath.Join(t.TempDir(), Manifest), change(nil), change(nil, 1), change([]uint64{1}, 2), change([]uint64{1, 2}))
	for _, id := range []uint64{1, 2} {
		if err := os.Link(table.NewFilename(id, dir), table.NewFilename(id, filepath.Dir(f.Name()))); err != nil {
			t.Fatal(err)
		}
	}
	if err := eraseUncheckedMerge(filepath.Dir(f.Name())); err != nil {
		t.Fatal(err)
	}
	if got := listed(t, f); len(got) != 1 || got[0] != 2 {
		t.Errorf("the manifest lists %v, want [2]", got)
	}
}
