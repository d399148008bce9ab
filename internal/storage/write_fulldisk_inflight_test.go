package storage

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/vclock"
)

// space is the answer of Statfs in a test.
type space struct{ free, total atomic.Uint64 }

func newSpace(free, total uint64) *space {
	d := &space{}
	d.free.Store(free)
	d.total.Store(total)
	return d
}

func (d *space) statfs(string) (uint64, uint64, error) { return d.free.Load(), d.total.Load(), nil }

// openFillable opens a store whose disk has no free space after fill.
func openFillable(t *testing.T) (s *Store, fill func()) {
	d := newSpace(10<<30, 10<<30)
	s, _ = openTest(t, t.TempDir(), Options{Shards: 1, Statfs: d.statfs})
	return s, func() {
		d.free.Store(0)
		s.guard.Measure()
	}
}

// Many writes that arrive at once each find room, but together they must not take more than there is.
func TestGuardCountsWritesUnderWay(t *testing.T) {
	const minFree, room = 256 << 20, 40 << 20
	d := newSpace(minFree+room, 1<<30)
	begun, release := make(chan struct{}, 64), make(chan struct{})
	s, _ := openTest(t, t.TempDir(), Options{MinFree: minFree, Statfs: d.statfs, Commit: func(commit func() error) error {
		begun <- struct{}{}
		<-release
		return commit()
	}})
	value := []byte(noise("", 1<<20))
	var wg sync.WaitGroup
	var stored, full atomic.Int64
	refused := make(chan struct{}, 64)
	for i := range 64 {
		wg.Go(func() {
			_, _, err := s.Mint(context.Background(), replica.Key{Partition: 1, Bucket: "b", Key: string(rune('A' + i))}, vclock.Write{Value: value}, nil)
			switch {
			case err == nil:
				stored.Add(1)
			case errors.Is(err, ErrFull):
				full.Add(1)
				refused <- struct{}{}
			default:
				t.Error(err)
			}
		})
		if i == 0 {
			<-begun // the mark that the others pass is asked once more of what is not yet in a commit
		}
	}
	for range 64 - room/(diskguard.WriteCopies<<20) { // the rest waits for the commit
		<-refused
	}
	close(release)
	wg.Wait()
	if n := stored.Load(); n == 0 || n*diskguard.WriteCopies<<20 > room {
		t.Errorf("%d MiB were taken at once with room for %d MiB in %d copies", n, room>>20, diskguard.WriteCopies)
	}
	if left := s.guard.InFlight(); left != 0 {
		t.Errorf("%d bytes are still counted", left)
	}
}

// A small write to a large key writes all of the key.
func TestGuardCountsTheWholeObject(t *testing.T) {
	const minFree = 256 << 20
	d := newSpace(10<<30, 10<<30)
	s, _ := openTest(t, t.TempDir(), Options{MinFree: minFree, Statfs: d.statfs})
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	if _, err := s.Merge(t.Context(), k, bigObject(7, 1, 4<<20), replica.MergeOptions{}); err != nil {
		t.Fatal(err)
	}
	d.free.Store(minFree + 4<<20)
	s.guard.Measure()
	_, _, err := s.Mint(t.Context(), k, vclock.Write{Value: []byte("x")}, nil)
	if !errors.Is(err, ErrFull) {
		t.Errorf("4 MiB were rewritten where 4 MiB are left: %v", err)
	}
	if _, _, err := s.Mint(t.Context(), replica.Key{Partition: 1, Bucket: "b", Key: "small"}, vclock.Write{Value: []byte("x")}, nil); !errors.Is(err, ErrFull) {
		t.Errorf("the mark that was passed does not hold: %v", err)
	}
	if left := s.guard.InFlight(); left != 0 {
		t.Errorf("%d bytes are still counted", left)
	}
}

// Whatever comes of a write, it is not counted any more once it is answered.
func TestGuardForgetsAnsweredWrites(t *testing.T) {
	hold, fail := make(chan struct{}), errDisk
	begun := make(chan struct{}, 1)
	d := newSpace(10<<30, 10<<30)
	s, _ := openTest(t, t.TempDir(), Options{QueueBytes: 4 << 10, Statfs: d.statfs, Commit: func(func() error) error {
		begun <- struct{}{}
		<-hold
		return fail
	}})
	write := func(ctx context.Context, key string, n int) error {
		_, _, err := s.Mint(ctx, replica.Key{Partition: 1, Bucket: "b", Key: key}, vclock.Write{Value: []byte(noise("", n))}, nil)
		return err
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := write(context.Background(), "failed", 100); !errors.Is(err, ErrCommit) {
			t.Error(err)
		}
	})
	<-begun
	ctx, cancel := context.WithCancel(context.Background())
	wg.Go(func() {
		if err := write(ctx, "abandoned", 100); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	for len(s.shards[0].queue) == 0 {
		runtime.Gosched()
	}
	if err := write(context.Background(), "overloaded", 8<<10); !errors.Is(err, ErrOverloaded) {
		t.Error(err)
	}
	cancel()
	close(hold)
	wg.Wait()
	if err := s.exclusive(t.Context(), func() error { return nil }); err != nil { // the queue is worked off
		t.Fatal(err)
	}
	if left := s.guard.InFlight(); left != 0 {
		t.Errorf("%d bytes are still counted", left)
	}
}

func TestMinFreeAtOpening(t *testing.T) {
	open := func(o Options) (string, error) {
		var log strings.Builder
		o.Logger = slog.New(slog.NewTextHandler(&log, nil))
		d, err := OpenDir(t.TempDir(), "test")
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		s, err := Open(d, o)
		if err == nil {
			err = s.Close()
		}
		return log.String(), err
	}
	if _, err := open(Options{MinFree: 2 << 30, Statfs: newSpace(1<<30, 1<<30).statfs}); !errors.Is(err, ErrMinFree) {
		t.Errorf("more is to stay free than the disk has: %v", err)
	}
	if log, err := open(Options{MinFree: 1 << 20, Statfs: newSpace(1<<30, 1<<30).statfs}); err != nil || !strings.Contains(log, "min-free is too small") {
		t.Errorf("a mark that is not safe: %v, %q", err, log)
	}
	if log, err := open(Options{MinFree: 64 << 20, Statfs: newSpace(1<<30, 1<<30).statfs}); err != nil || strings.Contains(log, "min-free") {
		t.Errorf("a mark that is safe: %v, %q", err, log)
	}
	if _, err := open(Options{Statfs: newSpace(1<<20, 1<<30).statfs}); !errors.Is(err, ErrFull) {
		t.Errorf("no room to open: %v", err)
	}
}

// The guard counts each written byte twice until it measures again. That estimate alone refuses nothing, so writes that come one after the
// other get almost all the room.
func TestGuardAdmitsWritesThatFit(t *testing.T) {
	const minFree, room, size = 256 << 20, 12 << 20, 512 << 10
	d := newSpace(minFree+room, 1<<30)
	s, _ := openTest(t, t.TempDir(), Options{Durability: OS, MinFree: minFree, Statfs: d.statfs})
	for i := range room/size - 2*diskguard.WriteCopies {
		put(t, s, numberedKey(i), noise("v", size))
		d.free.Store(d.free.Load() - size)
	}
	if st := s.Status(); st.Full {
		t.Errorf("status %+v", st)
	}
}

// A full node must start, because only a running node can delete.
func TestAStoreOpensOnADiskThatRefusesWrites(t *testing.T) {
	path := t.TempDir()
	s, d := openTest(t, path, Options{})
	put(t, s, logKey("k"), noise("v", 4<<10))
	closeTest(t, s, d)
	s, _ = openTest(t, path, Options{Statfs: newSpace(24<<20, 1<<30).statfs})
	if st := s.Status(); !st.FullDelete || st.Healthy != nil || !get(t, s, logKey("k")).Found {
		t.Errorf("status %+v", st)
	}
	mustMint(t, s, logKey("k"), vclock.Write{Deleted: true, LastWriteWins: true})
}
