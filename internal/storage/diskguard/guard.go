// Package diskguard refuses writes before the disk is full. The index writes through memory maps of sparse files, so a full disk
// would kill the process with SIGBUS. The package starts no goroutine: callers measure the disk when a measurement is due.
package diskguard

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	measureEvery = time.Second
	// MeasureBytes is how many written bytes cause a measurement before measureEvery has passed.
	MeasureBytes = 16 << 20
	// WriteCopies is how many bytes of disk an admitted byte may need: one in the journal, and one more while its segment is collected.
	WriteCopies = 2
	// Slack covers what is not counted: indexes of tables, the manifest, small state files, old tables that an iterator still holds,
	// and what other programs write before the next measurement.
	Slack = 32 << 20
)

var (
	// ErrFull means that the disk has too little free space for a write.
	ErrFull = errors.New("disk is full")
	// ErrMinFree means that so much must stay free that nothing could ever be stored.
	ErrMinFree = errors.New("min-free is too large for the disk")
)

// Level counts the marks that the free space is below. So the node still takes writes that free space or repair replicas after it has
// begun to refuse clients.
type Level int32

// Each level also refuses what the levels before it refuse.
const (
	Free      Level = iota
	NoClient        // refuses writes of clients
	NoReplica       // refuses writes of other replicas, and hints
	NoDelete        // refuses deletes that free little
	NoUpkeep        // refuses all deletes, reaping, and the renewal of locks
	Nothing         // refuses the collection of the journal
)

// Options configure a Guard.
type Options struct {
	Path        string                                            // a path on the disk
	MinFree     uint64                                            // bytes; 0: chosen by the size of the disk
	ObjectBytes uint64                                            // size of the largest object
	Statfs      func(path string) (free, total uint64, err error) // Space, except in tests
	Logger      *slog.Logger
	// Reserve returns the bytes that the index may still write by itself, and those that deleting all keys would add.
	Reserve func() (index, tombstones uint64)
}

// Guard tracks the free space of one disk. Admitted bytes count as used before they reach the disk. It is safe for concurrent use.
type Guard struct {
	opt   Options
	floor uint64 // least MinFree

	mu       sync.Mutex   // held during a measurement
	next     atomic.Int64 // nanoseconds after begin at which the next measurement is due
	free     atomic.Uint64
	total    atomic.Uint64
	minFree  atomic.Uint64
	reserve  atomic.Uint64
	growth   atomic.Uint64 // the reserve for tombstones
	level    atomic.Int32
	inFlight atomic.Int64 // bytes admitted and not yet released
	written  atomic.Int64 // bytes written since the last measurement
	begin    time.Time
}

// New measures the disk once. It returns ErrMinFree if the node could never store anything.
func New(o Options) (*Guard, error) {
	g := &Guard{opt: o, floor: Slack + 2*o.ObjectBytes, begin: time.Now()}
	g.Measure()
	if minFree, total := g.minFree.Load(), g.total.Load(); total > 0 && minFree >= total {
		return nil, fmt.Errorf("%w: %d MiB must stay free for writes to be taken, but the disk of %s has %d MiB in all",
			ErrMinFree, minFree>>20, o.Path, total>>20)
	}
	if 0 < o.MinFree && o.MinFree < g.floor {
		o.Logger.Warn("min-free is too small to be safe, so the node keeps more free; raise --min-free",
			"op", "statfs", "min_free", o.MinFree, "kept_free", g.floor)
	}
	return g, nil
}

// Level returns the level found by the last measurement.
func (g *Guard) Level() Level { return Level(g.level.Load()) }

// Total returns the size of the disk in bytes, or 0 if there is no disk.
func (g *Guard) Total() uint64 { return g.total.Load() }

// InFlight returns the bytes that were admitted and not yet released.
func (g *Guard) InFlight() int64 { return g.inFlight.Load() }

// autoMinFree is MinFree where none is configured: 5 % of the disk and at least 1 GiB. On a disk below 8 GiB, that
// least is an eighth of it instead, and never below 64 MiB.
func autoMinFree(total uint64) uint64 {
	return max(total/20, min(1<<30, max(64<<20, total/8)))
}

// Space returns the bytes that this process may still use on the file system of path, and the size of that file system.
func Space(path string) (free, total uint64, err error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(path, &st); err != nil {
		return 0, 0, err
	}
	free, total = roomOf(&st)
	return free, total, nil
}

func roomOf(st *syscall.Statfs_t) (free, total uint64) {
	return uint64(st.Bavail) * blockSize(st), uint64(st.Blocks) * blockSize(st)
}

// RoomToOpen returns ErrFull unless the index has room to write logs bytes of memtables to tables, as it does when it opens.
func RoomToOpen(path string, logs uint64, statfs func(string) (free, total uint64, err error)) error {
	free, _, err := statfs(path)
	if need := logs + Slack/8; err == nil && free < need {
		return fmt.Errorf("%w: %d MiB free at %s, opening it needs %d MiB; make room", ErrFull, free>>20, path, need>>20+1)
	}
	return nil
}

// Check returns ErrFull if the disk has reached the level. It is for writes that are too small to count.
func (g *Guard) Check(level Level) error {
	g.refresh()
	if g.Level() >= level {
		return g.full(level)
	}
	return nil
}

// Admit is Check for a write of n bytes. If it returns nil, the bytes count as used until Release.
func (g *Guard) Admit(level Level, n int64) error {
	if err := g.Check(level); err != nil {
		return err
	}
	g.inFlight.Add(n)
	if g.Available() >= int64(g.Mark(level)) {
		return nil
	}
	// The estimate is pessimistic, because bytes written since the last measurement count WriteCopies times.
	g.Measure()
	if g.Level() >= level {
		g.inFlight.Add(-n)
		return g.full(level)
	}
	return nil
}

// Fits returns ErrFull if moving n bytes could reach a level. Unlike Admit, it counts nothing as used.
func (g *Guard) Fits(level Level, n int64) error {
	g.Measure()
	if free, need := g.Available(), int64(g.Mark(level))+n; free < need {
		return tooFull(free, need)
	}
	return nil
}

// Release stops counting n admitted bytes. The caller has given them up, or has passed them to Wrote.
func (g *Guard) Release(n int64) { g.inFlight.Add(-n) }

// Wrote counts n bytes that have reached the disk, so that fast writers cause a measurement in time.
func (g *Guard) Wrote(n int) {
	if g.written.Add(int64(n)) >= MeasureBytes {
		g.Measure()
	}
}

func (g *Guard) full(level Level) error { return tooFull(g.Available(), int64(g.Mark(level))) }

func tooFull(free, need int64) error {
	return fmt.Errorf("%w: %d MiB free beside the writes under way, writes like this need %d MiB", ErrFull, max(free, 0)>>20, need>>20)
}

// Available returns the bytes that will be free once all admitted writes are on the disk. It may be negative.
func (g *Guard) Available() int64 {
	free := int64(min(g.free.Load(), math.MaxInt64))
	return free - WriteCopies*(g.inFlight.Load()+g.written.Load())
}

// refresh measures if a measurement is due and none is running.
func (g *Guard) refresh() {
	if int64(time.Since(g.begin)) >= g.next.Load() && g.mu.TryLock() {
		g.measureLocked()
		g.mu.Unlock()
	}
}

// Measure measures the disk now.
func (g *Guard) Measure() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.measureLocked()
}

func (g *Guard) measureLocked() {
	g.next.Store(int64(time.Since(g.begin) + measureEvery))
	written := g.written.Load() // read before Statfs, which then includes all of it
	reserve, growth := g.opt.Reserve()
	free, total, err := g.opt.Statfs(g.opt.Path)
	if err != nil {
		g.opt.Logger.Warn("cannot measure the free space of the disk, so the node may fill it; check the data directory",
			"op", "statfs", "err", err)
		return
	}
	minFree := g.opt.MinFree
	if minFree == 0 {
		minFree = autoMinFree(total)
	}
	g.free.Store(free)
	g.total.Store(total)
	g.minFree.Store(max(minFree, g.floor))
	g.reserve.Store(reserve)
	g.growth.Store(growth)
	g.written.Add(-written)
	old := g.Level()
	level := g.levelNow(old)
	g.level.Store(int32(level))
	attrs := []any{"op", "statfs", "level", int(level), "free", free, "in_flight", g.InFlight(), "min_free", g.Mark(NoClient)}
	switch {
	case level > old:
		g.opt.Logger.Error("the disk is getting full, so the node refuses writes; delete keys, enlarge the disk, or add nodes", attrs...)
	case level < old:
		g.opt.Logger.Info("the disk has more room again", attrs...)
	}
}

// IsFull reports whether the disk has reached the level. It measures if a measurement is due.
func (g *Guard) IsFull(level Level) bool {
	g.refresh()
	return g.Level() >= level
}
