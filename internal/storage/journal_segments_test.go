package storage

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/vclock"
)

// Starts do not use up the file descriptors, however often a process is killed, or stopped.
func TestStartsLeaveNoSegments(t *testing.T) {
	path := t.TempDir()
	const starts = 12
	for i := range starts {
		s, d := openTest(t, path, Options{Partitions: 8})
		for j := range i {
			if !get(t, s, replica.Key{Partition: j % 8, Bucket: "b", Key: fmt.Sprint(j)}).Found {
				t.Errorf("start %d: the write of start %d is gone", i, j)
			}
		}
		if mark, _ := s.Marks(0); mark != 0 {
			t.Errorf("start %d: mark %v", i, mark)
		}
		put(t, s, replica.Key{Partition: i % 8, Bucket: "b", Key: fmt.Sprint(i)}, noise("v", 1000))
		if n := len(s.journal.ids()); n != 1 {
			t.Errorf("start %d: the journal has %d segments", i, n)
		}
		if i%3 == 0 {
			closeTest(t, s, d)
			continue
		}
		image := t.TempDir()
		copyDir(t, path, image)
		if i%3 == 1 { // a commit was cut short
			end := s.journal.at.end.Load()
			f, err := os.OpenFile(strings.Replace(s.journal.at.file.Name(), path, image, 1), os.O_RDWR, 0)
			if err == nil {
				_, err = f.WriteAt([]byte(frameMagic+"\x00\x00\x60\x00"+strings.Repeat("half a frame", 1000)), end)
				err = errors.Join(err, f.Close())
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		path = image
	}
}

// While no file can be made, writes go to the present segment, and the store is well again without a restart.
func TestNoFileForTheNextSegment(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{})
	create := s.journal.create
	for _, reason := range []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOSPC} {
		s.journal.create = func(uint32) (segmentFile, error) { return nil, reason }
		at := s.journal.at
		at.end.Store(segmentSize)
		for i := range 2 * maxFailures {
			put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint(i)}, "v")
		}
		at.end.Store(maxSegmentSize)
		for range 2 * maxFailures {
			if _, _, err := s.Mint(t.Context(), replica.Key{Partition: 1, Bucket: "b", Key: "k"}, vclock.Write{Value: []byte("v")}, nil); !errors.Is(err, reason) {
				t.Errorf("with a segment as large as it may be: %v, want %v", err, reason)
			}
		}
		s.journal.create = create
		if put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "k"}, "v"); s.journal.at == at {
			t.Errorf("after %v, no new segment was begun", reason)
		}
	}
}

// fullFile takes a part of what is written, while the disk is full.
type fullFile struct {
	segmentFile
	full *bool
}

func (f fullFile) WriteAt(b []byte, offset int64) (int, error) {
	if !*f.full {
		return f.segmentFile.WriteAt(b, offset)
	}
	n, _ := f.segmentFile.WriteAt(b[:len(b)/2], offset)
	return n, syscall.ENOSPC
}

// What finds no room in the journal is refused, and nothing else: neither the store nor a partition stays out of service.
func TestNoRoomInTheJournal(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 8})
	<-s.forest.built
	full := false
	s.journal.at.file = fullFile{s.journal.at.file, &full}
	before, failed := replica.Key{Partition: 1, Bucket: "b", Key: "before"}, replica.Key{Partition: 2, Bucket: "b", Key: "failed"}
	put(t, s, before, noise("1", 1000))
	full = true
	for i := range 2 * maxFailures {
		_, _, write := s.Mint(t.Context(), failed, vclock.Write{Value: []byte(noise("2", 5000))}, nil)
		_, enter := s.EnterRound(t.Context(), 1, 7, true, nil)
		drop := s.Drop(t.Context(), []int{1})
		for name, err := range map[string]error{"write": write, "round": enter, "drop": drop} {
			if !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("%d, %s: %v", i, name, err)
			}
		}
	}
	full = false
	if st := get(t, s, before); !st.Found || s.Round(1) != 0 {
		t.Errorf("found %v in round %d", st.Found, s.Round(1))
	}
	put(t, s, failed, "3")
	if _, err := s.EnterRound(t.Context(), 1, 7, true, nil); err != nil {
		t.Error(err)
	}
	copyDir(t, path, image)
	s, _ = openTest(t, image, Options{Partitions: 8})
	if mark, _ := s.Marks(1); mark != 0 || !get(t, s, before).Found || string(get(t, s, failed).Record.Siblings[0].Value) != "3" || s.Round(1) != 7 {
		t.Errorf("after a crash: mark %v, round %d", mark, s.Round(1))
	}
}

// Writes that found no room leave nothing behind: the store knows what of the journal is garbage, and states what it could state before.
func TestRefusedWritesAreForgotten(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Partitions: 8})
	<-s.forest.built
	full := false
	s.journal.at.file = fullFile{s.journal.at.file, &full}
	k, deleted := replica.Key{Partition: 1, Bucket: "b", Key: "k"}, replica.Key{Partition: 1, Bucket: "b", Key: "deleted"}
	put(t, s, k, noise("1", 1000))
	tomb := tombstone(t, s, deleted)
	_, before := s.journal.size()
	full = true
	for range 10 {
		for _, k := range []replica.Key{k, deleted} {
			if _, _, err := s.Mint(t.Context(), k, vclock.Write{Value: []byte(noise("", 5000))}, nil); !errors.Is(err, syscall.ENOSPC) {
				t.Fatal(err)
			}
		}
	}
	full = false
	if _, live := s.journal.size(); live != before {
		t.Errorf("%d bytes of the journal are needed, it says %d", before, live)
	}
	if said, err := s.Confirm(t.Context(), 1, true, []replica.Statement{tomb}); err != nil || !said[0] {
		t.Errorf("the tombstone stays until it is written again: %v", err)
	}
}

// A directory that could not be synced is synced by the next try: with it, the name of a segment may be lost.
func TestDirectoryThatWasNotSynced(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Durability: OS})
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "k"}, "v")
	synced, syncDir := 0, s.journal.syncDir
	s.journal.syncDir = func(string) error { return syscall.EMFILE }
	if _, err := s.Confirm(t.Context(), 1, true, nil); !errors.Is(err, syscall.EMFILE) {
		t.Error(err)
	}
	s.journal.syncDir = func(dir string) error { synced++; return syncDir(dir) }
	if _, err := s.Confirm(t.Context(), 1, true, nil); err != nil || synced != 1 {
		t.Errorf("synced %d times: %v", synced, err)
	}
}

// On a disk without room for a table of badger's, which would end the process, garbage is given back that a crash does not need any more.
func TestCollectionOnAFullDisk(t *testing.T) {
	d := newSpace(100<<30, 100<<30)
	s, _ := openTest(t, t.TempDir(), Options{Partitions: 8, Statfs: d.statfs})
	<-s.forest.built
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	for i := range 3 {
		put(t, s, k, noise(fmt.Sprint(i), 1000))
		endSegment(t, s)
	}
	put(t, s, k, "v")
	s.journal.collector.busy <- struct{}{}
	if err := s.advance(t.Context(), 0, true); err != nil { // a crash needs none of these
		t.Fatal(err)
	}
	poll.Eventually(t, 20*time.Second, "badger writes its memtables", func() bool {
		return s.checkpoint(false) == nil && s.journal.collector.needed > 3
	})
	<-s.journal.collector.busy
	put(t, s, k, noise("last", 4000))
	_, before, err := index.Memtables(s.dir.data())
	if err != nil {
		t.Fatal(err)
	}
	d.free.Store(diskguard.Slack / 4)
	s.guard.Measure()
	if err := s.collectTo(t.Context(), 0, maxLiveUrgent, true); err != nil {
		t.Error(err)
	}
	if _, after, err := index.Memtables(s.dir.data()); err != nil || after != before {
		t.Errorf("badger has begun memtable %d after %d: %v", after, before, err)
	}
	if left := s.journal.ids(); left[0] <= 3 {
		t.Errorf("segments %v are left", left)
	}
}
