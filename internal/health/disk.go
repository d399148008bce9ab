package health

import (
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// The disk's times are counted in ticks, and not read from a clock. So a process that was frozen does not blame its disk.
const (
	tick = 250 * time.Millisecond

	stalledAfter = 4  // ticks in which writes were open, and none ended
	probeAfter   = 3  // ticks without any write
	wellAfter    = 12 // ticks without a sign of sickness

	failingAfter = 3 // failed writes, without wellAfter ticks between two of them
)

// Disk is the disk of a node; *storage.Store satisfies it.
type Disk interface {
	// Activity must not wait for the disk.
	Activity() replica.DiskActivity
	// Probe writes to the disk as a commit does. Activity shows the result.
	Probe()
}

// diskWatch turns the activity at each tick into a sickness. The zero value has seen a sound disk.
type diskWatch struct {
	last       replica.DiskActivity
	open, idle int    // ticks in a row in which no write ended: while one was open, and while none was
	calm       int    // ticks since the last sign of sickness
	failures   uint64 // failed writes since the disk was last well

	sickness Sickness // "": none
	cause    error    // of DiskFailing
}

// observe takes the activity at a tick, and reports whether the disk needs a probe.
func (w *diskWatch) observe(now replica.DiskActivity) (probe bool) {
	switch {
	case now.Ended != w.last.Ended:
		w.open, w.idle = 0, 0
	case now.Open == 0:
		w.open, w.idle = 0, w.idle+1
	case w.last.Open > 0:
		w.open++
	}
	failed := now.Failed != w.last.Failed || now.Failing
	w.failures += now.Failed - w.last.Failed
	switch {
	case now.Refusing || failed && w.failures >= failingAfter:
		w.sickness, w.cause, w.calm = DiskFailing, now.Err, 0
	case w.open >= stalledAfter:
		w.sickness, w.cause, w.calm = DiskStalled, nil, 0
	case failed:
		w.calm = 0
	default:
		if w.calm++; w.calm >= wellAfter && w.open == 0 {
			w.sickness, w.cause, w.failures = "", nil, 0
		}
	}
	w.last = now
	return now.Open == 0 && (w.idle >= probeAfter || now.Failing && w.sickness != DiskFailing)
}

// hangs reports whether a write is overdue at this moment.
func (w *diskWatch) hangs() bool { return w.open >= stalledAfter }
