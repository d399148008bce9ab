package storage

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// faultyDisk fails writes, truncations and syncs of the journal by chance. As in Linux, what a failed sync was to write is still shown, and
// no later sync writes it.
type faultyDisk struct {
	mu     sync.Mutex
	rand   *rand.Rand
	on     bool
	dirty  map[string][][2]int64 // by the name of the segment
	stored map[string][]byte     // what a power cut leaves
}

func (d *faultyDisk) fails(oneIn int) bool { return d.on && d.rand.IntN(oneIn) == 0 }

func (d *faultyDisk) turn(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.on = on
}

func (d *faultyDisk) wrap(f segmentFile) segmentFile {
	return faultyFile{f, d, filepath.Base(f.Name())}
}

func (d *faultyDisk) cutPower(t *testing.T, image string) {
	segments, err := filepath.Glob(filepath.Join(image, journalName, "*"+segmentExtension))
	must(t, err)
	for _, path := range segments {
		must(t, os.WriteFile(path, d.stored[filepath.Base(path)], 0o600))
	}
	clear(d.dirty)
}

type faultyFile struct {
	segmentFile
	d    *faultyDisk
	name string
}

func (f faultyFile) WriteAt(b []byte, at int64) (n int, err error) {
	f.d.mu.Lock()
	defer f.d.mu.Unlock()
	if f.d.fails(8) {
		b, err = b[:f.d.rand.IntN(len(b))], syscall.ENOSPC
	}
	f.d.dirty[f.name] = append(f.d.dirty[f.name], [2]int64{at, at + int64(len(b))})
	n, own := f.segmentFile.WriteAt(b, at)
	if own != nil {
		return n, own
	}
	return n, err
}

func (f faultyFile) Truncate(size int64) error {
	f.d.mu.Lock()
	defer f.d.mu.Unlock()
	if f.d.fails(4) {
		return syscall.EIO
	}
	return f.segmentFile.Truncate(size)
}

func (f faultyFile) Sync() error {
	f.d.mu.Lock()
	defer f.d.mu.Unlock()
	dirty := f.d.dirty[f.name]
	delete(f.d.dirty, f.name)
	if f.d.fails(30) {
		return syscall.EIO
	}
	size, err := f.Size()
	if err != nil {
		return err
	}
	b := make([]byte, size)
	copy(b, f.d.stored[f.name])
	for _, r := range dirty {
		if _, err := f.ReadAt(b[min(r[0], size):min(r[1], size)], r[0]); err != nil {
			return err
		}
	}
	f.d.stored[f.name] = b
	return nil
}

// Writes, hints and collections meet a full disk and failed syncs. Then the process is killed, or the power is cut. Nothing that was
// acknowledged or shown is gone, with or without marks.
func TestAFaultyJournalLosesNothing(t *testing.T) {
	t.Parallel()
	for seed := range tier.Seeds(5) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { faultyJournal(t, seed) })
		})
	}
}

func faultyJournal(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 1))
	disk := &faultyDisk{rand: rand.New(rand.NewPCG(seed, 2)), dirty: map[string][][2]int64{}, stored: map[string][]byte{}}
	path, target := t.TempDir(), ring.NodeID{9}
	records, hints := map[replica.Key]vclock.VersionVector{}, map[replica.Key]vclock.VersionVector{}
	check := func(s *Store) {
		t.Helper()
		for k, had := range records {
			has := get(t, s, k).Record.Context
			if slices.ContainsFunc(had, func(d vclock.Dot) bool { return !has.Covers(d) }) {
				t.Fatalf("%v had %v, and has %v", k, had, has)
			}
			records[k] = has
		}
		for k, had := range hints {
			o, _, _, err := s.HintsOf(k)
			if err != nil || slices.ContainsFunc(had, func(d vclock.Dot) bool { return !o.Context.Covers(d) }) {
				t.Fatalf("the hint of %v had %v, and has %v: %v", k, had, o.Context, err)
			}
		}
	}
	for run := range 5 {
		s, d := openTest(t, path, Options{Partitions: 4, Logger: slog.New(slog.DiscardHandler), segment: disk.wrap, tune: smallMemTables})
		j := s.journal
		j.mu.Lock()
		if _, found := j.at.file.(faultyFile); !found { // the start has made it
			b, err := os.ReadFile(j.at.file.Name())
			must(t, err)
			disk.stored[segmentName(j.at.id)], j.at.file = b, disk.wrap(j.at.file)
		}
		create := j.create
		j.create = func(id uint32) (segmentFile, error) {
			f, err := create(id)
			if err != nil {
				return nil, err
			}
			return disk.wrap(f), nil
		}
		j.mu.Unlock()
		check(s)
		disk.turn(true)
		for i := 0; i < 40 && s.Healthy() == nil; i++ {
			k := replica.Key{Partition: r.IntN(4), Bucket: "b", Key: fmt.Sprint(r.IntN(3))}
			value := noise("v", r.IntN(2000))
			switch r.IntN(10) {
			case 0:
				_ = j.end()
			case 1:
				if s.flush(t.Context()) == nil {
					_ = s.collectTo(t.Context(), 0, maxLiveUrgent, true)
				}
			case 2, 3:
				if ack, err := s.PutHint(t.Context(), target, k, peerObject(7, uint64(run*100+i+1), value), 0); err == nil {
					hints[k] = slices.Clone(ack.Object.Context)
				}
			default:
				if _, ack, err := s.Mint(t.Context(), k, vclock.Write{Value: []byte(value), LastWriteWins: r.IntN(2) == 0}, nil); err == nil {
					records[k] = slices.Clone(ack.Object.Context)
				}
			}
			check(s)
		}
		synctest.Wait() // badger writes nothing while the directory is copied
		disk.turn(false)
		left := &faultyDisk{rand: disk.rand, dirty: map[string][][2]int64{}, stored: map[string][]byte{}}
		for name, b := range disk.stored {
			left.stored[name] = b
		}
		for name, ranges := range disk.dirty {
			left.dirty[name] = slices.Clone(ranges)
		}
		path, disk = killed(t, s, d), left
		if r.IntN(2) == 0 {
			disk.cutPower(t, path)
		}
	}
}
