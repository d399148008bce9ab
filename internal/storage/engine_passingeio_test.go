package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/ring"
)

// killed returns what a kill leaves of a directory, and closes its store.
func killed(t *testing.T, s *Store, d *Dir) string {
	t.Helper()
	image := t.TempDir()
	copyDir(t, d.Path(), image)
	closeTest(t, s, d)
	if err := index.RemoveLogs(filepath.Join(image, dataName)); err != nil {
		t.Fatal(err)
	}
	return image
}

// noRoomForATable is a disk with enough room to open, and too little for a table then. Afterwards it has room.
func noRoomForATable() func(string) (uint64, uint64, error) {
	var calls atomic.Int32
	return func(string) (uint64, uint64, error) {
		if calls.Add(1) == 2 {
			return 1 << 20, 100 << 30, nil
		}
		return 50 << 30, 100 << 30, nil
	}
}

// inOneSector has what fn commits lie in a sector that is not the journal's last, and returns what makes that sector unreadable.
func inOneSector(t *testing.T, s *Store, fn func()) func(segmentFile) segmentFile {
	t.Helper()
	fill := func(until int64) {
		for i := 0; s.journal.at.end.Load() < until; i++ {
			put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: fmt.Sprint(i)}, "v")
		}
	}
	fill(2 * sectors)
	fn()
	if s.journal.at.end.Load() > 3*sectors {
		t.Fatal("more than a sector")
	}
	fill(5 * sectors)
	name := segmentName(s.journal.at.id)
	return func(f segmentFile) segmentFile {
		if filepath.Base(f.Name()) != name {
			return f
		}
		return badSector{f, 2 * sectors}
	}
}

// One start cannot read a hint in the middle of the journal, and states that it has none. The key is reaped. Then the manifest goes back, and the sector can be read.
func TestAHintThatWasUnreadDoesNotReturn(t *testing.T) {
	o := Options{Partitions: 4}
	k, target := replica.Key{Partition: 1, Bucket: "b", Key: "deleted"}, ring.NodeID{9}
	s, d := openTest(t, t.TempDir(), o)
	put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "first"}, "v")
	closeTest(t, s, d)
	s, d = openTest(t, d.Path(), o)
	bad := o
	bad.segment = inOneSector(t, s, func() {
		if _, err := s.PutHint(t.Context(), target, k, peerObject(7, 1, "secret"), 0); err != nil {
			t.Fatal(err)
		}
	})
	path := killed(t, s, d)
	manifest := filepath.Join(path, dataName, index.Manifest)
	before, err := os.ReadFile(manifest)
	if err != nil {
		t.Fatal(err)
	}
	s, d = openTest(t, path, bad)
	healAndReap(t, s, k)
	closeTest(t, s, d)
	if err := os.WriteFile(manifest, before, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := tryOpen(path, o); errors.Is(err, ErrDamaged) {
		return
	}
	s, _ = openTest(t, path, o)
	hints, _, _, err := s.Hints(target, HintCursor{}, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range hints {
		t.Errorf("it opens, and hands out %q of the reaped key in round %d", h.Object.Siblings[0].Value, h.Round)
	}
}

// One start cannot read a write and the clearing of a mark in the middle of the journal, has no room for a table, and writes the key without that
// sibling. The next start reads everything: the clearing must not count as later than the mark of all partitions.
func TestAnUnreadClearingTakesNoLaterMarkOff(t *testing.T) {
	o := Options{Partitions: 4}
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	s, d := openTest(t, t.TempDir(), o)
	merge := func(node byte, value string) {
		if _, err := s.Merge(t.Context(), k, peerObject(node, 1, value), replica.MergeOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.SetMark(t.Context(), []int{1}, replica.MarkBehind); err != nil {
		t.Fatal(err)
	}
	bad := Options{Partitions: 4, Statfs: noRoomForATable()}
	bad.segment = inOneSector(t, s, func() {
		m, since := s.Marks(1)
		if err := s.ClearMark(t.Context(), 1, m, since); err != nil {
			t.Fatal(err)
		}
		merge(7, "acknowledged")
	})
	s, d = openTest(t, killed(t, s, d), bad)
	if m, _ := s.Marks(1); m&replica.MarkDamaged == 0 {
		t.Fatal("not marked")
	}
	merge(8, "concurrent")
	s, _ = openTest(t, killed(t, s, d), o)
	m, _ := s.Marks(1)
	if siblings := get(t, s, k).Record.Siblings; len(siblings) != 2 && m&replica.MarkDamaged == 0 {
		t.Errorf("only %q is left, marks %v, and nobody has healed it", siblings[0].Value, m)
	}
}

// An older copy has a bad sector behind its last frame. Its first start ends before the cluster has stored FrameAtOpen. The second must still show that frames are missing.
func TestSkippedNumbersHideNoOlderCopy(t *testing.T) {
	o, older := Options{Partitions: 4}, t.TempDir()
	s, d := openTest(t, t.TempDir(), o)
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	put(t, s, k, "old")
	copyDir(t, d.Path(), older)
	for i := range 200 {
		put(t, s, k, fmt.Sprint(i))
	}
	told := s.SyncedFrame()
	closeTest(t, s, d)
	s, d = openTest(t, older, Options{Partitions: 4, segment: func(f segmentFile) segmentFile { return badSector{f, 8192} }})
	first := s.FrameAtOpen()
	s, _ = openTest(t, killed(t, s, d), o)
	if s.FrameAtOpen() >= told {
		t.Errorf("peers know of frame %d; the copy's first start finds %d, its second %d", told, first, s.FrameAtOpen())
	}
}

// failsLater answers EIO to reads that begin at an offset.
type failsLater struct {
	segmentFile
	at int64
}

func (f failsLater) readNow([]byte, int64) error { return errors.ErrUnsupported } // so writes use ReadAt

func (f failsLater) ReadAt(b []byte, offset int64) (int, error) {
	if offset == f.at {
		return 0, syscall.EIO
	}
	return f.segmentFile.ReadAt(b, offset)
}

// The last frame has a damaged byte, and its sector answers EIO when the start reads it a second time.
func TestEIOBehindTheLastFrameIsNoCrash(t *testing.T) {
	k, value := replica.Key{Partition: 1, Bucket: "b", Key: "k"}, "new"+noise("v", 1000)
	image, segment, begin := oldThenNew(t, k, value)
	overwrite(t, segment, begin+700, []byte{'X'})
	s, _ := openTest(t, image, Options{Partitions: 4, segment: func(f segmentFile) segmentFile { return failsLater{f, begin} }})
	wantValueOrDoubt(t, s, k, value)
}

// Starts of a whole directory, new or upgraded, mark and refuse nothing, and skip no frame number.
func TestWholeDirectoriesStayUnmarked(t *testing.T) {
	for name, path := range map[string]string{"new": t.TempDir(), "upgraded": unpack(t, "datadir-v1.tar.gz")} {
		var synced uint64
		for i, stop := range "kkckcck" {
			s, d := openTest(t, path, Options{Partitions: 4})
			if i > 0 && (s.MayHaveLost() || s.FrameAtOpen() != synced) {
				t.Errorf("%s, start %d: lost %t, frame %d, want %d", name, i, s.MayHaveLost(), s.FrameAtOpen(), synced)
			}
			if i%2 == 1 {
				put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "k"}, "v")
			}
			if synced = s.SyncedFrame(); stop == 'k' {
				path = killed(t, s, d)
			} else {
				closeTest(t, s, d)
			}
		}
	}
}

// As TestAHintThatWasUnreadDoesNotReturn, with the unread frames at the journal's end. A single one fills the skipped number.
func TestOneUnreadFrameFillsNoHole(t *testing.T) {
	for _, unread := range []int{1, 2} {
		t.Run(fmt.Sprint(unread), func(t *testing.T) {
			o := Options{Partitions: 4}
			k, target := replica.Key{Partition: 1, Bucket: "b", Key: "deleted"}, ring.NodeID{9}
			other := replica.Key{Partition: 2, Bucket: "b", Key: "other"}
			s, d := openTest(t, t.TempDir(), o)
			for s.journal.at.end.Load() < sectors {
				put(t, s, other, "v")
			}
			closeTest(t, s, d)
			s, d = openTest(t, d.Path(), o)
			if _, err := s.PutHint(t.Context(), target, k, peerObject(7, 1, "secret"), 0); err != nil {
				t.Fatal(err)
			}
			for range unread - 1 {
				put(t, s, other, "v")
			}
			path := killed(t, s, d)
			manifest := filepath.Join(path, dataName, index.Manifest)
			before, err := os.ReadFile(manifest)
			if err != nil {
				t.Fatal(err)
			}
			s, d = openTest(t, path, Options{Partitions: 4, segment: func(f segmentFile) segmentFile { return badSector{f, sectors} }})
			healAndReap(t, s, k)
			closeTest(t, s, d)
			if err := os.WriteFile(manifest, before, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := tryOpen(path, o); errors.Is(err, ErrDamaged) {
				return
			}
			s, _ = openTest(t, path, o)
			hints, _, _, err := s.Hints(target, HintCursor{}, 0, 0)
			if err != nil {
				t.Fatal(err)
			}
			m, _ := s.Marks(1)
			for _, h := range hints {
				t.Errorf("it opens with marks %v, and hands out %q of the reaped key in round %d", m, h.Object.Siblings[0].Value, h.Round)
			}
		})
	}
}

// As TestOneUnreadFrameFillsNoHole. A second loss takes the place of the first one in dunlin.json before the manifest goes back.
func TestASecondLossHidesNoFirstOne(t *testing.T) {
	for _, second := range []bool{false, true} {
		t.Run(fmt.Sprint("second loss ", second), func(t *testing.T) {
			o := Options{Partitions: 4}
			k, target := replica.Key{Partition: 1, Bucket: "b", Key: "deleted"}, ring.NodeID{9}
			other := replica.Key{Partition: 2, Bucket: "b", Key: "other"}
			s, d := openTest(t, t.TempDir(), o)
			for s.journal.at.end.Load() < sectors {
				put(t, s, other, "v")
			}
			closeTest(t, s, d)
			s, d = openTest(t, d.Path(), o)
			if _, err := s.PutHint(t.Context(), target, k, peerObject(7, 1, "secret"), 0); err != nil {
				t.Fatal(err)
			}
			path := killed(t, s, d)
			before, err := os.ReadFile(filepath.Join(path, dataName, index.Manifest))
			if err != nil {
				t.Fatal(err)
			}
			s, d = openTest(t, path, Options{Partitions: 4, segment: func(f segmentFile) segmentFile { return badSector{f, sectors} }})
			healAndReap(t, s, k)
			name, last := segmentName(s.journal.at.id), s.journal.at.end.Load()
			put(t, s, other, "last")
			path = killed(t, s, d)
			if second {
				flipBit(t, filepath.Join(path, journalName, name), last+frameHeader+20)
			}
			s, d = openTest(t, path, o)
			if s.MayHaveLost() != second {
				t.Fatal("lost:", s.MayHaveLost())
			}
			closeTest(t, s, d)
			if err := os.WriteFile(filepath.Join(path, dataName, index.Manifest), before, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := tryOpen(path, o); errors.Is(err, ErrDamaged) {
				return
			}
			s, _ = openTest(t, path, o)
			hints, _, _, err := s.Hints(target, HintCursor{}, 0, 0)
			if err != nil {
				t.Fatal(err)
			}
			m, _ := s.Marks(1)
			for _, h := range hints {
				t.Errorf("it opens with marks %v, and hands out %q of the reaped key in round %d", m, h.Object.Siblings[0].Value, h.Round)
			}
		})
	}
}

// After a loss, the directory is whole. Starts mark and refuse nothing, whatever the order of kills and stops.
func TestStartsAfterALossStayUnmarked(t *testing.T) {
	for _, stops := range []string{"kkck", "ckk"} {
		k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
		path, segment, begin := oldThenNew(t, k, "new")
		flipBit(t, segment, begin+frameHeader+20)
		for i, stop := range stops {
			s, d := openTest(t, path, Options{Partitions: 4})
			if s.MayHaveLost() != (i == 0) {
				t.Errorf("%s, start %d: lost %t", stops, i, s.MayHaveLost())
			}
			if stop == 'k' {
				path = killed(t, s, d)
			} else {
				closeTest(t, s, d)
			}
		}
	}
}
