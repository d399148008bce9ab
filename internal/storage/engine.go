package storage

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/internal/storage/index"
)

// maxFailures is the number of consecutive commits that may fail before the store refuses writes.
const maxFailures = 3

// engine is the lowest layer. The engine commits to the journal and the index, and recovers both after a crash.
type engine struct {
	opt     Options      // with the defaults filled in
	log     *slog.Logger // opt.Logger
	metrics *metrics     // of all layers
	randMu  sync.Mutex   // guards opt.Rand

	dir       *Dir             // the caller of Open closes it
	format    int              // of the directory
	journal   *journal         // has one frame for each commit, and keeps the larger values
	index     *index.Index     // maps keys to small values, or to places in the journal
	snapshots *snapshots       // what reads see of the index; nil until the recovery has ended
	guard     *diskguard.Guard // refuses writes before the disk is full

	lost        bool   // the last run may have lost acknowledged writes
	frameAtOpen uint64 // see FrameAtOpen
	// inTables is the version up to which the index has all changes in its tables. A start replays none of these.
	inTables atomic.Uint64

	activity  activity              // counts commits and probes, so that the node can judge its disk
	failures  atomic.Int32          // consecutive commits that failed
	broken    atomic.Bool           // the disk or the index has failed, so the stop will not count as clean
	unhealthy atomic.Pointer[error] // why the store refuses all writes; nil while the store is healthy

	// A call holds mu for reading while it uses the index or a queue, so that Close waits for it. Shards never hold mu.
	mu     sync.RWMutex
	closed bool           // guarded by mu
	stop   chan struct{}  // closed when Close begins
	wg     sync.WaitGroup // the goroutines of all layers, and the callers that join has admitted
}

func (s *engine) stopping() bool {
	select {
	case <-s.stop:
		return true
	default:
		return false
	}
}

// join makes Close wait for the caller, who calls s.wg.Done and heeds s.stop; false: the store is closed.
func (s *engine) join() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return false
	}
	s.wg.Add(1)
	return true
}

// opened returns ErrClosed once the store is closed.
func (s *engine) opened() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return ErrClosed
	}
	return nil
}

// random returns 64 random bits, never 0.
func (s *engine) random() uint64 {
	var b [8]byte
	s.randMu.Lock()
	defer s.randMu.Unlock()
	for {
		if _, err := io.ReadFull(s.opt.Rand, b[:]); err != nil {
			rand.Read(b[:]) // never fails
		}
		if v := binary.BigEndian.Uint64(b[:]); v != 0 {
			return v
		}
	}
}

// update commits what fn sets, in one transaction.
func (s *engine) update(fn func(*update) error) error {
	u := s.newUpdate()
	defer u.Discard()
	if err := fn(u); err != nil {
		return err
	}
	return s.commit(u)
}

// newUpdate begins a change.
func (s *engine) newUpdate() *update { return &update{Txn: s.index.Begin()} }

// commit is the only way to the disk. A failure of the journal or the index makes the store unhealthy, because the journal may have a
// hole, or the index may lack a frame. A failure that wrote nothing does not.
func (s *engine) commit(u *update) error {
	if err := s.Healthy(); err != nil {
		return err // the index may have lost its memtable, and would end the process
	}
	s.beginWrite()
	var diskErr error
	err := s.opt.Commit(func() error {
		if err := s.index.RoomToCommit(); err != nil && s.snapshots != nil { // a start has checked its room, and must not fail halfway
			return notWritten{err}
		}
		if disk := s.dir.disk; disk != nil {
			diskErr = disk.commit(s.dir.turn, func() error { return s.journal.commit(u) }, s.opt.Durability == Fsync)
		} else {
			diskErr = s.journal.commit(u)
		}
		return diskErr
	})
	s.endWrite(err)
	if s.snapshots != nil { // the store is open
		s.snapshots.refresh() // a failed commit may be visible, too
	}
	if err == nil {
		s.failures.Store(0)
		return nil
	}
	s.metrics.commitErrors.Inc()
	if isNotWritten(err) {
		s.logRefusal(err)
		return err
	}
	if diskErr != nil {
		s.broken.Store(true)
	}
	n := s.failures.Add(1)
	s.log.Error("a commit failed, so its writes may or may not be stored; repair the disk, and restart the node if it refuses writes",
		"op", "commit", "err", err, "in_a_row", n)
	if diskErr != nil || n >= maxFailures {
		s.refuse(err)
	}
	return err
}

// change commits a few entries beside the shards' keys, and has them on the disk whatever the durability is.
func (s *engine) change(ctx context.Context, fn func(*update) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := s.Healthy(); err != nil {
		return err
	}
	if err := s.guard.Check(diskguard.NoUpkeep); err != nil {
		return err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return ErrClosed
	}
	err := s.update(fn)
	if errors.Is(err, index.ErrTooBig) {
		return fmt.Errorf("%w: more than one transaction takes", ErrTooLarge)
	}
	if err == nil {
		err = s.syncDisk()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCommit, err)
	}
	return nil
}

// syncDisk has all that was committed before it on the disk, where commits do not see to that.
func (s *engine) syncDisk() error {
	if s.opt.Durability == Fsync {
		return nil
	}
	if s.dir.disk != nil {
		return s.dir.syncData()
	}
	return s.journal.syncAll()
}

// SyncedFrame returns the number of the last journal frame that an fsync has put on the disk. A node that tells its peers the number can
// learn from them, after a start, that its data directory was put back from an older copy: the directory then holds fewer frames than the
// peers have heard of. Compare their number with FrameAtOpen, not with SyncedFrame: each start adds frames, and so does a node that runs
// alone. Compare what each start found that a peer has not seen: frames that were written after it hide as many missing ones.
//
// Numbers belong to the node id of the directory. One id never starts again at 1, unless the directory really went back:
//
//   - A directory that was emptied or replaced has a new node id, and begins at 1.
//   - A directory from before there was a journal (format 1) begins at 1 when it is upgraded. A copy of it that is put back later begins
//     at 1 once more.
//   - Where the end of the journal was lost, the numbers of the lost frames are used again. Peers then know a higher number than
//     FrameAtOpen, and are right: acknowledged writes are gone.
//
// With Fsync every acknowledged write is in a frame up to this number. With OS the number moves only when the journal is synced as a whole:
// by statements about reaping, collections and a clean stop.
func (s *engine) SyncedFrame() uint64 {
	if s.dir.disk != nil {
		return s.dir.disk.syncedFrame()
	}
	return s.journal.synced.Load()
}

// AddFrame writes and syncs a frame that changes nothing. It is for what a node has stored beside the store: peers recognize by the frame that a
// copy of the directory is from before that. Errors are as with PutMeta.
func (s *engine) AddFrame() error {
	if err := s.PutMeta("frame", nil); err != nil {
		return err
	}
	return s.syncDisk()
}

// FrameAtOpen returns the number of the last journal frame that the store found when it was opened, before it wrote any. It is 0 for an
// empty directory.
func (s *engine) FrameAtOpen() uint64 { return s.frameAtOpen }
