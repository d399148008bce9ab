package storage

import (
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/internal/replica"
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

// probe writes zeros to the block after the last frame. A segment may end with any number of zeros. The probe touches no block that
// has a frame, and with Fsync all frames are synced before, so a failure takes nothing away.
func (j *journal) probe() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if _, err := j.at.file.WriteAt(zeros[:sectors], (j.at.end.Load()+sectors-1)&^(sectors-1)); err != nil || !j.syncs {
		return err
	}
	return j.sync(j.at.file)
}
