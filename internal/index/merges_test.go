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
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4/table"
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
			var broken, merged, heard atomic.Bool
			written := make(chan struct{})
			fault := func(line string) {
				merged.CompareAndSwap(false, strings.HasSuffix(line, "DONE"))
				if !strings.Contains(line, "LOG Compact. Added") || broken.Swap(true) {
					return
				}
				<-written // no memtable takes the name
				tables, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
				last, _ := table.ParseFileID(slices.Max(tables))
				if err := os.WriteFile(table.NewFilename(last+1, dir), nil, 0o600); err != nil {
					t.Error(err)
				}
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
			await(t, "tables", func() bool { oldest, newest, err := Memtables(dir); return err == nil && oldest == newest })
			close(written)
			await(t, "a merge", merged.Load)
			if running := transactions(t, x); running != n || !heard.Load() {
				t.Errorf("the index has %d of %d transactions; it has told of the failure: %v", running, n, heard.Load())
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
		c, _ := checkMerges("")
		c.merged(0, 5)
		for _, keys := range []uint64{5, 0, 5} { // a table without keys is not written
			go c.merged(1, keys)
		}
		c.end(1) // of a merge that failed before its first table
		c.merged(0, 5)
		c.merged(0, 5)
		for compactor, tables := range []int{3, 2} {
			synctest.Wait()
			if !c.running || c.compactor != compactor || c.tables != tables {
				t.Errorf("running %v, compactor %d with %d tables, want %d with %d", c.running, c.compactor, c.tables, compactor, tables)
			}
			c.end(compactor)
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
			dir := t.TempDir()
			c, _ := checkMerges("")
			if err := c.changed(writeManifest(t, filepath.Join(dir, Manifest), change(nil, 1, 2), change(nil, 3))); err != nil {
				t.Fatal(err)
			}
			c.failed, c.tables = tt.failed, 2
			f := writeManifest(t, filepath.Join(dir, Manifest), change(nil, tt.anew...))
			if err := c.changed(f); !errors.Is(err, tt.want) {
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
