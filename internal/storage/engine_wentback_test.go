package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/storage/index"
)

// A value is deleted and reaped, and the segment is collected. Then the manifest goes back to when the index had the value. The store must not open, also at a
// second try: the value would spread.
func TestAnIndexThatWentBackIsRefused(t *testing.T) {
	path := t.TempDir()
	o := Options{Partitions: 4}
	s, d := openTest(t, path, o)
	k, other := replica.Key{Partition: 1, Bucket: "b", Key: "deleted"}, replica.Key{Partition: 2, Bucket: "b", Key: "other"}
	put(t, s, k, "secret")
	closeTest(t, s, d)
	manifest := filepath.Join(path, dataName, index.Manifest)
	before, err := os.ReadFile(manifest)
	if err != nil {
		t.Fatal(err)
	}
	s, d = openTest(t, path, o)
	s.inTables.Store(0)
	s.journal.collector.restFor = 0
	tomb := tombstone(t, s, k)
	if said, err := s.Confirm(t.Context(), 1, true, []replica.Statement{tomb}); err != nil || !said[0] {
		t.Fatal("not confirmed", err)
	}
	if said := enter(t, s, 1, 5, true, tomb); !said[0] {
		t.Fatal("not confirmed when the round is entered")
	}
	if n, err := s.Remove(t.Context(), 1, 5, []replica.Statement{tomb}); n != 1 || err != nil {
		t.Fatal(n, err)
	}
	endSegment(t, s)
	put(t, s, other, "v")
	collectAll(t, s)
	closeTest(t, s, d)
	now, err := os.ReadFile(manifest)
	if err != nil {
		t.Fatal(err)
	}
	longer := bytes.Clone(now)
	binary.BigEndian.PutUint32(longer[len(before):], uint32(len(now)-len(before)))
	for name, b := range map[string][]byte{"of a backup": before, "cut short": now[:len(before)+3], "a damaged length": longer} {
		image := t.TempDir()
		copyDir(t, path, image)
		if err := os.WriteFile(filepath.Join(image, dataName, index.Manifest), b, 0o600); err != nil {
			t.Fatal(err)
		}
		for try := range 2 {
			if err := tryOpen(image, o); !errors.Is(err, ErrDamaged) {
				t.Errorf("%s, try %d: %v", name, try, err)
			}
		}
		if name != "a damaged length" {
			continue
		}
		// The refusal has cost no table.
		if err := errors.Join(os.WriteFile(filepath.Join(image, dataName, index.Manifest), now, 0o600), tryOpen(image, o)); err != nil {
			t.Errorf("with the length corrected: %v", err)
		}
	}
}

// While the journal has all that the index lacks, the store opens with all of it.
func TestAnIndexThatWentBackIsToldAgain(t *testing.T) {
	path, o := t.TempDir(), Options{Partitions: 4}
	k, manifest := replica.Key{Partition: 1, Bucket: "b", Key: "k"}, filepath.Join(path, dataName, index.Manifest)
	var first []byte
	for _, value := range []string{"old", "newer", "new"} {
		s, d := openTest(t, path, o)
		put(t, s, k, value)
		closeTest(t, s, d)
		if first == nil {
			first, _ = os.ReadFile(manifest)
		}
	}
	if err := os.WriteFile(manifest, first, 0o600); err != nil {
		t.Fatal(err)
	}
	s, _ := openTest(t, path, o)
	if st := get(t, s, k); !st.Found || string(st.Record.Siblings[0].Value) != "new" || s.MayHaveLost() {
		t.Errorf("%+v, may have lost: %t", st.Record.Siblings, s.MayHaveLost())
	}
}

// tryOpen opens the store of a directory, and closes it.
func tryOpen(path string, o Options) error {
	d, err := OpenDir(path, "test")
	if err != nil {
		return err
	}
	o.MinFree = 1
	s, err := Open(d, o)
	if err == nil {
		err = s.Close()
	}
	return errors.Join(err, d.Close())
}

// Zeros in the middle of the manifest read as entries that change nothing. The table with a tombstone and its removal would then be deleted, while a later
// table has a position behind them.
func TestZerosInTheManifest(t *testing.T) {
	path, o := t.TempDir(), Options{Partitions: 4}
	manifest := filepath.Join(path, dataName, index.Manifest)
	size := func() int64 {
		info, err := os.Stat(manifest)
		if err != nil {
			t.Fatal(err)
		}
		return info.Size()
	}
	deleted, k := replica.Key{Partition: 1, Bucket: "b", Key: "deleted"}, replica.Key{Partition: 2, Bucket: "b", Key: "k"}
	run := func(do func(s *Store)) {
		s, d := openTest(t, path, o)
		do(s)
		closeTest(t, s, d)
	}
	run(func(s *Store) { put(t, s, deleted, "secret"); put(t, s, k, "old") })
	from := size()
	var tomb replica.Statement
	run(func(s *Store) { tomb = tombstone(t, s, deleted); put(t, s, k, "new") })
	run(func(s *Store) {
		if said := enter(t, s, 1, 5, true, tomb); !said[0] {
			t.Fatal("not confirmed")
		}
		if n, err := s.Remove(t.Context(), 1, 5, []replica.Statement{tomb}); n != 1 || err != nil {
			t.Fatal(n, err)
		}
	})
	to := size()
	run(func(s *Store) { put(t, s, replica.Key{Partition: 3, Bucket: "b", Key: "later"}, "v") })
	overwrite(t, manifest, from, make([]byte, to-from))
	if err := tryOpen(path, o); !errors.Is(err, ErrDamaged) {
		t.Errorf("the store opens with the reaped value: %v", err)
	}
}

// A power cut may leave a manifest that is longer, with zeros in place of its last entry. Later starts mark nothing any more.
func TestZerosAtTheEndOfTheManifest(t *testing.T) {
	for _, n := range []int{12, 16} {
		path, o := t.TempDir(), Options{Partitions: 4}
		k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
		for i := range 3 {
			s, d := openTest(t, path, o)
			if i == 2 && s.MayHaveLost() {
				t.Errorf("%d zeros: marked again", n)
			}
			put(t, s, k, fmt.Sprint(i))
			closeTest(t, s, d)
			if manifest := filepath.Join(path, dataName, index.Manifest); i == 0 {
				b, err := os.ReadFile(manifest)
				if err := errors.Join(err, os.WriteFile(manifest, append(b, make([]byte, n)...), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// What a directory had in format 1 is in no frame. If the manifest loses the entries of these tables, a journal that is whole from frame 1 on does not make up for it.
func TestAnUpgradedIndexThatWentBackIsRefused(t *testing.T) {
	path, o := unpack(t, "datadir-v1.tar.gz"), Options{Partitions: 4}
	k := replica.Key{Partition: 1, Bucket: "b", Key: "1"}
	for range 2 {
		s, d := openTest(t, path, o)
		wantValueOrDoubt(t, s, k, "v")
		put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "later"}, "v")
		closeTest(t, s, d)
	}
	b, err := os.ReadFile(filepath.Join(path, dataName, index.Manifest))
	if err != nil {
		t.Fatal(err)
	}
	const noTable = 16 // the manifest's header, and its first entry, which is empty
	for name, m := range map[string][]byte{"cut": b[:noTable], "zeros": append(b[:noTable:noTable], make([]byte, (len(b)-noTable+7)&^7)...)} {
		t.Run(name, func(t *testing.T) {
			image := t.TempDir()
			copyDir(t, path, image)
			if err := os.WriteFile(filepath.Join(image, dataName, index.Manifest), m, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := tryOpen(image, o); !errors.Is(err, ErrDamaged) {
				t.Errorf("it opens without the records of format 1: %v", err)
			}
		})
	}
}

// One start cannot read the end of the journal, and uses its numbers again. Later starts can. Two starts have no room for a table, and are killed.
func TestAPassingEIOEndsInNoRefusal(t *testing.T) {
	path := t.TempDir()
	s, d := openTest(t, path, Options{Partitions: 4, Durability: OS})
	for i := range 8000 {
		put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint(i)}, noise("v", 100))
	}
	kill := func() {
		image := t.TempDir()
		copyDir(t, path, image)
		closeTest(t, s, d)
		path = image
		if err := index.RemoveLogs(filepath.Join(path, dataName)); err != nil {
			t.Fatal(err)
		}
	}
	kill()
	var calls atomic.Int32
	tight := func(string) (uint64, uint64, error) { // enough to open, too little for a table
		if calls.Add(1) == 2 {
			return 1 << 20, 100 << 30, nil
		}
		return 50 << 30, 100 << 30, nil
	}
	s, d = openTest(t, path, Options{Partitions: 4, Statfs: tight, segment: func(f segmentFile) segmentFile { return unreadableEnd{f, 8192} }})
	kill()
	calls.Store(0)
	s, d = openTest(t, path, Options{Partitions: 4, Statfs: tight, tune: smallMemTables})
	poll.Eventually(t, 20*time.Second, "the replay's table", func() bool {
		first, last, _ := index.Memtables(s.dir.data())
		return first == last
	})
	kill()
	s, d = openTest(t, path, Options{Partitions: 4})
	closeTest(t, s, d)
	if err := tryOpen(path, Options{Partitions: 4}); err != nil {
		t.Errorf("after a clean stop, with every byte whole: %v", err)
	}
}

// unreadableEnd answers EIO from an offset on.
type unreadableEnd struct {
	segmentFile
	from int64
}

func (f unreadableEnd) readNow([]byte, int64) error { return errors.ErrUnsupported } // so writes use ReadAt

func (f unreadableEnd) ReadAt(b []byte, offset int64) (int, error) {
	if size, _ := f.Size(); offset < size && offset+int64(len(b)) > f.from {
		return 0, syscall.EIO
	}
	return f.segmentFile.ReadAt(b, offset)
}

// As TestAnUpgradedIndexThatWentBackIsRefused, but with one run after the upgrade instead of two.
func TestAnUpgradedIndexGoesBackAfterItsFirstRun(t *testing.T) {
	for _, stop := range []string{"clean", "killed"} {
		t.Run(stop, func(t *testing.T) {
			path, image, o := unpack(t, "datadir-v1.tar.gz"), t.TempDir(), Options{Partitions: 4}
			k := replica.Key{Partition: 1, Bucket: "b", Key: "1"}
			s, d := openTest(t, path, o)
			if !get(t, s, k).Found {
				t.Fatal("the key is not in the old directory")
			}
			if m, since := s.Marks(1); m != 0 {
				if err := s.ClearMark(t.Context(), 1, m, since); err != nil {
					t.Fatal(err)
				}
			}
			put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "later"}, "v")
			if stop == "clean" {
				closeTest(t, s, d)
			}
			copyDir(t, path, image)
			if err := os.Truncate(filepath.Join(image, dataName, index.Manifest), 16); err != nil {
				t.Fatal(err)
			}
			if err := tryOpen(image, o); errors.Is(err, ErrDamaged) {
				return
			}
			s, _ = openTest(t, image, o)
			m, _ := s.Marks(1)
			t.Errorf("it opens: found %t, marks %v", get(t, s, k).Found, m)
		})
	}
}

// One start cannot read the end of a segment. A key is deleted and reaped, and that segment is collected. Then the manifest
// goes back. The frames that were unreadable must not make up for the numbers of those that are gone.
func TestUnreadFramesHideNoIndexThatWentBack(t *testing.T) {
	for _, eio := range []bool{false, true} {
		t.Run(fmt.Sprint("eio=", eio), func(t *testing.T) {
			first, path, o := t.TempDir(), t.TempDir(), Options{Partitions: 4}
			k := replica.Key{Partition: 1, Bucket: "b", Key: "deleted"}
			s, d := openTest(t, first, o)
			put(t, s, k, "secret")
			closeTest(t, s, d)
			s, d = openTest(t, first, o)
			for i := range 100 {
				put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: fmt.Sprint(i)}, noise("v", 1000))
			}
			copyDir(t, first, path) // killed
			closeTest(t, s, d)
			manifest := filepath.Join(path, dataName, index.Manifest)
			before, err := os.ReadFile(manifest)
			if err != nil {
				t.Fatal(err)
			}
			bad := o
			if eio {
				bad.segment = func(f segmentFile) segmentFile { return unreadableEnd{f, 8192} }
			}
			s, d = openTest(t, path, bad)
			if !eio {
				endSegment(t, s)
			}
			if m, since := s.Marks(1); m != 0 { // healed
				if err := s.ClearMark(t.Context(), 1, m, since); err != nil {
					t.Fatal(err)
				}
			}
			s.inTables.Store(0)
			s.journal.collector.restFor = 0
			tomb := tombstone(t, s, k)
			if said, err := s.Confirm(t.Context(), 1, true, []replica.Statement{tomb}); err != nil || !said[0] {
				t.Fatal("not confirmed", err)
			}
			if said := enter(t, s, 1, 5, true, tomb); !said[0] {
				t.Fatal("not confirmed when the round is entered")
			}
			if n, err := s.Remove(t.Context(), 1, 5, []replica.Statement{tomb}); n != 1 || err != nil {
				t.Fatal(n, err)
			}
			g := s.journal.at
			endSegment(t, s)
			c := &s.journal.collector
			c.busy <- struct{}{}
			err = s.writeMemtable(t.Context())
			if err == nil && g.id < c.needed {
				err = s.collectSegment(t.Context(), g) // it has only garbage, so it goes first
			}
			<-c.busy
			if err != nil {
				t.Fatal(err)
			}
			closeTest(t, s, d)
			if err := os.WriteFile(manifest, before, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := tryOpen(path, o); errors.Is(err, ErrDamaged) {
				return
			}
			s, _ = openTest(t, path, o)
			if st := get(t, s, k); st.Found {
				t.Errorf("it opens, and the reaped key holds %q", st.Record.Siblings[0].Value)
			}
		})
	}
}
