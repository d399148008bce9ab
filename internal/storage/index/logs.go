package index

import (
	"reflect"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/skl"
	"golang.org/x/sys/unix"
)

// roomEvery is the least time between two measurements of the disk before a memtable is written, and the pause of a merge without room.
const roomEvery = 10 * time.Millisecond

// logs keeps the logs of badger's memtables off the disk. badger writes a log through a map of a sparse file. On a full disk, that write
// ends the process with SIGBUS. On a frozen one, it blocks a thread that Go cannot stop, so the next garbage collection halts the process.
// Nothing reads these logs, so plain memory takes the place of each map. The files stay, because their names count.
//
// badger exports neither its memtables nor their lock, so this file reaches them by reflection. A nil *logs is that of an index in memory.
type logs struct {
	lock      *sync.RWMutex
	mutable   reflect.Value // a pointer to the memtable that takes commits
	immutable reflect.Value // a slice of those that wait to be written
	closed    bool          // badger may have freed the memtables. lock guards it

	detached atomic.Pointer[skl.Skiplist] // identifies the last memtable whose log was detached
	filled   atomic.Int64                 // bytes of that memtable after the last commit
	bytes    atomic.Uint64                // the last result of size
	measured atomic.Pointer[time.Time]
}

func logsOf(db *badger.DB) *logs {
	v := reflect.ValueOf(db).Elem()
	return &logs{lock: field[sync.RWMutex](v, "lock"), mutable: v.FieldByName("mt"), immutable: v.FieldByName("imm")}
}

// entriesOf runs after each commit, so it does not look the field up by its name.
func entriesOf(memtable reflect.Value) *skl.Skiplist {
	first := memtable.Elem().Field(0)
	return *reflect.NewAt(first.Type(), first.Addr().UnsafePointer()).Interface().(**skl.Skiplist)
}

// detach replaces the map of the mutable memtable's log, unless that was done. The lock keeps badger from removing that map meanwhile.
func (l *logs) detach() error {
	if l == nil {
		return nil
	}
	l.lock.RLock()
	defer l.lock.RUnlock()
	if l.closed || l.mutable.IsNil() { // badger has no memtable after it has failed to create one
		return nil
	}
	entries := entriesOf(l.mutable)
	if l.filled.Store(entries.MemSize()); l.detached.Swap(entries) == entries {
		return nil
	}
	data := *field[[]byte](l.mutable.Elem().FieldByName("wal").Elem(), "Data")
	_, err := unix.MmapPtr(-1, 0, unsafe.Pointer(unsafe.SliceData(data)), uintptr(len(data)),
		unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON|unix.MAP_FIXED)
	return err
}

// nextTable returns the tableBytes of the memtable that takes commits.
func (l *logs) nextTable() uint64 {
	l.lock.RLock()
	defer l.lock.RUnlock()
	if l.closed || l.mutable.IsNil() {
		return 0
	}
	return uint64(tableBytes(entriesOf(l.mutable)))
}

// size returns the tableBytes of all memtables. badger holds the lock while it creates a file, so size may return its last result instead.
func (l *logs) size() uint64 {
	if l == nil {
		return 0
	}
	if !l.lock.TryRLock() {
		return l.bytes.Load()
	}
	defer l.lock.RUnlock()
	if l.closed {
		return l.bytes.Load()
	}
	var sum int64
	if !l.mutable.IsNil() {
		sum = tableBytes(entriesOf(l.mutable))
	}
	for _, m := range l.immutable.Seq2() {
		sum += tableBytes(entriesOf(m))
	}
	l.bytes.Store(uint64(sum))
	return uint64(sum)
}

// close ends the access to badger's memtables.
func (l *logs) close() {
	if l != nil {
		l.lock.Lock()
		defer l.lock.Unlock()
		l.closed = true
	}
}

// RoomToCommit returns the error of Options.Room if the next commit may make badger write a table for which the disk has no room.
// badger writes tables through maps, too.
func (x *Index) RoomToCommit() error {
	if x.logs == nil || x.room == nil {
		return nil
	}
	size := x.logs.filled.Load()
	if last := x.logs.measured.Load(); size < x.nearlyFull || last != nil && time.Since(*last) < roomEvery {
		return nil
	}
	if err := x.room(x.logs.nextTable()); err != nil {
		return err
	}
	x.logs.measured.Store(new(time.Now()))
	return nil
}

// awaitRoom holds a merge back while the disk is full, until the index closes.
func (x *Index) awaitRoom() {
	for x.room != nil && x.advisorIfOpen() != nil && x.room(0) != nil {
		select {
		case <-x.stop:
			return
		case <-time.After(10 * roomEvery):
		}
	}
}
