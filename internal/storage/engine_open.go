package storage

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/dunlindb/dunlin/internal/storage/diskguard"
	"github.com/dunlindb/dunlin/internal/storage/index"
)

// prepare makes the directory ready for the index. It returns the path of the index's files, or "" if the index is in memory.
func (s *engine) prepare() (path string, err error) {
	s.lost = s.dir.Identity().MayHaveLost
	if s.dir.disk != nil {
		return "", s.recordLoss()
	}
	path = s.dir.data()
	if err := makeDir(path); err != nil {
		return "", unusable(s.dir.path, err)
	}
	if err := makeDir(s.dir.journal()); err != nil {
		return "", unusable(s.dir.path, err)
	}
	// The replay writes as much as the index had in memory.
	if err := diskguard.RoomToOpen(path, index.LogBytes(path), s.opt.Statfs); err != nil {
		return "", err
	}
	if err := s.recordLoss(); err != nil {
		return "", err
	}
	if err := s.upgradeLogs(path); err != nil {
		return "", err
	}
	if err := s.dir.adopt(); err != nil {
		return "", err
	}
	// Sync what a killed process left. A repeated write is acknowledged because its record exists, and a power cut must not take that
	// record.
	if err := errors.Join(index.RemoveLogs(path), syncFiles(path), syncFiles(s.dir.journal())); err != nil {
		return "", unusable(s.dir.path, err)
	}
	return path, nil
}

// recordLoss stores that the last run may have lost writes, if it may. It runs before the index opens, because that can erase the
// evidence.
func (s *engine) recordLoss() error {
	if !s.lost {
		return nil
	}
	if err := s.dir.suspect(); err != nil {
		return unusable(s.dir.path, err)
	}
	return nil
}

// openIndex opens the index whose files are at path.
func (s *engine) openIndex(path string) (err error) {
	if disk := s.dir.disk; disk != nil {
		s.index, err = disk.open(s.dir.turn, s.log)
	} else {
		paused := func(d time.Duration) { s.metrics.paused.Add(d.Seconds()) }
		room := func(bytes uint64) error { return diskguard.RoomToOpen(s.dir.path, bytes, s.opt.Statfs) }
		s.index, err = index.Open(path, index.Options{
			Logger: s.log, Paused: paused, Failed: s.indexFailed, Damaged: s.indexDamaged, Shared: positionKey, Room: room, Tune: s.opt.tune,
		})
	}
	if errors.Is(err, index.ErrMerge) {
		return unusable(s.dir.path, err)
	} else if err != nil {
		return damaged(s.dir.path, err)
	}
	return nil
}

// openJournal opens the journal, and replays into the index what the index lacks. It reports whether the journal may have lost
// acknowledged writes.
func (s *engine) openJournal() (damaged bool, err error) {
	if s.dir.disk != nil {
		s.journal = s.dir.disk.journal
		s.inTables.Store(math.MaxUint64)
		return false, nil
	}
	begin := time.Now()
	if damaged, err = s.replayJournal(); err != nil {
		return false, err
	}
	if took := time.Since(begin); took > time.Second {
		s.log.Info("read the journal of a process that was killed", "op", "open", "took", took)
	}
	s.lost = s.lost || damaged
	return damaged, nil
}

// markRunning syncs what the start has written, and then stores that a process uses the directory.
func (s *engine) markRunning(path string) error {
	if s.dir.disk != nil {
		return errors.Join(s.dir.syncData(), s.dir.opened(s.format, s.opt.Durability, position{}, s.lost))
	}
	if err := errors.Join(s.journal.syncAll(), syncPath(path)); err != nil {
		return err
	}
	switching := s.dir.marked().Format < s.format // also for a new directory
	if err := s.dir.opened(s.format, s.opt.Durability, s.journal.collector.saved, s.lost); err != nil {
		return err
	}
	if switching {
		s.log.Info("the data directory gets a format that release 0.4 cannot open", "op", "open", "format", s.format)
	}
	return nil
}

// MayHaveLost reports whether the run before this one may have lost what it acknowledged. Then all partitions were
// marked damaged when the store opened.
func (s *engine) MayHaveLost() bool { return s.lost }

// MayHaveLostRounds reports whether the store may be in earlier reap rounds than it had entered. That is so from a start with MayHaveLost on, also over
// restarts, until FoundRounds.
func (s *engine) MayHaveLostRounds() bool { return s.dir.marked().RoundsLost }

// FoundRounds notes durably that the store has entered the rounds of the other members. Errors wrap ErrDirectory.
func (s *engine) FoundRounds() error {
	return s.dir.mark(func(m *marker) { m.RoundsLost = false })
}

// closeLimit is how long the index may take to close.
const closeLimit = time.Minute

// roomToClose returns ErrFull if the file system has no room for the index's last table. Writing that table would end the process.
func (s *engine) roomToClose() error {
	const footer = 64 << 10
	if free, _, err := DiskSpace(s.dir.data()); err == nil && free < s.index.Usage().Logs+footer {
		return fmt.Errorf("%w, so the node cannot stop cleanly; no write is lost, but make room at %s before the next start", ErrFull, s.dir.path)
	}
	return nil
}

// tellEnd tells the index that it knows the whole journal. So the next start takes nothing at the journal's end for a commit that was cut
// short. Nobody commits any more. The journal gets no frame for it: there may be no room.
func (s *engine) tellEnd() error {
	j := s.journal
	if j.saved.next == j.next {
		return nil
	}
	txn := s.index.Begin()
	defer txn.Discard()
	j.saved = position{j.at.id, j.at.end.Load(), j.next}
	if err := setPosition(txn.Set, j.saved); err != nil {
		return err
	}
	return txn.Commit()
}

// closeIndex ends the journal and the index. On a disk that has failed, the index is left as it is: it would try for ever to write its last
// table. What was acknowledged is in the journal. Whoever closes a store ends the process then, as also when the index does not come to an
// end: the directory is not to be opened again beside this index. The index of a MemoryDisk outlives the store.
func (s *engine) closeIndex() error {
	if s.dir.disk != nil {
		return nil
	}
	var err error
	if s.journal != nil { // else it could not be opened
		err = errors.Join(s.journal.syncAll(), s.journal.close()) // the shards have ended
	}
	if err != nil || s.broken.Load() {
		return err
	}
	closed := s.index.Close(closeLimit)
	if errors.Is(closed, index.ErrBusy) {
		s.log.Error("the index did not close in time, so the next start replays the journal; if this repeats, check the disk",
			"op", "close", "err", closed)
	}
	return errors.Join(closed, err)
}
