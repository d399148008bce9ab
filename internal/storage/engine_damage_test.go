package storage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

// flipBit changes one bit of a file.
func flipBit(tb testing.TB, path string, offset int64) {
	tb.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		tb.Fatal(err)
	}
	defer f.Close()
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, offset); err != nil {
		tb.Fatal(err)
	}
	b[0] ^= 1
	if _, err := f.WriteAt(b, offset); err != nil {
		tb.Fatal(err)
	}
}

// framesOf lists where the frames of a segment's file begin.
func framesOf(t *testing.T, segment string) []int {
	t.Helper()
	b, err := os.ReadFile(segment)
	if err != nil {
		t.Fatal(err)
	}
	return frameOffsets(t, b)
}

// extentOfKey tells where the journal has the value of a key.
func extentOfKey(t *testing.T, s *Store, k replica.Key) extent {
	t.Helper()
	key := record.EncodeKey(s.at(k))
	txn := s.index.Snapshot()
	defer txn.Discard()
	e, _, err := txn.Get(key)
	x, found := extentOf(key, e.Value)
	if err != nil || !found {
		t.Fatalf("%v: %+v, %v", k, x, err)
	}
	return x.extent
}

// wantMark checks that a key is there, or its partition marked as damaged.
func wantMark(t *testing.T, s *Store, k replica.Key) {
	t.Helper()
	st := get(t, s, k)
	if mark, _ := s.Marks(k.Partition); !st.Found && mark != replica.MarkDamaged {
		t.Errorf("the acknowledged write of %v is \"not found\", and its partition has mark %v", k, mark)
	}
}

// Before badger has its first table, it knows no position in the journal. Damage of the very first frame is noticed all the same.
func TestDamagedFirstFrame(t *testing.T) {
	image, segment := crashed(t, 30)
	flipBit(t, segment, int64(framesOf(t, segment)[0])+100)
	s, _ := openTest(t, image, Options{Partitions: 8})
	wantMark(t, s, replica.Key{Partition: 0, Bucket: "b", Key: "0"})
}

// In a segment of an earlier release, only the header has the salt of the frames.
func TestDamagedHeaderOfAnEarlierRelease(t *testing.T) {
	image, segment := crashed(t, 30)
	m, _, err := readMarker(image)
	if err != nil {
		t.Fatal(err)
	}
	m.JournalSeed = 0
	if err := m.write(image); err != nil {
		t.Fatal(err)
	}
	whole := t.TempDir()
	copyDir(t, image, whole)
	s, _ := openTest(t, whole, Options{Partitions: 8})
	if mark, _ := s.Marks(0); !get(t, s, replica.Key{Partition: 0, Bucket: "b", Key: "0"}).Found || mark != 0 {
		t.Errorf("a segment without damage: mark %v", mark)
	}
	flipBit(t, segment, 9)
	s, _ = openTest(t, image, Options{Partitions: 8})
	wantMark(t, s, replica.Key{Partition: 0, Bucket: "b", Key: "0"})
}

// One bit of a commit with many records costs one of them, also when badger has none of the commit yet. Exchanges see which.
func TestDamagedCommitOfManyRecords(t *testing.T) {
	const keys = 200
	for _, last := range []bool{false, true} {
		t.Run(fmt.Sprintf("last of its segment: %v", last), func(t *testing.T) {
			path, image := t.TempDir(), t.TempDir()
			s, _ := openTest(t, path, Options{Partitions: 4})
			put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "first"}, "v")
			putTogether(t, s, keys)
			damaged := extentOfKey(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "50"})
			if last {
				endSegment(t, s)
			}
			put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "last"}, "v") // so the commit was not cut short
			copyDir(t, path, image)
			flipBit(t, filepath.Join(image, journalName, segmentName(damaged.Segment)), int64(damaged.Offset)+500)
			s, _ = openTest(t, image, Options{Partitions: 4})
			unread := 0
			for i := range keys {
				if st, err := s.Get(replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint(i)}); err != nil || !st.Found || st.Incomplete {
					unread++
				}
			}
			if mark, _ := s.Marks(1); unread != 1 || mark != replica.MarkDamaged {
				t.Errorf("%d records cannot be read, mark %v", unread, mark)
			}
			keys, _, _, err := s.Keys(t.Context(), 1, -1, replica.Cursor{}, 0)
			shown := slices.DeleteFunc(keys, func(e replica.KeyEntry) bool { return !e.Incomplete && !e.Corrupt })
			if err != nil || len(shown) != 1 || shown[0].Key != "50" {
				t.Errorf("listed as damaged: %+v, %v", shown, err)
			}
		})
	}
}

// Sums and listings go by headers, so whoever meets a value that cannot be read says so.
func TestADamagedValueIsReported(t *testing.T) {
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	path := t.TempDir()
	var reported []replica.Key
	s, d := openTest(t, path, Options{Partitions: 2, CacheBytes: -1, Corrupt: func(k replica.Key) { reported = append(reported, k) }})
	defer closeTest(t, s, d)
	if _, err := s.Merge(t.Context(), k, peerObject(7, 1, noise("v", 1000)), replica.MergeOptions{}); err != nil {
		t.Fatal(err)
	}
	<-s.forest.built
	at := extentOfKey(t, s, k)
	flipBit(t, filepath.Join(path, journalName, segmentName(at.Segment)), int64(at.Offset)+500)
	for name, meet := range map[string]func() error{
		"read":    func() error { _, err := s.Get(k); return err },
		"recount": func() error { _, err := s.Recount(t.Context(), 1); return err },
	} {
		reported = nil
		if err := meet(); err != nil && !errors.Is(err, ErrCorrupt) || !slices.Equal(reported, []replica.Key{k}) {
			t.Errorf("%s: reported %v, %v", name, reported, err)
		}
	}
	// What comes next is stored, but what the damaged record held beside it may be missing.
	if _, err := s.Merge(t.Context(), k, peerObject(8, 1, "w"), replica.MergeOptions{}); err != nil {
		t.Fatal(err)
	}
	reported = nil
	if got, err := s.Get(k); err != nil || !got.Incomplete || !slices.Equal(reported, []replica.Key{k}) {
		t.Errorf("an incomplete record: reported %v, %+v, %v", reported, got, err)
	}
}

// A client's write replaces a damaged record that no other node can heal. Others leave it to a replica that knows what it replaces.
func TestAWriteReplacesADamagedRecordThatNobodyHeals(t *testing.T) {
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	for _, alone := range []bool{false, true} {
		for _, incomplete := range []bool{false, true} {
			path := t.TempDir()
			s, _ := openTest(t, path, Options{Partitions: 2, Alone: func(asked replica.Key) bool { return alone && asked == k }})
			put(t, s, k, noise("v", 1000))
			at := extentOfKey(t, s, k)
			flipBit(t, filepath.Join(path, journalName, segmentName(at.Segment)), int64(at.Offset)+500)
			if incomplete {
				s.cache.Clear()
				if _, err := s.Merge(t.Context(), k, peerObject(8, 1, "from a hint"), replica.MergeOptions{}); err != nil {
					t.Fatal(err)
				}
			}
			if _, _, err := s.Mint(t.Context(), k, vclock.Write{Value: []byte(noise("", 9<<20))}, nil); err == nil {
				t.Error("a value that is too large is stored")
			}
			if st, err := s.Get(k); err == nil && !st.Incomplete {
				t.Errorf("a write that was refused has left %+v", st)
			}
			_, _, err := s.Mint(t.Context(), k, vclock.Write{Value: []byte("w")}, nil)
			if !alone {
				if !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrIncomplete) {
					t.Errorf("incomplete %v: others may know more, and a write says %v", incomplete, err)
				}
				continue
			}
			st, readErr := s.Get(k)
			if err != nil || readErr != nil || st.Incomplete || !slices.ContainsFunc(st.Record.Siblings, func(s vclock.Sibling) bool { return string(s.Value) == "w" }) {
				t.Errorf("incomplete %v: written %v; read %+v, %v", incomplete, err, st, readErr)
			}
		}
	}
}

// The same holds for a first segment that is lost.
func TestLostFirstSegment(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 8})
	for i := range 10 {
		put(t, s, replica.Key{Partition: i % 8, Bucket: "b", Key: fmt.Sprint(i)}, noise("v", 1000))
		if i == 4 {
			endSegment(t, s)
		}
	}
	copyDir(t, path, image)
	if err := os.Remove(filepath.Join(image, journalName, segmentName(1))); err != nil {
		t.Fatal(err)
	}
	s, _ = openTest(t, image, Options{Partitions: 8})
	wantMark(t, s, replica.Key{Partition: 0, Bucket: "b", Key: "0"})
}

// A clean stop cuts nothing short, also on a full disk. So what cannot be read at the journal's end is damage, and no older value takes its place.
func TestDamagedEndAfterACleanStop(t *testing.T) {
	for _, full := range []bool{false, true} {
		path := t.TempDir()
		s, d := openTest(t, path, Options{Partitions: 8})
		k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
		put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "other"}, noise("v", 1000))
		put(t, s, k, noise("1", 1000))
		put(t, s, k, noise("2", 1000))
		segment, end := filepath.Join(path, journalName, segmentName(s.journal.at.id)), s.journal.at.end.Load()
		s.journal.at.file = fullFile{s.journal.at.file, &full}
		closeTest(t, s, d)
		overwrite(t, segment, end-1024, make([]byte, 1024)) // the last value, as a crash could leave it
		s, _ = openTest(t, path, Options{Partitions: 8})
		st, err := s.Get(k)
		if mark, _ := s.Marks(1); err == nil && mark != replica.MarkDamaged {
			t.Errorf("full disk: %v. The value \"2…\" is damaged: found %v, value %.3q…, mark %v", full, st.Found, st.Record.Siblings[0].Value, mark)
		}
	}
}

// A crash does not shorten a segment to less than what badger knows of it.
func TestSegmentShorterThanBadgerKnows(t *testing.T) {
	t.Parallel()
	path, image := t.TempDir(), t.TempDir()
	s, d := openTest(t, path, Options{Partitions: 8})
	put(t, s, replica.Key{Partition: 0, Bucket: "b", Key: "a"}, noise("v", 1000))
	closeTest(t, s, d)
	s, _ = openTest(t, path, Options{Partitions: 8, tune: smallMemTables})
	for i := 0; s.index.Usage().Tables < 2<<20; i++ {
		put(t, s, replica.Key{Partition: i % 8, Bucket: "b", Key: fmt.Sprint(i)}, noise("v", 100))
	}
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "last"}, "v")
	short := segmentName(s.journal.at.id)
	for range 2 { // also with a segment behind it
		copyDir(t, path, image)
		if err := os.Truncate(filepath.Join(image, journalName, short), 1000); err != nil {
			t.Fatal(err)
		}
		damaged, d := openTest(t, image, Options{Partitions: 8})
		wantMark(t, damaged, replica.Key{Partition: 1, Bucket: "b", Key: "last"})
		closeTest(t, damaged, d)
		endSegment(t, s)
		put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "behind"}, "v")
		image = t.TempDir()
	}
}

// logHook calls f when a line with this text is logged.
type logHook struct {
	slog.Handler
	text string
	f    func()
}

func (h logHook) Enabled(context.Context, slog.Level) bool { return true }
func (h logHook) WithAttrs([]slog.Attr) slog.Handler       { return h }
func (h logHook) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, h.text) {
		h.f()
	}
	return nil
}

// While the store opens, badger may write a table that has what follows a damage. The damage is known also to the start after a process
// that was killed then.
func TestDamageIsKnownAfterAKillWhileOpening(t *testing.T) {
	path, image, killed := t.TempDir(), t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 8})
	spySync(s, func(segmentFile) error { return nil }) // only to be fast
	const writes = 10_000
	for i := range writes {
		put(t, s, replica.Key{Partition: i % 8, Bucket: "b", Key: fmt.Sprint(i)}, noise("v", 100))
	}
	copyDir(t, path, image)
	segment := filepath.Join(image, journalName, segmentName(s.journal.at.id))
	flipBit(t, segment, int64(framesOf(t, segment)[1000])+60)

	log := slog.New(logHook{slog.DiscardHandler, "a part of the journal cannot be read", func() {
		poll.Eventually(t, 20*time.Second, "badger writes a table", func() bool {
			first, _, err := index.Memtables(filepath.Join(image, dataName))
			return err == nil && first > 1
		})
		copyDir(t, image, killed)
	}})
	first, d := openTest(t, image, Options{Partitions: 8, Logger: log, tune: smallMemTables})
	if mark, _ := first.Marks(1000 % 8); mark != replica.MarkDamaged {
		t.Fatalf("the start that is not killed: mark %v", mark)
	}
	closeTest(t, first, d)

	second, _ := openTest(t, killed, Options{Partitions: 8})
	for i := range writes {
		wantMark(t, second, replica.Key{Partition: i % 8, Bucket: "b", Key: fmt.Sprint(i)})
	}
}

// Once the copies were repaired, a later crash does not have them marked again because of the old damage.
func TestRepairedDamageIsNotFoundAgain(t *testing.T) {
	image, segment := crashed(t, 30)
	flipBit(t, segment, int64(framesOf(t, segment)[9])+100)
	for crash := range 3 {
		s, _ := openTest(t, image, Options{Partitions: 8})
		mark, since := s.Marks(3)
		if (mark == replica.MarkDamaged) != (crash == 0) {
			t.Errorf("crash %d: partition 3 has mark %v", crash, mark)
		}
		if err := s.ClearMark(t.Context(), 3, mark, since); err != nil {
			t.Fatal(err)
		}
		put(t, s, replica.Key{Partition: 3, Bucket: "b", Key: fmt.Sprint("after", crash)}, "v")
		next := t.TempDir()
		copyDir(t, image, next)
		image = next
	}
}

// With little room left, a store with a damaged journal opens, and badger writes no table that does not fit: that would end the process.
func TestDamageOnAFullDisk(t *testing.T) {
	image, segment := crashed(t, 30)
	flipBit(t, segment, int64(framesOf(t, segment)[9])+100)
	free := uint64(diskguard.Slack / 4)
	s, _ := openTest(t, image, Options{Partitions: 8, Statfs: func(string) (uint64, uint64, error) { return free, 100 << 30, nil }})
	if mark, _ := s.Marks(3); mark != replica.MarkDamaged {
		t.Errorf("mark %v", mark)
	}
	if first, _, err := index.Memtables(filepath.Join(image, dataName)); err != nil || first > 1 {
		t.Errorf("with %d MiB free, badger has written a memtable: %v", free>>20, err)
	}
}

// A crash may cut short a value that a client has filled with what looks like frames. The search for frames behind it reads not much more
// than the segment has.
func TestSearchInAValueOfFrames(t *testing.T) {
	const size = 1 << 20
	for name, number := range map[string]uint64{"any number": 1 << 60, "a possible number": 3} {
		t.Run(name, func(t *testing.T) {
			g := &segment{id: 1, salt: 7, file: &memorySegment{}}
			fake := binary.BigEndian.AppendUint32([]byte(frameMagic), size/2)
			fake = append(binary.BigEndian.AppendUint64(fake, number), "checksum"...)
			for at, part := range map[int64]string{0: string(g.header(1)), segmentHeader + 100: strings.Repeat(string(fake), size/len(fake))} {
				if _, err := g.file.WriteAt([]byte(part), at); err != nil {
					t.Fatal(err)
				}
			}
			f := &frames{g: g, offset: segmentHeader}
			if _, err := f.open(); err != nil {
				t.Fatal(err)
			}
			if frame, err := f.read(); frame != nil || err == nil {
				t.Errorf("found a frame of %d bytes: %v", len(frame), err)
			}
			if most := mostWasted + size; f.wasted > most {
				t.Errorf("%d bytes were checked", f.wasted)
			}
			if possible := number < size; f.skipped != possible {
				t.Errorf("given up: %v", f.skipped)
			}
		})
	}
}

// Frames behind the damaged begin of a segment are found, however many are missing before the segment.
func TestDamagedHeaderBehindALostSegment(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 8})
	spySync(s, func(segmentFile) error { return nil }) // only to be fast
	for i := range 1000 {
		put(t, s, replica.Key{Partition: 0, Bucket: "b", Key: fmt.Sprint("lost", i)}, "v")
	}
	endSegment(t, s)
	for i := range 20 {
		put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint(i)}, noise("v", 1000))
	}
	copyDir(t, path, image)
	if err := os.Remove(filepath.Join(image, journalName, segmentName(1))); err != nil {
		t.Fatal(err)
	}
	segment := filepath.Join(image, journalName, segmentName(2))
	flipBit(t, segment, 9)
	flipBit(t, segment, segmentHeader)
	s, _ = openTest(t, image, Options{Partitions: 8})
	lost := 0
	for i := range 20 {
		if !get(t, s, replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint(i)}).Found {
			lost++
		}
	}
	if lost > 1 {
		t.Errorf("%d records are lost, the damage has hit one", lost)
	}
}

// The journal's first commit for a bucket has its name. A later one has replaced the record, so that nothing else is missing.
func TestNoDamageHidesABucket(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 4})
	put(t, s, replica.Key{Partition: 2, Bucket: "a", Key: "first"}, "v")
	from := s.journal.at.end.Load()
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "k"}, "1")
	to := s.journal.at.end.Load()
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "k"}, "2")
	copyDir(t, path, image)
	journalDamage{extentInFile{segmentName(s.journal.at.id), from, to}, "zeros"}.apply(t, image)
	s, _ = openTest(t, image, Options{Partitions: 4})
	<-s.forest.built
	if names := s.Buckets(); !slices.Equal(names, []string{"a", "b"}) || !get(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "k"}).Found {
		t.Errorf("there are keys in the buckets a and b, and it lists %q", names)
	}
}

// The names of the buckets that have partitions of their own are committed once. The cluster's layout knows them, too.
func TestNoDamageMovesABucket(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 4})
	from := s.journal.at.end.Load()
	if err := s.Number(t.Context(), []string{"b"}); err != nil {
		t.Fatal(err)
	}
	to := s.journal.at.end.Load()
	k := replica.Key{Partition: 4 + 1, Bucket: "b", Key: "k"}
	put(t, s, k, "v")
	copyDir(t, path, image)
	journalDamage{extentInFile{segmentName(s.journal.at.id), from, to}, "zeros"}.apply(t, image)
	o := Options{Partitions: 4, Numbered: []string{"b"}}
	for range 2 {
		s, d := openTest(t, image, o)
		if st := get(t, s, k); !st.Found || !slices.Equal(s.Numbered(), []string{"b"}) {
			t.Errorf("the key is found: %v, buckets with partitions of their own: %q", st.Found, s.Numbered())
		}
		if mark, _ := s.Marks(k.Partition); mark != replica.MarkDamaged {
			t.Errorf("its partition has mark %v", mark)
		}
		closeTest(t, s, d)
		o.Numbered = nil
	}
}
