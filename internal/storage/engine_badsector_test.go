package storage

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// badSector is a segment that the disk cannot read at an offset any more, nor what the system reads together with that.
type badSector struct {
	segmentFile
	at int64
}

func (f badSector) readNow([]byte, int64) error { return errNotNow }

func (f badSector) ReadAt(b []byte, offset int64) (int, error) {
	if from := f.at - f.at%sectors; offset < from+sectors && from < offset+int64(len(b)) {
		return 0, &os.PathError{Op: "read", Path: f.Name(), Err: syscall.EIO}
	}
	return f.segmentFile.ReadAt(b, offset)
}

// A record in a bad sector is healed by what another replica has, as any damaged record.
func TestBadSectorIsHealed(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Partitions: 4, CacheBytes: -1})
	k, o := replica.Key{Partition: 1, Bucket: "b", Key: "k"}, peerObject(7, 1, noise("v", 1000))
	if _, err := s.Merge(t.Context(), k, o, replica.MergeOptions{}); err != nil {
		t.Fatal(err)
	}
	<-s.forest.built
	g := s.journal.at
	endSegment(t, s)
	whole, _ := s.Root(1)
	g.file = badSector{g.file, g.end.Load() - 500}
	if _, err := s.Get(k); !errors.Is(err, ErrCorrupt) {
		t.Errorf("read: %v", err)
	}
	if _, err := s.Recount(t.Context(), 1); err != nil {
		t.Error(err)
	}
	if root, ready := s.Root(1); ready && root == whole {
		t.Error("the sums say that the record is whole, so no exchange brings it")
	}
	if _, err := s.Merge(t.Context(), k, o, replica.MergeOptions{Heal: true}); err != nil {
		t.Errorf("a merge that heals: %v", err)
	}
	get(t, s, k)
}

// A bad sector keeps its segment from being collected, and no other.
func TestBadSectorDoesNotStopTheCollection(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Partitions: 4, CacheBytes: -1})
	<-s.forest.built
	const segments, keys = 4, 20
	damaged := s.journal.at
	for i := range segments {
		for j := range keys {
			put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint(i, j)}, noise("v", 1000))
		}
		endSegment(t, s)
	}
	damaged.file = badSector{damaged.file, damaged.end.Load() / 2}
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "last"}, "v")
	collectAll(t, s)
	if left := s.journal.ids(); len(left) != 2 || left[0] != damaged.id || !damaged.damaged.Load() {
		t.Errorf("segments %v are left, segment %d is damaged", left, damaged.id)
	}
	unread := 0
	for i := range segments {
		for j := range keys {
			if _, err := s.Get(replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint(i, j)}); err != nil {
				unread++
			}
		}
	}
	if unread < 2 || unread > 5 {
		t.Errorf("%d records of 1 KiB cannot be read, the bad sector has 4 KiB", unread)
	}
}

// A bad sector does not keep the store from being opened. The other frames are read, and the loss is noted.
func TestBadSectorInWhatIsReplayed(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Partitions: 4})
	for i := range 20 {
		put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint(i)}, noise("v", 1000))
	}
	g := s.journal.at
	noted := 0
	r := replay{j: newJournal(0), to: s.index.Bulk(), suspect: func() error { noted++; return nil }}
	r.j.segments.Store(&map[uint32]*segment{g.id: {id: g.id, file: badSector{g.file, 5000}}})
	if err := r.run(); err != nil || !r.lost || noted != 1 || r.next != s.journal.next {
		t.Errorf("lost %v, noted %d times, next frame %d of %d: %v", r.lost, noted, r.next, s.journal.next, err)
	}
}

// flakyFile fails the next reads of single records.
type flakyFile struct {
	segmentFile
	err   error
	times *atomic.Int32
}

func (f flakyFile) readNow([]byte, int64) error { return errors.ErrUnsupported } // so writes use ReadAt

func (f flakyFile) ReadAt(b []byte, offset int64) (int, error) {
	if len(b) < sectors && f.times.Add(-1) >= 0 {
		return 0, &os.PathError{Op: "read", Path: f.Name(), Err: f.err}
	}
	return f.segmentFile.ReadAt(b, offset)
}

// The collection does not give up a record that could not be read when it was to be moved.
func TestCollectionHeedsReadErrors(t *testing.T) {
	for _, failure := range []error{syscall.EIO, syscall.ENOMEM} {
		s, _ := openTest(t, t.TempDir(), Options{Partitions: 4, CacheBytes: -1})
		k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
		put(t, s, k, noise("v", 1000))
		g := s.journal.at
		endSegment(t, s)
		var times atomic.Int32
		g.file = flakyFile{g.file, failure, &times}
		times.Store(1)
		err := s.collectSegment(t.Context(), g)
		if times.Store(0); failure != syscall.EIO && !errors.Is(err, ErrRead) {
			t.Errorf("%v: the collection says %v", failure, err)
		}
		get(t, s, k)
	}
}
