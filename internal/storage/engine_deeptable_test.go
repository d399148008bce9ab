package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/storage/index"
)

// Open reads only the ends of a table below level 0. Damage between them makes no key absent or corrupt, and ends the store.
func TestDamageOfADeepTableIsFoundAfterOpen(t *testing.T) {
	const keys = 1000
	path, value := t.TempDir(), noise("v", 100)
	key := func(i int) replica.Key { return replica.Key{Partition: i % 4, Bucket: "b", Key: fmt.Sprint(i)} }
	o := Options{Partitions: 4, Durability: OS, CacheBytes: -1, tune: func(s *index.Settings) { smallMemTables(s); s.Level0 = 1 }}
	s, d := openTest(t, path, o)
	for i := range keys {
		put(t, s, key(i), value)
	}
	must(t, s.writeMemtable(t.Context()))
	poll.Eventually(t, 20*time.Second, "merged level 0", func() bool { u := s.index.Usage(); return u.Base > 0 && u.Level0 == 0 })
	closeTest(t, s, d)
	tables, err := filepath.Glob(filepath.Join(path, dataName, "*.sst"))
	must(t, err)
	b, err := os.ReadFile(slices.Min(tables))
	must(t, err)
	clear(b[100<<10:][:4096])
	must(t, os.WriteFile(slices.Min(tables), b, 0o600))

	told := make(chan error, 1)
	opened := make(chan struct{})
	o.tune, o.Damaged = nil, func(err error) { told <- err; <-opened } // reads of good blocks go on meanwhile, so Open ends
	d, err = OpenDir(path, "test")
	must(t, err)
	s, err = Open(d, o)
	close(opened)
	if err == nil {
		for i := range keys {
			if got, err := s.Get(key(i)); err == nil && !got.Found || err != nil && (!errors.Is(err, ErrRead) || errors.Is(err, ErrCorrupt)) {
				t.Fatalf("key %d: found %v, %v", i, got.Found, err)
			}
		}
		if !errors.Is(s.Healthy(), ErrUnhealthy) {
			t.Error("the store takes writes")
		}
		if _, err := s.Recount(t.Context(), 3); !errors.Is(err, ErrRead) {
			t.Errorf("a recount: %v", err)
		}
		must(t, s.Close())
	} else if !errors.Is(err, ErrDamaged) { // the verifier may be quicker than Open
		t.Errorf("open: %v", err)
	}
	must(t, d.Close())
	if err := <-told; !errors.Is(err, ErrDamaged) {
		t.Errorf("told %v", err)
	}
	if _, err := OpenDir(path, "test"); !errors.Is(err, ErrDamaged) {
		t.Errorf("the next start: %v", err)
	}
}
