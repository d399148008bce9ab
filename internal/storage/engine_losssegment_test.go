package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/ring"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// healAndReap clears all marks, and has the store state that it has nothing of a key.
func healAndReap(t *testing.T, s *Store, k replica.Key) {
	t.Helper()
	for p := range 4 {
		m, since := s.Marks(p)
		if err := s.ClearMark(t.Context(), p, m, since); err != nil || m == 0 {
			t.Fatal(m, err)
		}
	}
	s.inTables.Store(0)
	s.journal.collector.restFor = 0
	tomb := replica.Statement{Key: k}
	if said, err := s.Confirm(t.Context(), 1, false, []replica.Statement{tomb}); err != nil || !said[0] {
		t.Fatal("not confirmed", err)
	}
	if said := enter(t, s, 1, 5, false, tomb); !said[0] {
		t.Fatal("not confirmed when the round is entered")
	}
}

// wantRefusedOrNoHint puts a manifest back, and returns the store unless the directory is refused.
func wantRefusedOrNoHint(t *testing.T, path string, manifest []byte, target ring.NodeID) *Store {
	t.Helper()
	o := Options{Partitions: 4}
	must(t, os.WriteFile(filepath.Join(path, dataName, index.Manifest), manifest, 0o600))
	if err := tryOpen(path, o); errors.Is(err, ErrDamaged) {
		t.Log(err)
		return nil
	}
	s, _ := openTest(t, path, o)
	hints, _, _, err := s.Hints(target, HintCursor{}, 0, 0)
	must(t, err)
	m, _ := s.Marks(1)
	for _, h := range hints {
		t.Errorf("it opens with marks %v, and hands out %q of the reaped key in round %d", m, h.Object.Siblings[0].Value, h.Round)
	}
	return s
}

// As TestAHintThatWasUnreadDoesNotReturn. The start that finds the loss cannot begin its segment, and closes the index, whose tables are past the hole then.
func TestAFailedStartHidesNoLoss(t *testing.T) {
	for _, fails := range []bool{false, true} {
		t.Run(fmt.Sprint("fails ", fails), func(t *testing.T) {
			o := Options{Partitions: 4}
			k, target := replica.Key{Partition: 1, Bucket: "b", Key: "deleted"}, ring.NodeID{9}
			s, d := openTest(t, t.TempDir(), o)
			put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "first"}, "v")
			closeTest(t, s, d)
			s, d = openTest(t, d.Path(), o)
			bad := o
			bad.segment = inOneSector(t, s, func() {
				_, err := s.PutHint(t.Context(), target, k, peerObject(7, 1, "secret"), 0)
				must(t, err)
			})
			next := segmentName(s.journal.at.id + 1)
			path := killed(t, s, d)
			before, err := os.ReadFile(filepath.Join(path, dataName, index.Manifest))
			must(t, err)
			if fails {
				obstacle, failing := filepath.Join(path, journalName, next), o
				failing.segment = func(f segmentFile) segmentFile {
					must(t, os.MkdirAll(obstacle, 0o700)) // in place of ENOSPC or EMFILE
					return bad.segment(f)
				}
				if tryOpen(path, failing) == nil {
					t.Fatal("it opens")
				}
				must(t, os.Remove(obstacle))
			}
			s, d = openTest(t, path, bad)
			healAndReap(t, s, k)
			closeTest(t, s, d)
			wantRefusedOrNoHint(t, path, before, target)
		})
	}
}

// The segment that was begun after a loss is collected, and the unread frames are as many as it had numbers. Then the manifest goes back.
func TestACollectedSegmentHidesNoLoss(t *testing.T) {
	o := Options{Partitions: 4}
	k, target := replica.Key{Partition: 1, Bucket: "b", Key: "deleted"}, ring.NodeID{9}
	other, late := replica.Key{Partition: 2, Bucket: "b", Key: "other"}, replica.Key{Partition: 2, Bucket: "b", Key: "late"}
	s, d := openTest(t, t.TempDir(), o)
	for s.journal.at.end.Load() < sectors {
		put(t, s, other, "v")
	}
	closeTest(t, s, d)
	s, d = openTest(t, d.Path(), o)
	_, err := s.PutHint(t.Context(), target, k, peerObject(7, 1, "secret"), 0)
	must(t, err)
	for range 11 {
		put(t, s, other, "v")
	}
	if s.journal.at.end.Load() > 2*sectors {
		t.Fatal("more than a sector")
	}
	next := s.journal.next
	path := killed(t, s, d)
	before, err := os.ReadFile(filepath.Join(path, dataName, index.Manifest))
	must(t, err)
	s, d = openTest(t, path, Options{Partitions: 4, segment: func(f segmentFile) segmentFile { return badSector{f, sectors} }})
	healAndReap(t, s, k)
	put(t, s, late, "acknowledged")
	for s.journal.next < next {
		put(t, s, other, "v")
	}
	if s.journal.next != next {
		t.Fatal("too many frames", s.journal.next, next)
	}
	g := s.journal.at
	must(t, s.journal.end())
	put(t, s, other, "v")
	<-s.forest.built
	if !s.writeTables(t.Context()) || s.journal.collector.needed <= g.id {
		t.Fatal("the segment is still needed")
	}
	must(t, s.collectSegment(t.Context(), g))
	closeTest(t, s, d)
	if s = wantRefusedOrNoHint(t, path, before, target); s != nil {
		if m, _ := s.Marks(2); m == 0 && len(get(t, s, late).Record.Siblings) == 0 {
			t.Error("an acknowledged write is not found, without a mark")
		}
	}
}

// A directory of format 1 has two tables and no pieces. It is upgraded and closed without a commit. Then the manifest loses the second table.
func TestAnUpgradedIndexWithoutFramesDoesNotGoBack(t *testing.T) {
	path, o := t.TempDir(), Options{Partitions: 4}
	data := filepath.Join(path, dataName)
	m, err := newMarker("")
	must(t, err)
	d, err := OpenDir(path, "")
	must(t, errors.Join(err, d.Close(), makeDir(data)))
	var size int64
	for _, name := range []string{"early", "late"} {
		if info, err := os.Stat(filepath.Join(data, index.Manifest)); err == nil {
			size = info.Size()
		}
		x, err := index.Open(data, asInFormat1)
		must(t, err)
		b := x.Bulk()
		must(t, errors.Join(b.Set(metaKey(name), seal(metaMagic, name, []byte("x"))), b.Commit(), x.Close(closeLimit)))
	}
	m.Format, m.Store, m.CleanStop, m.Durability, m.Cluster = 1, true, true, Fsync.String(), "test"
	must(t, m.write(path))
	for range 2 {
		s, d := openTest(t, path, o)
		closeTest(t, s, d)
	}
	must(t, os.Truncate(filepath.Join(data, index.Manifest), size))
	if err := tryOpen(path, o); errors.Is(err, ErrDamaged) {
		t.Log(err)
		return
	}
	s, _ := openTest(t, path, o)
	if all, err := s.ListMeta("late"); len(all) != 1 {
		if m, _ := s.Marks(1); m == 0 {
			t.Errorf("a record of format 1 is gone, without a mark: %q, %v", all, err)
		}
	}
}

// The first run after an upgrade begins a segment without fsync, commits nothing to it, and stops. A power cut takes that segment, which nobody has synced.
func TestAnUpgradedDirectoryNeedsNoEmptySegment(t *testing.T) {
	path, o := unpack(t, "datadir-v1.tar.gz"), Options{Partitions: 4, Durability: OS}
	s, d := openTest(t, path, o)
	put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "k"}, noise("", savePositionEvery))
	must(t, errors.Join(s.journal.syncAll(), s.journal.end()))
	empty := s.journal.at.file.Name()
	closeTest(t, s, d)
	must(t, os.Remove(empty))
	if err := tryOpen(path, o); err != nil {
		t.Errorf("a whole directory is refused: %v", err)
	}
}

// failToBegin has a start fail where it begins a segment.
func failToBegin(t *testing.T, path string, id uint32) {
	t.Helper()
	obstacle := filepath.Join(path, journalName, segmentName(id))
	o := Options{Partitions: 4, segment: func(f segmentFile) segmentFile {
		must(t, os.MkdirAll(obstacle, 0o700))
		return f
	}}
	if tryOpen(path, o) == nil {
		t.Fatal("it opens")
	}
	must(t, os.Remove(obstacle))
}

// damageLast commits a frame, kills the store and damages that frame. It returns the image, and the segment that is to follow.
func damageLast(t *testing.T, s *Store, d *Dir) (string, uint32) {
	t.Helper()
	id, last := s.journal.at.id, s.journal.at.end.Load()
	put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "other"}, "last")
	path := killed(t, s, d)
	flipBit(t, filepath.Join(path, journalName, segmentName(id)), last+frameHeader+20)
	return path, id + 1
}

// As TestASecondLossHidesNoFirstOne. The start that finds a third loss fails.
func TestAFailedThirdStartHidesNoFirstLoss(t *testing.T) {
	t.Parallel()
	for _, fails := range []bool{false, true} {
		t.Run(fmt.Sprint("fails ", fails), func(t *testing.T) {
			o := Options{Partitions: 4}
			k, target := replica.Key{Partition: 1, Bucket: "b", Key: "deleted"}, ring.NodeID{9}
			s, d := openTest(t, t.TempDir(), o)
			for s.journal.at.end.Load() < sectors {
				put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "other"}, "v")
			}
			closeTest(t, s, d)
			s, d = openTest(t, d.Path(), o)
			_, err := s.PutHint(t.Context(), target, k, peerObject(7, 1, "secret"), 0)
			must(t, err)
			path := killed(t, s, d)
			before, err := os.ReadFile(filepath.Join(path, dataName, index.Manifest))
			must(t, err)
			s, d = openTest(t, path, Options{Partitions: 4, segment: func(f segmentFile) segmentFile { return badSector{f, sectors} }})
			healAndReap(t, s, k)
			path, _ = damageLast(t, s, d)
			s, d = openTest(t, path, o)
			path, next := damageLast(t, s, d)
			if fails {
				failToBegin(t, path, next)
			} else {
				must(t, tryOpen(path, o))
			}
			wantRefusedOrNoHint(t, path, before, target)
		})
	}
}
