// Package index keeps small values in the order of their keys, on badger v4.9.6. It is the only package that knows badger. It does not know
// what the keys and values mean, nor that there is a journal.
//
// # Invariants
//
//   - A commit is atomic, and later commits have higher versions.
//   - Tables get what was committed in the order of the commits. So what is in tables is a prefix of all commits.
//   - Nothing is synced but tables. After a crash, the caller removes badger's logs (RemoveLogs), and commits again what tables lack.
//   - A merge of tables loses nothing: it fails if one of its tables cannot be written.
//   - Nothing is read or merged from a table that was damaged when the index was opened: Get and Each fail, and iterators panic.
//     Damage that comes later may be a panic when the table is read, or go unnoticed.
//
// badger promises little of this. DESIGN.md lists what this package relies on beyond badger's documentation, with the tests.
//
// # Goroutines
//
// One verifies the tables after Open, one runs Compact, and badger has some of its own. Close ends them, or gives up after a while.
package index

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
)

// Index is safe for concurrent use.
type Index struct {
	db      *badger.DB
	pace    *pace // nil: compactions do not pause
	changes *changeCheck

	opened     chan struct{} // closed when the next three are set; badger's goroutines may begin before
	levels     levels
	verifier   *verifier
	advisor    *advisor // nil: the index is in memory
	stop       chan struct{}
	verifying  sync.WaitGroup
	background sync.WaitGroup // of Compact

	shared  []byte // see Options
	first   Txn    // see keepDeletions
	keeping atomic.Bool

	failed func(error) // see Options

	logs       *logs              // nil: the index is in memory
	room       func(uint64) error // see Options
	nearlyFull int64              // bytes of a memtable from which any commit may fill it

	committing   sync.RWMutex // held shared by commits
	commitFailed atomic.Bool
	compacting   atomic.Pointer[func() error] // set during Compact: whether its next merge may begin

	closing sync.Once
	closed  chan struct{}
	failure error // of closing
}

// Options of an Index. The Logger must be set.
type Options struct {
	Logger *slog.Logger
	// Paused is told for how long a compaction has waited so that requests get the processors. nil: none waits.
	Paused func(time.Duration)
	// Failed is told when the disk failed a change of the tables, or a commit of Flush, on any goroutine. The index may merge no tables from then on, so
	// commits would soon wait for ever: it is to be opened anew. nil: nobody is told.
	Failed func(error)
	// Damaged is told once, on any goroutine, that a table was damaged when the index was opened. All reads fail from then on, and the next
	// Check does. nil: nobody is told.
	Damaged func(error)
	// Shared is a key that the caller sets at least once in each memtable that it fills. Without one, a deletion may be dropped before its value.
	Shared []byte
	// Room is asked before tables are written, with the bytes that this may take. Its error ends Open, refuses a commit
	// (RoomToCommit), or makes a merge wait. nil: there is room.
	Room func(bytes uint64) error
	// Tune, for tests and benchmarks, changes the settings.
	Tune func(*Settings)
}

// Settings are what can be set of badger, in bytes where nothing else is said. DESIGN.md has the reasons for the values.
type Settings struct {
	Memtable           int64 // when it is written to a table. A transaction takes 15 % of it
	Memtables          int
	LargestValue       int64
	Level0, Level0Most int // tables in level 0 with which compactions begin, and with which writes stop
	BaseLevel          int64
	BaseTable          int64 // for each, badger makes a buffer of 3 MiB for its index, and syncs a file
	Block              int
	LevelFactor        int // how much larger each level is than the one above it
	TableFactor        int // and its tables
	Compactors         int
	SyncManifest       func(*os.File) error // tests have it fail
	WriteLogs          bool                 // for tests that imitate format 1: the logs of memtables reach the disk

	verifyOnlyReads bool // for tests: no goroutine verifies the tables
}

const (
	// LeastMemtable and mostMemtable are what a process draws the size of its memtables from. Replicas get the same writes. With one size,
	// they would all write their tables at the same moments, and no quorum would be left that does not wait for one.
	LeastMemtable = 5 << 20
	mostMemtable  = 6 << 20
	// memtableOfLogs is more than memtables had when badger's logs were needed.
	memtableOfLogs = 64 << 20
	blockSize      = 16 << 10
)

func chosen() Settings {
	return Settings{
		Memtable: LeastMemtable + rand.Int64N(mostMemtable-LeastMemtable), Memtables: 3, LargestValue: 640 << 10,
		Level0: 8, Level0Most: 24, BaseLevel: 128 << 20, BaseTable: 2 << 20, Block: blockSize, LevelFactor: 10, TableFactor: 2, Compactors: 2,
		SyncManifest: (*os.File).Sync,
	}
}

// options: badger verifies no block, because it takes a bad one for the end of its table. The verifier does, and needs them uncompressed.
func (s Settings) options(path string) badger.Options {
	opt := badger.DefaultOptions(path).
		WithInMemory(path == "").
		WithDetectConflicts(false).
		WithCompression(options.None).
		WithBlockCacheSize(0).
		WithChecksumVerificationMode(options.NoVerification).
		WithMemTableSize(s.Memtable).
		WithNumMemtables(s.Memtables).
		WithValueThreshold(s.LargestValue).
		WithValueLogFileSize(64 << 20).
		WithNumLevelZeroTables(s.Level0).
		WithNumLevelZeroTablesStall(s.Level0Most).
		WithBaseLevelSize(s.BaseLevel).
		WithBaseTableSize(s.BaseTable).
		WithBlockSize(s.Block).
		WithLevelSizeMultiplier(s.LevelFactor).
		WithNumCompactors(s.Compactors).
		WithMetricsEnabled(false)
	opt.TableSizeMultiplier = s.TableFactor
	return opt
}

// Open opens the index in a directory, and makes one where there is none; with an empty path, in memory.
func Open(path string, o Options) (*Index, error) {
	s := chosen()
	if o.Tune != nil {
		o.Tune(&s)
	}
	if path != "" && o.Shared != nil {
		if err := bringDownStrays(path, s, o); err != nil {
			return nil, err
		}
	}
	return open(path, s, o)
}

// OpenIdle opens an index in memory that costs next to nothing while it is not used, for simulations of many nodes. It never compacts, so it
// is for less than a memtable.
func OpenIdle(log *slog.Logger) (*Index, error) {
	s := chosen()
	s.Compactors, s.Memtables, s.Memtable = 0, 2, LeastMemtable
	return open("", s, Options{Logger: log})
}

// WriteLogs puts what badger's logs in a directory have into tables, where nothing else has it.
func WriteLogs(path string, log *slog.Logger) error {
	if err := removeStubs(path); err != nil {
		return err
	}
	s := chosen()
	s.Memtable, s.Compactors = memtableOfLogs, 0 // no merge before Open has brought the strays down
	s.Level0Most = math.MaxInt                   // so nothing makes room there
	x, err := open(path, s, Options{Logger: log})
	if err != nil {
		return err
	}
	return x.close()
}

func open(path string, s Settings, o Options) (*Index, error) {
	x, err := openBy(path, s, o, badger.Open)
	if err != nil {
		return nil, err
	}
	if err := x.logs.detach(); err != nil {
		return nil, errors.Join(err, x.close())
	}
	x.first = x.Snapshot()
	x.keeping.Store(true)
	x.keepDeletions()
	if !x.verifier.done() && !s.verifyOnlyReads {
		x.verifying.Go(func() { x.verifier.run(x.stop) })
	}
	return x, nil
}

// openBy turns badger's panics, its answer to some damaged files, into errors.
func openBy(path string, s Settings, o Options, openDB func(badger.Options) (*badger.DB, error)) (x *Index, err error) {
	changes, err := checkChanges(path)
	if err != nil {
		return nil, err
	}
	changes.syncFile = s.SyncManifest
	defer func() {
		if r := recover(); r != nil {
			o.Logger.Error("badger panicked while opening the index, so the node cannot start; check the disk, and replace the node",
				"op", "open", "panic", r, "stack", string(debug.Stack()))
			x, err = nil, fmt.Errorf("badger panicked: %v", r)
		}
		if err != nil {
			changes.close()
		}
	}()
	x = &Index{changes: changes, closed: make(chan struct{}), failed: o.Failed, shared: o.Shared}
	x.room, x.nearlyFull = o.Room, s.Memtable*3/4 // a log may grow faster than its memtable, and ends the memtable, too
	x.opened, x.stop = make(chan struct{}), make(chan struct{})
	defer close(x.opened)
	changes.verify, changes.listed = x.verifyMerged, x.listed
	if x.failed == nil {
		x.failed = func(error) {}
	}
	if o.Paused != nil {
		x.pace = newPace(runtime.GOMAXPROCS(0), o.Paused)
	}
	if x.db, err = openDB(s.options(path).WithLogger(logger{o.Logger, x})); err != nil {
		return nil, err
	}
	x.levels = levelsOf(x.db)
	x.verifier = newVerifier(x.levels, func(table uint64, err error) {
		if noteDamage(path, table); o.Damaged != nil {
			o.Damaged(err)
		}
	})
	if path != "" {
		if !s.WriteLogs {
			x.logs = logsOf(x.db)
		}
		x.advisor = &advisor{levels: x.levels}
		x.advisor.pass()
	}
	if x.pace != nil {
		x.pace.index.Store(x)
	}
	return x, nil
}

// verifyMerged verifies the tables that a merge is about to replace.
func (x *Index) verifyMerged(tables []uint64) error {
	if <-x.opened; x.verifier == nil {
		return errStopped
	}
	return x.verifier.tables(tables)
}

// listed is told that the manifest has changed.
func (x *Index) listed() {
	if a := x.advisorIfOpen(); a != nil {
		a.changed()
	}
}

// advisorIfOpen is for badger's goroutines. It returns nil while the index is being opened, and for one in memory.
func (x *Index) advisorIfOpen() *advisor {
	select {
	case <-x.opened:
		return x.advisor
	default:
		return nil
	}
}

func (x *Index) close() error {
	defer x.changes.close()
	close(x.stop)
	x.verifying.Wait()
	if x.advisor != nil {
		x.advisor.close()
	}
	x.changes.letGo()
	x.background.Wait()
	x.logs.close()
	return x.db.Close()
}

// Version is that of the latest commit.
func (x *Index) Version() uint64 { return x.db.MaxVersion() }

// Close ends the index. It gives up after the limit, as badger tries for ever to write a table to a broken disk: then the directory is not to
// be opened again before a later Close has returned nil, or the process has ended.
func (x *Index) Close(limit time.Duration) error {
	x.closing.Do(func() {
		if x.pace != nil {
			x.pace.end()
		}
		go func() {
			x.failure = x.close()
			close(x.closed)
		}()
	})
	select {
	case <-x.closed:
		return x.failure
	case <-time.After(limit):
		return fmt.Errorf("%w within %v", ErrBusy, limit)
	}
}
