// Package freeze notices that this process has not run for a while: it was stopped, or its machine was paused or starved.
//
// A process that wakes finds old requests in its sockets. The news that their senders have given up lies behind them. So a server
// holds requests back for a moment after a freeze, while it reads on.
//
// It must not know requests or connections. It owns one timer, and no goroutine.
package freeze

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Least is the shortest gap that counts as a freeze. Clients and other nodes wait longer before they leave a node.
	Least = time.Second
	// Hold is how long requests are held back after a freeze.
	Hold = 250 * time.Millisecond
	// Recent is for how long a freeze counts as recent. That is enough to work through what the sockets hold.
	Recent = 5 * time.Second

	beatEvery = Least / 4
)

// Detector notices freezes between Start and Stop. It is safe for concurrent use.
type Detector struct {
	origin  time.Time
	running atomic.Bool
	beat    atomic.Int64 // since origin: when the process last ran
	woke    atomic.Int64 // since origin: when the latest freeze ended

	mu    sync.Mutex
	timer *time.Timer
}

// New returns a detector that has seen no freeze.
func New() *Detector { return &Detector{origin: time.Now().Add(-Recent)} }

// Start begins to watch, unless the detector does so already.
func (d *Detector) Start() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.running.Load() {
		d.beat.Store(int64(time.Since(d.origin)))
		d.running.Store(true)
		d.timer = time.AfterFunc(beatEvery, d.tick)
	}
}

// Stop ends the watch.
func (d *Detector) Stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.running.Swap(false) {
		d.timer.Stop()
	}
}

func (d *Detector) tick() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.running.Load() {
		d.beat.Store(int64(d.observe()))
		d.timer.Reset(beatEvery)
	}
}

// observe records a freeze if the timer is overdue. Requests call it too, since they may run before the timer does. It returns the
// time since origin.
func (d *Detector) observe() time.Duration {
	now := time.Since(d.origin)
	if now-time.Duration(d.beat.Load()) >= Least && d.running.Load() {
		d.woke.Store(int64(now)) // first: a caller that sees the new beat must see the freeze
		d.beat.Store(int64(now))
	}
	return now
}

// Simulate records a freeze that ends now. It is for tests, which cannot stop their own process.
func (d *Detector) Simulate() { d.woke.Store(int64(time.Since(d.origin))) }

// Settle waits until the latest freeze has been over for Hold. It reports whether that freeze is recent.
func (d *Detector) Settle() (recent bool) {
	now := d.observe()
	awake := now - time.Duration(d.woke.Load())
	if awake < Hold {
		time.Sleep(min(Hold-awake, Hold)) // awake is negative if the freeze came after observe
	}
	return awake < Recent
}
