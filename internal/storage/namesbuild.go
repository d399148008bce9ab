package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/internal/index"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
)

// The store uses its names only while it knows that every record has one. Otherwise it rebuilds them in the background: it deletes all
// names, and then sets one for each record. Writes go on meanwhile. A record that exists when the deletions end is found by the second
// pass, and a later record gets its name from its own commit.

const (
	// One commit of a rebuild changes at most namesStep names, and ends with the key that reaches namesStepBytes.
	namesStep      = 1000
	namesStepBytes = 64 << 10
	// After each commit, a rebuild rests namesRest times as long as the commit and its reading took.
	namesRest = 2
	// namesRetry is how long a rebuild waits after an error.
	namesRetry = 10 * time.Second

	namesIncomplete = math.MaxUint64
)

// nameState says whether the names are complete.
type nameState struct {
	since   atomic.Uint64 // the index's version from which on they are, or namesIncomplete
	rebuild chan string   // holds the reason when a rebuild is due
}

// completeIn reports whether every record of a snapshot has its name.
func (n *nameState) completeIn(txn index.Txn) bool { return txn.Version() >= n.since.Load() }

// distrust stops the use of the names, and asks for a rebuild unless one is under way.
func (n *nameState) distrust(reason string) {
	if n.since.Swap(namesIncomplete) != namesIncomplete {
		n.rebuild <- reason // the last rebuild has taken its reason
	}
}

// NamesComplete reports whether the store has its index of names. Without it, List is slower and refuses Reverse.
func (s *Store) NamesComplete() bool { return s.names.since.Load() != namesIncomplete }

// loadNames decides whether the names are complete. It runs before the first write, and while dunlin.json still notes a possible loss.
func (s *Store) loadNames() error {
	s.names.rebuild = make(chan string, 1)
	frame := s.dir.marked().NamesFrame
	switch {
	case s.lacksKeys(spaceObject) && s.lacksKeys(spaceName):
		return s.noteNames(1)
	case frame == 0:
		s.names.distrust("an earlier release has used the directory, or a rebuild was interrupted")
	case s.lost || s.frameAtOpen+1 < frame:
		s.names.distrust("the last run may have lost writes")
	default:
		return nil
	}
	return s.noteNames(0)
}

// namedPositionKey holds a copy of the journal's position, which earlier releases do not update.
var namedPositionKey = []byte{spacePosition, spaceName}

// noticeEarlierReplay durably distrusts the names if an earlier release has saved the position. Its replay derives no names, and it may
// have ended before it rewrote dunlin.json.
func (s *Store) noticeEarlierReplay(saved position) error {
	txn := s.index.Snapshot()
	defer txn.Discard()
	e, _, err := txn.Get(namedPositionKey)
	if err != nil || bytes.Equal(e.Value, encodePosition(saved)) {
		return err
	}
	if err := s.dir.noticeInheritance(); err != nil || saved.next == 0 {
		return err
	}
	return s.noteNames(0)
}

// lacksKeys reports whether a keyspace is certainly empty.
func (s *Store) lacksKeys(space byte) bool {
	keys, _, err := s.keysOfStep([]byte{space}, 1)
	return err == nil && len(keys) == 0
}

// noteNames durably sets marker.NamesFrame.
func (s *Store) noteNames(frame uint64) error {
	if s.keepsNothing() || s.dir.marked().NamesFrame == frame {
		return nil
	}
	return s.dir.mark(func(m *marker) { m.NamesFrame = frame })
}

// keepNames rebuilds the names whenever that is due, until the store closes.
func (s *Store) keepNames() {
	for {
		select {
		case reason := <-s.names.rebuild:
			s.rebuildNames(reason)
		case <-s.stop:
			return
		}
	}
}

// rebuildNames returns when the names are complete, or the store is closed or unhealthy.
func (s *Store) rebuildNames(reason string) {
	s.log.Info("building the index of names; until it is complete, this node lists more slowly and not in reverse",
		"op", "names", "reason", reason)
	begin, records := time.Now(), 0
	deleting, setting := []byte{spaceName}, []byte{spaceObject}
	for _, step := range []func() (more bool, err error){
		func() (bool, error) { return false, s.noteNames(0) },
		func() (more bool, err error) {
			_, more, err = s.changeNames(&deleting, (*update).Delete)
			return more, err
		},
		func() (bool, error) {
			// These names go into the frame, because it has no records to derive them from.
			n, more, err := s.changeNames(&setting, func(u *update, object []byte) error { return u.Set(nameOf(object)) })
			records += n
			return more, err
		},
		func() (bool, error) {
			if err := s.syncDisk(); err != nil {
				return false, err
			}
			return false, s.noteNames(s.SyncedFrame() + 1)
		},
	} {
		if !s.repeatStep(step) {
			return
		}
	}
	s.names.since.Store(s.snapshots.version())
	s.log.Info("the index of names is complete", "op", "names", "records", records, "took", time.Since(begin))
}

// repeatStep calls step, with rests, until it succeeds and has no more to do. It returns false if the store is closed or unhealthy.
func (s *Store) repeatStep(step func() (more bool, err error)) bool {
	for failing := false; !s.stopping() && s.Healthy() == nil; {
		begin := time.Now()
		more, err := step()
		if err == nil && !more {
			return true
		}
		rest := min(namesRest*time.Since(begin), namesRetry)
		if err != nil {
			rest = namesRetry
			if !failing {
				s.log.Warn("cannot build the index of names, so this node does not list in reverse until a retry succeeds; "+
					"check the disk and its free space", "op", "names", "err", err)
			}
		}
		failing = err != nil
		select {
		case <-time.After(rest):
		case <-s.stop:
		}
	}
	return false
}

// changeNames commits a change for the next keys of a keyspace, and moves the cursor behind them. It stops where clients' writes are
// refused for lack of room.
func (s *Store) changeNames(cursor *[]byte, change func(*update, []byte) error) (n int, more bool, err error) {
	keys, more, err := s.keysOfStep(*cursor, namesStep)
	if err != nil || len(keys) == 0 {
		return 0, false, err
	}
	size := 0
	for _, key := range keys {
		size += len(key) + entryOverhead
	}
	if err := s.guard.Admit(diskguard.NoClient, int64(size)); err != nil {
		return 0, false, err
	}
	defer s.guard.Release(int64(size))
	err = s.update(func(u *update) error {
		for _, key := range keys {
			if err := change(u, key); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return 0, false, err
	}
	s.guard.Wrote(size)
	*cursor = append(bytes.Clone(keys[len(keys)-1]), 0)
	return len(keys), more, nil
}

// keysOfStep returns at most limit keys from a cursor on, in the cursor's keyspace. Each call takes a new snapshot, because one for a
// whole rebuild would keep old tables on the disk, and name records that were removed long ago.
func (s *Store) keysOfStep(cursor []byte, limit int) (keys [][]byte, more bool, err error) {
	defer s.recoverRead(&err)
	txn := s.index.Snapshot()
	defer txn.Discard()
	it := txn.Iterate(cursor[:1], cursor)
	defer it.Close()
	for size := 0; it.Valid() && len(keys) < limit && size < namesStepBytes; it.Next() {
		keys = append(keys, bytes.Clone(it.Key()))
		size += len(it.Key())
	}
	return keys, it.Valid(), nil
}

// ErrNameMissing is the finding of CheckNames.
var ErrNameMissing = errors.New("a record lacks its name")

// CheckNames reads all records, and returns ErrNameMissing if the names count as complete and a record lacks its own. It is for
// simulations. Other errors: ErrRead, ErrCorrupt and ErrClosed.
func (s *Store) CheckNames() error {
	return s.view(func(txn index.Txn) error {
		if !s.names.completeIn(txn) {
			return nil
		}
		return txn.Each([]byte{spaceObject}, func(object, _ []byte) error {
			key, value := nameOf(object)
			stored, _, err := txn.Get(key)
			if err != nil {
				return readError(err)
			}
			if !bytes.Equal(stored.Value, value) {
				return fmt.Errorf("%w: %q in slice %d", ErrNameMissing, key[1:], partitionOf(object))
			}
			return nil
		})
	})
}
