package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/storage/index"

	"github.com/dunlindb/dunlin/vclock"
)

// spySync calls f for each segment that is to be synced, in place of the sync.
func spySync(s *Store, f func(segmentFile) error) {
	s.journal.mu.Lock()
	defer s.journal.mu.Unlock()
	s.journal.sync = f
}

// powerCut makes what a power cut leaves of a live store: of the journal what was synced, in bytes of each segment, and of badger what
// is in its tables.
func powerCut(tb testing.TB, path string, synced map[string]int64) string {
	tb.Helper()
	image := tb.TempDir()
	copyDir(tb, path, image)
	if err := index.RemoveLogs(filepath.Join(image, dataName)); err != nil {
		tb.Fatal(err)
	}
	segments, err := filepath.Glob(filepath.Join(image, journalName, "*"))
	if err != nil {
		tb.Fatal(err)
	}
	for _, name := range segments {
		if err := os.Truncate(name, synced[filepath.Base(name)]); err != nil {
			tb.Fatal(err)
		}
	}
	return image
}

// What was acknowledged survives a power cut, whatever of it badger had in its tables, over several segments and starts.
func TestPowerCutKeepsWhatWasAcknowledged(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	acked := make(map[replica.Key]string)
	synced := make(map[string]int64)
	rounds := tier.Share(3)
	for round := range rounds {
		s, d := openTest(t, path, Options{tune: smallMemTables, Partitions: 8})
		for id, g := range *s.journal.segments.Load() {
			synced[segmentName(id)] = g.end.Load()
		}
		spySync(s, func(f segmentFile) error {
			synced[filepath.Base(f.Name())] = segmentHeader
			if g := s.journal.at; g.file == f {
				synced[filepath.Base(f.Name())] = g.end.Load()
			}
			return nil
		})
		tables := uint64(0)
		for i := 0; tables == 0 || i < 3000; i++ {
			k := replica.Key{Partition: i % 8, Bucket: "b", Key: fmt.Sprint(i % 5000)}
			value := fmt.Sprintf("%d-%d-%s", round, i, noise("v", i%7*100))
			if i%100 == 0 {
				value += noise("large", 1500<<10)
			}
			put(t, s, k, value)
			if acked[k] = value; i%100 == 0 {
				tables = s.index.Usage().Tables
			}
		}
		image := powerCut(t, path, synced)
		again, ad := openTest(t, image, Options{Partitions: 8})
		if again.lost {
			t.Error("the journal is said to lack something")
		}
		for k, value := range acked {
			if st := get(t, again, k); !st.Found || string(st.Record.Siblings[0].Value) != value {
				t.Fatalf("round %d: acknowledged %v is gone or another: %v", round, k, st.Found)
			}
		}
		closeTest(t, again, ad)
		spySync(s, segmentFile.Sync)
		closeTest(t, s, d)
	}
}

// A segment that cannot be synced fails the write, and all later ones: nobody knows what of it is on the disk.
func TestJournalThatIsNotSynced(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{})
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	put(t, s, k, "1")
	broken := errors.New("broken")
	spySync(s, func(segmentFile) error { return broken })
	if _, _, err := s.Mint(t.Context(), k, vclock.Write{Value: []byte("2")}, nil); !errors.Is(err, ErrCommit) || !errors.Is(err, broken) {
		t.Errorf("the write: %v", err)
	}
	if err := s.Healthy(); !errors.Is(err, ErrUnhealthy) {
		t.Errorf("healthy: %v", err)
	}
	spySync(s, segmentFile.Sync)
	if _, _, err := s.Mint(t.Context(), k, vclock.Write{Value: []byte("3")}, nil); !errors.Is(err, ErrUnhealthy) {
		t.Errorf("a later write: %v", err)
	}
}

// Nobody reads what a power cut could take back.
func TestReadsWaitForTheSync(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{})
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	first, _ := put(t, s, k, "1")
	syncing, release := make(chan struct{}, 1), make(chan struct{})
	spySync(s, func(f segmentFile) error {
		select {
		case syncing <- struct{}{}:
		default: // of a later sync, as Close has one
		}
		<-release
		return f.Sync()
	})
	second := vclock.Dot{Actor: first.Dot.Actor, Counter: first.Dot.Counter + 1}
	written := make(chan error, 1)
	go func() {
		m, _, err := s.Mint(t.Context(), k, vclock.Write{Value: []byte("2")}, nil)
		if m.Dot != second {
			err = errors.Join(err, fmt.Errorf("minted %v, want %v", m.Dot, second))
		}
		written <- err
	}()
	<-syncing
	for name, read := range map[string]func(replica.Key) (Stored, error){"Get": s.Get, "Peek": s.Peek} {
		if st, err := read(k); err != nil || !st.Record.Context.Covers(first.Dot) || st.Record.Context.Covers(second) {
			t.Errorf("%s while the write is synced: %+v, %v", name, st.Record, err)
		}
	}
	close(release)
	if err := <-written; err != nil {
		t.Fatal(err)
	}
	if st, err := s.Peek(k); err != nil || !st.Record.Context.Covers(second) {
		t.Errorf("after the write: %+v, %v", st.Record, err)
	}
}

// crashed makes an image of a killed store with these writes of one key each, and returns the path of its journal's segment.
func crashed(t *testing.T, writes int) (image, segment string) {
	t.Helper()
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 8})
	for i := range writes {
		put(t, s, replica.Key{Partition: i % 8, Bucket: "b", Key: fmt.Sprint(i)}, noise("v", 1000))
	}
	copyDir(t, path, image)
	return image, filepath.Join(image, journalName, segmentName(s.journal.at.id))
}

// frameOffsets lists where the frames of a segment begin, and where the last one ends.
func frameOffsets(t *testing.T, b []byte) (at []int) {
	t.Helper()
	for i := 0; ; {
		next := bytes.Index(b[i:], []byte(frameMagic))
		if next < 0 {
			break
		}
		at = append(at, i+next)
		i += next + int(uint32(b[i+next+4])<<24|uint32(b[i+next+5])<<16|uint32(b[i+next+6])<<8|uint32(b[i+next+7]))
	}
	if len(at) < 20 {
		t.Fatalf("%d frames", len(at))
	}
	return at
}

// A commit that was cut short was not acknowledged, and is no damage. Damage before the last commit is told, and everything
// behind it is there.
func TestDamagedJournal(t *testing.T) {
	const writes = 30
	for name, c := range map[string]struct {
		damage func(b []byte, at []int) []byte
		lost   bool
		gone   int
	}{
		"whole":           {func(b []byte, at []int) []byte { return b }, false, 0},
		"cut short":       {func(b []byte, at []int) []byte { return b[:at[len(at)-1]+500] }, false, 1},
		"cut in a header": {func(b []byte, at []int) []byte { return b[:at[len(at)-1]+9] }, false, 1},
		"torn": {func(b []byte, at []int) []byte {
			clear(b[at[len(at)-1]+300:])
			return b
		}, false, 1},
		"a bit in the middle": {func(b []byte, at []int) []byte { b[at[len(at)-9]+100] ^= 1; return b }, true, 1},
		"a length":            {func(b []byte, at []int) []byte { b[at[len(at)-9]+5] ^= 1; return b }, true, 0},
		"two magics":          {func(b []byte, at []int) []byte { b[at[len(at)-9]] ^= 1; b[at[len(at)-8]] ^= 1; return b }, true, 1},
		"the header":          {func(b []byte, at []int) []byte { b[9] ^= 1; return b }, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			image, segment := crashed(t, writes)
			b, err := os.ReadFile(segment)
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(segment, c.damage(b, frameOffsets(t, b)), 0o600); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				s, d := openTest(t, image, Options{Partitions: 8})
				if mark, _ := s.Marks(3); (mark == replica.MarkDamaged) != c.lost {
					t.Errorf("mark %v, want one: %v", mark, c.lost)
				}
				gone := 0
				for i := range writes {
					if st := get(t, s, replica.Key{Partition: i % 8, Bucket: "b", Key: fmt.Sprint(i)}); !st.Found {
						gone++
					}
				}
				if gone != c.gone {
					t.Errorf("%d writes are gone, want %d", gone, c.gone)
				}
				closeTest(t, s, d)
			}
		})
	}
}

// A value that was damaged in the journal is an error, and never another value or none.
func TestDamagedValueIsCorrupt(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{CacheBytes: -1})
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	put(t, s, k, noise("v", 1000))
	g := s.journal.at
	if _, err := g.file.WriteAt([]byte("x"), g.end.Load()-300); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Get(k); !errors.Is(err, ErrCorrupt) {
		t.Errorf("Get: %v", err)
	}
	if _, err := s.Digest(k); !errors.Is(err, ErrCorrupt) {
		t.Errorf("Digest: %v", err)
	}
}

// Whatever a segment holds, it is read to its end, and no change reaches beyond its frame.
func FuzzSegment(f *testing.F) {
	u := update{}
	u.note(changeSet, []byte("key"), []byte("value"), 7)
	u.frame = append(u.frame, "payload"...)
	u.note(changeDelete, []byte("key"), nil, 0)
	f.Add(u.frame, true)
	f.Add(append(bytes.Clone(u.frame), u.frame...), true)
	f.Add([]byte(frameMagic), false)
	f.Fuzz(func(t *testing.T, b []byte, seal bool) {
		g := &segment{id: 1, salt: 7, file: &memorySegment{}}
		if seal && len(b) >= frameHeader { // get past the checksum
			copy(b, frameMagic)
			be64(b[4:12], uint64(len(b))<<32)
			be64(b[16:24], frameSum(g.salt, b))
		}
		for at, part := range map[int64][]byte{0: g.header(1), segmentHeader: b} {
			if _, err := g.file.WriteAt(part, at); err != nil {
				t.Fatal(err)
			}
		}
		r := frames{g: g, offset: segmentHeader}
		if first, err := r.open(); err != nil || first != 1 {
			t.Fatal(first, err)
		}
		for {
			frame, err := r.read()
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			_ = changes(frame, func(c change) error {
				if len(c.key) == 0 || c.payload < frameHeader || c.payload+c.size > len(frame) {
					t.Fatalf("%+v in a frame of %d bytes", c, len(frame))
				}
				return nil
			})
		}
	})
}

// A segment that could not be begun leaves nothing that the next start takes for a gap.
func TestSegmentThatCouldNotBeBegun(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 8})
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "before"}, "v")
	syncDir := s.journal.syncDir
	s.journal.syncDir = func(string) error { return syscall.EIO }
	if err := s.journal.end(); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	s.journal.syncDir = syncDir
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "after"}, "v")
	copyDir(t, path, image)
	s, _ = openTest(t, image, Options{Partitions: 8})
	if mark, _ := s.Marks(1); mark != 0 || !get(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "after"}).Found {
		t.Errorf("mark %v, though nothing is damaged", mark)
	}
}
