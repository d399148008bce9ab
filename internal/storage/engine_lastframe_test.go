package storage

import (
	"bytes"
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

// wantValueOrDoubt checks that a key has a value, or that the store says that it may not.
func wantValueOrDoubt(t *testing.T, s *Store, k replica.Key, value string) {
	t.Helper()
	st, err := s.Get(k)
	if mark, _ := s.Marks(k.Partition); err != nil || st.Incomplete || mark&replica.MarkDamaged != 0 {
		return
	}
	if !st.Found {
		t.Errorf("%q was acknowledged, and is \"not found\" without a mark", k.Key)
	} else if got := string(st.Record.Siblings[0].Value); got != value {
		t.Errorf("%q has %.12q without a mark, %.12q was acknowledged", k.Key, got, value)
	}
}

// badger's tables have the last commit, whole. Its frame is damaged. The start puts the commit before it over it, and must say so.
func TestADamagedLastFrameBringsNoOlderValue(t *testing.T) {
	for _, size := range []int{10, 1000} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			path, image := t.TempDir(), t.TempDir()
			s, _ := openTest(t, path, Options{Partitions: 4})
			k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
			put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "first"}, "v")
			put(t, s, k, "old"+noise("1", size))
			last := s.journal.at.end.Load()
			put(t, s, k, "new"+noise("2", size))
			if err := s.flush(t.Context()); err != nil {
				t.Fatal(err)
			}
			copyDir(t, path, image)
			flipBit(t, filepath.Join(image, journalName, segmentName(s.journal.at.id)), last+16) // the frame's checksum
			s, _ = openTest(t, image, Options{Partitions: 4})
			wantValueOrDoubt(t, s, k, "new"+noise("2", size))
		})
	}
}

// With Fsync, a crash cuts short one frame at most. Damage that reaches over several frames at the end is no such thing.
func TestDamageOfSeveralLastFrames(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 4})
	key := func(i int) replica.Key { return replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint(i)} }
	var ends []int64
	for i := range 30 {
		put(t, s, key(i), "v")
		ends = append(ends, s.journal.at.end.Load())
	}
	copyDir(t, path, image)
	// From the middle of the last frame but one to the header of the last, whose magic, length and number stay.
	segment := filepath.Join(image, journalName, segmentName(s.journal.at.id))
	flipBit(t, segment, ends[28]-1)
	flipBit(t, segment, ends[28]+16)
	s, _ = openTest(t, image, Options{Partitions: 4})
	wantValueOrDoubt(t, s, key(28), "v")
}

// A store was opened in the directory, so its journal had a segment.
func TestOnlySegmentIsLost(t *testing.T) {
	image, segment := crashed(t, 30)
	if err := errors.Join(index.RemoveLogs(filepath.Join(image, dataName)), os.Remove(segment)); err != nil { // a power cut may take the logs
		t.Fatal(err)
	}
	s, _ := openTest(t, image, Options{Partitions: 8})
	wantMark(t, s, replica.Key{Partition: 0, Bucket: "b", Key: "0"})
}

// watchedWrites notes whether a place of a file is written.
type watchedWrites struct {
	segmentFile
	at      int64
	written *bool
}

func (f watchedWrites) WriteAt(b []byte, offset int64) (int, error) {
	*f.written = *f.written || offset <= f.at && f.at < offset+int64(len(b))
	return f.segmentFile.WriteAt(b, offset)
}

// After a failed fsync, Linux keeps the pages in its cache as clean ones: reads show them, and no later fsync writes them. The node is restarted, as
// it asks for, and acknowledges the same write. Then the power fails.
func TestFailedSyncIsWrittenAgainAfterARestart(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, d := openTest(t, path, Options{Partitions: 4})
	k, o := replica.Key{Partition: 1, Bucket: "b", Key: "k"}, peerObject(7, 1, "value")
	put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "first"}, "v")
	from := s.journal.at.end.Load()
	spySync(s, func(segmentFile) error { return syscall.EIO })
	if _, err := s.Merge(t.Context(), k, o, replica.MergeOptions{}); !errors.Is(err, ErrCommit) {
		t.Fatal(err)
	}
	unwritten := extentInFile{segmentName(s.journal.at.id), from, s.journal.at.end.Load()}
	restarted := t.TempDir()
	copyDir(t, path, restarted) // what the page cache shows
	closeTest(t, s, d)

	again := false
	s, _ = openTest(t, restarted, Options{Partitions: 4, segment: func(f segmentFile) segmentFile { return watchedWrites{f, from, &again} }})
	ack, err := s.Merge(t.Context(), k, o, replica.MergeOptions{})
	if err != nil || !ack.Fsynced {
		t.Fatal(ack, err)
	}
	copyDir(t, restarted, image)
	if !again {
		journalDamage{unwritten, "zeros"}.apply(t, image)
	}
	s, _ = openTest(t, image, Options{Partitions: 4})
	wantValueOrDoubt(t, s, k, "value")
}

// lastFrame returns a segment's salt, and a frame of some size with zeros behind it.
func lastFrame(t *testing.T, size int) (salt uint64, frame, rest []byte) {
	t.Helper()
	u := update{}
	u.note(changeSet, []byte("key"), bytes.Repeat([]byte("v"), size), 0)
	if err := u.seal(position{1, segmentHeader, 1}, 7); err != nil {
		t.Fatal(err)
	}
	return 7, u.frame, append(bytes.Clone(u.frame), make([]byte, 8192)...)
}

// No flipped bit of a last frame passes for a commit that was cut short, wherever the frame begins.
func TestAFlippedBitIsNoCommitThatWasCutShort(t *testing.T) {
	salt, frame, rest := lastFrame(t, 600)
	for _, offset := range []int64{segmentHeader, 508, 512} {
		for bit := range 8 * len(frame) {
			b := bytes.Clone(rest)
			b[bit/8] ^= 1 << (bit % 8)
			if isCutShort(b, offset, salt) || isCutShort(b[:len(frame)], offset, salt) {
				t.Fatalf("bit %d of a frame at %d", bit, offset)
			}
		}
	}
}

// Whichever sectors of a commit a crash leaves unwritten, and wherever the file ends, that is no damage.
func TestUnwrittenSectorsAreNoDamage(t *testing.T) {
	salt, frame, rest := lastFrame(t, 1100)
	for offset := range leastSector {
		sectors := (offset + len(frame) + leastSector - 1) / leastSector
		for missing := range 1 << sectors {
			b := bytes.Clone(rest)
			for i := range frame {
				if missing>>((offset+i)/leastSector)&1 == 1 {
					b[i] = 0
				}
			}
			for _, end := range []int{1, frameHeader, 2*leastSector - offset, len(b)} {
				if (missing != 0 || end < len(frame)) && !isCutShort(b[:end], int64(offset), salt) {
					t.Fatalf("a frame at %d without the sectors %b, of which the file has %d bytes", offset, missing, end)
				}
			}
		}
	}
}

func overwrite(t *testing.T, path string, offset int64, b []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(b, offset); err != nil {
		t.Fatal(err)
	}
}

// oldThenNew leaves a crash image whose last frame, which is at begin, replaces the value of k.
func oldThenNew(t *testing.T, k replica.Key, value string) (image, segment string, begin int64) {
	t.Helper()
	path, image := t.TempDir(), t.TempDir()
	s, d := openTest(t, path, Options{Partitions: 4})
	put(t, s, k, "old")
	begin = s.journal.at.end.Load()
	put(t, s, k, value)
	segment = filepath.Join(image, journalName, segmentName(s.journal.at.id))
	copyDir(t, path, image)
	closeTest(t, s, d)
	return image, segment, begin
}

// What a start salvages is in the memtable only. If no table gets it, the next start must salvage it again, or mark again.
func TestSalvagedRecordsOutliveASecondKill(t *testing.T) {
	t.Parallel()
	for _, last := range []bool{false, true} {
		t.Run(fmt.Sprint("last frame ", last), func(t *testing.T) {
			path, image, second := t.TempDir(), t.TempDir(), t.TempDir()
			k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
			s, _ := openTest(t, path, Options{Partitions: 4})
			put(t, s, k, "old")
			begin := s.journal.at.end.Load()
			put(t, s, k, "new")
			peers := get(t, s, k).Record.Object
			if !last {
				put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "later"}, "v")
			}
			copyDir(t, path, image)
			flipBit(t, filepath.Join(image, journalName, segmentName(s.journal.at.id)), begin+16)

			var free atomic.Uint64
			free.Store(12 << 20) // enough to open, too little for a table
			s, _ = openTest(t, image, Options{Partitions: 4, Statfs: func(string) (uint64, uint64, error) { return free.Load(), 100 << 30, nil }})
			if !s.MayHaveLost() {
				t.Fatal("the damage was not noticed")
			}
			free.Store(50 << 30)
			poll.Eventually(t, 20*time.Second, "the partition is repaired", func() bool {
				_, err := s.Merge(t.Context(), k, peers.Clone(), replica.MergeOptions{})
				mark, since := s.Marks(1)
				return err == nil && s.ClearMark(t.Context(), 1, mark, since) == nil
			})
			wantValueOrDoubt(t, s, k, "new")
			copyDir(t, image, second)
			s, _ = openTest(t, second, Options{Partitions: 4})
			wantValueOrDoubt(t, s, k, "new")
		})
	}
}

// A crash leaves zeros in a header, never other bytes.
func TestGarbageInTheLastHeader(t *testing.T) {
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	for _, n := range []int{8, 24, 100} {
		t.Run(fmt.Sprint(n, " bytes"), func(t *testing.T) {
			image, segment, begin := oldThenNew(t, k, "new")
			overwrite(t, segment, begin, bytes.Repeat([]byte{0xa5}, n))
			s, _ := openTest(t, image, Options{Partitions: 4})
			wantValueOrDoubt(t, s, k, "new")
		})
	}
}

// The process is killed when it has made the file of the next segment. The frame before is damaged.
func TestDamagedLastFrameBeforeAnEmptySegment(t *testing.T) {
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	image, segment, begin := oldThenNew(t, k, "new")
	flipBit(t, segment, begin+16)
	if err := os.WriteFile(filepath.Join(image, journalName, segmentName(2)), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s, _ := openTest(t, image, Options{Partitions: 4})
	wantValueOrDoubt(t, s, k, "new")
}

// A file system that copies on write needs room to write a frame again. Nothing is lost by that.
func TestNoRoomToWriteTheLastFrameAgain(t *testing.T) {
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	image, _, _ := oldThenNew(t, k, "new")
	full := true
	d, err := OpenDir(image, "test")
	if err != nil {
		t.Fatal(err)
	}
	if s, err := Open(d, Options{Partitions: 4, segment: func(f segmentFile) segmentFile { return fullFile{f, &full} }}); err == nil {
		closeTest(t, s, d)
	}
	d.Close()
	s, _ := openTest(t, image, Options{Partitions: 4})
	if mark, _ := s.Marks(1); mark != 0 {
		t.Errorf("a whole journal has mark %v", mark)
	}
}

// One bit of the last acknowledged frame is flipped, and the power fails during the next commit, of which one sector stays unwritten.
func TestFlippedBitBeforeATornCommit(t *testing.T) {
	for _, torn := range []string{"end unwritten", "middle unwritten"} {
		t.Run(torn, func(t *testing.T) {
			path, image := t.TempDir(), t.TempDir()
			s, _ := openTest(t, path, Options{Partitions: 4})
			k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
			put(t, s, k, "old")
			acked := s.journal.at.end.Load()
			put(t, s, k, "new")
			next := s.journal.at.end.Load()
			put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "in flight"}, noise("v", 12000))
			end := s.journal.at.end.Load()
			copyDir(t, path, image)
			segment := filepath.Join(image, journalName, segmentName(1))
			flipBit(t, segment, (acked+next)/2)
			if torn == "end unwritten" {
				overwrite(t, segment, 4096, make([]byte, end-4096))
			} else {
				overwrite(t, segment, 4096, make([]byte, 4096))
			}
			s, _ = openTest(t, image, Options{Partitions: 4})
			wantValueOrDoubt(t, s, k, "new")
		})
	}
}

// Power cuts one after the other, during commits and while a segment is begun, with and without tables that are ahead: nothing is marked or refused.
func TestHealthyCrashesMarkNothing(t *testing.T) {
	t.Parallel()
	path, o := t.TempDir(), Options{Partitions: 4}
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	for i := range 16 {
		s, d := openTest(t, path, o)
		if s.MayHaveLost() || s.MayHaveLostRounds() {
			t.Fatalf("start %d marks", i)
		}
		if i > 0 {
			wantValueOrDoubt(t, s, k, fmt.Sprint(i-1))
		}
		put(t, s, k, fmt.Sprint(i))
		if i&1 != 0 {
			collectAll(t, s)
		}
		g := s.journal.at
		from := g.end.Load()
		put(t, s, k, noise("x", 3000))
		image := t.TempDir()
		copyDir(t, path, image)
		segment := filepath.Join(image, journalName, segmentName(g.id))
		boundary := (from/leastSector + 1) * leastSector
		switch i >> 1 & 3 {
		case 0:
			overwrite(t, segment, from, make([]byte, boundary-from))
		case 1:
			overwrite(t, segment, boundary, make([]byte, leastSector))
		case 2:
			overwrite(t, segment, boundary, make([]byte, 4096))
		case 3:
			if err := os.Truncate(segment, boundary); err != nil {
				t.Fatal(err)
			}
		}
		if i&8 != 0 {
			if err := os.WriteFile(filepath.Join(image, journalName, segmentName(g.id+1)), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		closeTest(t, s, d)
		path = image
	}
}
