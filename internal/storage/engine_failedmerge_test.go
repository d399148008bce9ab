package storage

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
)

// failNextTable has badger fail to make its next table: the name is taken. badger treats a failed open, truncate, mmap or msync alike.
func failNextTable(t *testing.T, data string) (undo func()) {
	t.Helper()
	tables, err := filepath.Glob(filepath.Join(data, "*.sst"))
	must(t, err)
	var last int
	_, err = fmt.Sscanf(filepath.Base(slices.Max(tables)), "%d.sst", &last)
	must(t, err)
	next := filepath.Join(data, fmt.Sprintf("%06d.sst", last+1))
	must(t, os.Mkdir(next, 0o700))
	return func() { must(t, os.Remove(next)) }
}

// openMerging opens a store in a bubble. merge has badger write tables until it merges them; with fault, it fails to write the first table of that.
func openMerging(t *testing.T, tune func(*index.Settings)) (s *Store, d *Dir, merge func(fault bool)) {
	h := &slowMerge{Handler: slog.DiscardHandler, compactor: make(chan string, 1), goOn: make(chan struct{})}
	s, d = openTest(t, t.TempDir(), Options{Partitions: 4, Logger: slog.New(h), tune: tune})
	time.Sleep(time.Second) // both compactors run
	return s, d, func(fault bool) {
		for len(h.compactor) == 0 {
			must(t, s.flush(t.Context()))
			time.Sleep(100 * time.Millisecond) // the compactors look
		}
		<-h.compactor
		synctest.Wait()
		if fault {
			defer failNextTable(t, d.data())()
		}
		h.goOn <- struct{}{}
		time.Sleep(time.Minute)
		synctest.Wait()
		if !fault { // else badger's next try would be held up while the index is closed
			h.first = sync.Once{}
		}
		if err := s.Healthy(); fault != (err != nil) {
			t.Errorf("fault %v, and the store says: %v", fault, err)
		}
		if s.Healthy() == nil { // without a position in the journal, a start would read all of it again
			put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "later"}, "v")
		}
	}
}

// The disk fails once while badger writes a table of a merge. What that table was to hold must not be gone.
func TestATableThatAMergeCannotWriteIsNotLost(t *testing.T) {
	for _, fault := range []bool{false, true} {
		t.Run(fmt.Sprint("fault ", fault), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, d, merge := openMerging(t, smallMemTables)
				k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
				put(t, s, k, "precious")
				merge(fault)
				closeTest(t, s, d)
				s, _ = openTest(t, d.Path(), Options{Partitions: 4})
				if m, _ := s.Marks(1); !get(t, s, k).Found {
					t.Errorf("the key is not found; marks %v", m)
				}
			})
		})
	}
}

// As before, in an index of two levels. The lower one has a value, and the table that cannot be written has the removal of its tombstone.
func TestATableThatAMergeCannotWriteRevivesNothing(t *testing.T) {
	t.Parallel()
	for _, fault := range []bool{false, true} {
		t.Run(fmt.Sprint("fault ", fault), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, d, merge := openMerging(t, func(o *index.Settings) { smallMemTables(o); o.BaseLevel = 128 << 10 })
				k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
				put(t, s, k, "secret")
				for i := range 1000 { // more than the base level takes
					put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: fmt.Sprint(i)}, "v")
				}
				merge(false)
				tomb := tombstone(t, s, k)
				enter(t, s, 1, 1, true, tomb)
				if n, err := s.Remove(t.Context(), 1, 1, []replica.Statement{tomb}); n != 1 || err != nil {
					t.Fatal(n, err)
				}
				merge(fault)
				closeTest(t, s, d)
				s, _ = openTest(t, d.Path(), Options{Partitions: 4})
				if st := get(t, s, k); st.Found {
					m, _ := s.Marks(1)
					t.Errorf("the key has %q again; marks %v", st.Record.Siblings[0].Value, m)
				}
			})
		})
	}
}

// Else writes would wait for ever once all memtables are full.
func TestAMemtableThatCannotBeWrittenMakesTheStoreUnhealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, d := openTest(t, t.TempDir(), Options{Partitions: 4, Logger: slog.New(slog.DiscardHandler), tune: smallMemTables})
		must(t, s.flush(t.Context()))
		synctest.Wait()
		undo := failNextTable(t, d.data())
		_ = s.flush(t.Context())
		undo()
		if s.Healthy() == nil {
			t.Error("the store takes writes")
		}
	})
}
