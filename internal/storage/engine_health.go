package storage

import (
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/diskguard"
)

// refusalLogEvery is the least time between two log lines about commits that the journal has refused.
const refusalLogEvery = time.Minute

// activity counts commits and probes. Its lock is never held while the disk works.
type activity struct {
	mu     sync.Mutex
	counts replica.DiskActivity
	logged time.Time
}

// Activity returns the counts of the store's writes to the disk. It does not wait for the disk.
func (s *engine) Activity() replica.DiskActivity {
	s.activity.mu.Lock()
	defer s.activity.mu.Unlock()
	counts := s.activity.counts
	if err := s.Healthy(); err != nil {
		counts.Failing, counts.Refusing, counts.Err = true, true, err
	}
	return counts
}

func (s *engine) beginWrite() {
	s.activity.mu.Lock()
	defer s.activity.mu.Unlock()
	s.activity.counts.Open++
}

func (s *engine) endWrite(err error) {
	failed := err != nil && !s.isFull(err)
	s.activity.mu.Lock()
	defer s.activity.mu.Unlock()
	c := &s.activity.counts
	c.Open, c.Ended, c.Failing = c.Open-1, c.Ended+1, failed
	if failed {
		c.Failed, c.Err = c.Failed+1, err
	}
}

// isFull reports whether a write has failed because the disk is full. It measures the disk, so that the guard refuses the next write.
func (s *engine) isFull(err error) bool {
	if s.guard == nil || !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, ErrFull) {
		return false
	}
	s.guard.Measure()
	return s.guard.Level() > diskguard.Free
}

// logRefusal logs a commit that the journal has refused, unless one was logged lately.
func (s *engine) logRefusal(err error) {
	s.activity.mu.Lock()
	due := time.Since(s.activity.logged) >= refusalLogEvery
	if due {
		s.activity.logged = time.Now()
	}
	s.activity.mu.Unlock()
	if due {
		s.log.Error("the journal refused a commit, so its writes failed here and nothing was stored; check the disk and its free space",
			"op", "commit", "err", err)
	}
}

// Probe writes to the journal's file as a commit does, and stores nothing. Activity counts the write, so a store without commits shows
// a disk that has failed or recovered.
func (s *engine) Probe() {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed || s.Healthy() != nil {
		return
	}
	s.beginWrite()
	s.endWrite(s.opt.Probe(func() error {
		if s.dir.disk != nil {
			return nil
		}
		return s.journal.probe()
	}))
}

// Healthy returns nil, or why the store refuses writes until it is opened anew; the error wraps ErrUnhealthy.
func (s *engine) Healthy() error {
	if err := s.unhealthy.Load(); err != nil {
		return *err
	}
	return nil
}

// refuse has the store take no more writes. The first reason stays.
func (s *engine) refuse(err error) {
	reason := fmt.Errorf("%w: %w; repair the disk and restart the node", ErrUnhealthy, err)
	s.unhealthy.CompareAndSwap(nil, &reason)
}

// indexFailed is told by the index that the disk failed it. The journal has all that the index lacks.
func (s *engine) indexFailed(err error) {
	s.log.Error("the index cannot write to the disk, so the node refuses writes; repair the disk, and restart the node",
		"op", "index", "err", err)
	s.broken.Store(true)
	s.refuse(fmt.Errorf("the index: %w", err))
}

// indexDamaged is told by the index that a table was damaged at the start. The index refuses all reads from then on.
func (s *engine) indexDamaged(err error) {
	s.refuse(fmt.Errorf("the index: %w", err))
	s.opt.Damaged(damaged(s.dir.path, err))
}

// Short reports whether the disk refuses clients' values, or is close to that.
func (s *engine) Short() bool { return s.guard.Short() }

// DataBytes returns how many bytes the data takes on the disk: badger's tables, its memtables once they are written, and what of the
// journal is still needed. In memory neither memtables nor journal take any.
func (s *engine) DataBytes() (lsm, journal uint64) {
	u := s.index.Usage()
	_, live := s.journal.size()
	return u.Tables + u.Logs, uint64(live)
}
