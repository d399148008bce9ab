package client

import (
	"sync"
	"time"
)

// overslept reports whether a timer has fired so late that the process must have been paused or starved.
func overslept(due time.Time) bool { return time.Since(due) > 250*time.Millisecond }

// alarm is a timer for the limit of a node. If the process has overslept, the node's answer may be waiting to be read. The alarm
// then starts once more, for pauseLimit at most.
type alarm struct {
	mu      sync.Mutex
	timer   *time.Timer
	due     time.Time
	grace   time.Duration // 0: it is used up
	stopped bool
}

func (a *alarm) start(limit time.Duration, ring func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.due, a.grace = time.Now().Add(limit), min(limit, pauseLimit)
	a.timer = time.AfterFunc(limit, func() {
		if a.expired() {
			ring()
		}
	})
}

// expired decides, when the timer has fired, whether the limit is over.
func (a *alarm) expired() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.stopped || time.Now().Before(a.due): // stop or reset came just after the timer
		return false
	case a.grace > 0 && overslept(a.due):
		a.timer.Reset(a.grace)
		a.grace = 0
		return false
	}
	return true
}

func (a *alarm) reset(limit time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.due = time.Now().Add(limit)
	a.timer.Reset(limit)
}

func (a *alarm) stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stopped = true
	a.timer.Stop()
}
