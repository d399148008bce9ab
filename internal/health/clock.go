package health

import (
	"sync"
	"sync/atomic"
	"time"
)

// Tolerance is by how much two clocks may differ and still agree. A larger step of the machine's clock is a jump.
const Tolerance = 2 * time.Second

// standing says how far the time of a Clock is backed by other members. The numbers travel: append only.
type standing uint8

const (
	unchecked standing = iota // no member has confirmed the time since the process started
	confirmed
	disputed // the time was confirmed, but a member contradicts it now, and no majority decides
)

// Clock is the machine's wall clock plus a correction. Once its time is confirmed, a Clock does not follow a jump of the machine's
// clock until the Monitor has found that the members' clocks agree with the new time. It is safe for concurrent use.
type Clock struct {
	machine func() time.Time
	origin  time.Time // only its monotonic reading counts
	jumped  chan struct{}

	mu    sync.Mutex // orders changes of state
	state atomic.Pointer[clockState]

	past atomic.Pointer[Past]
}

// clockState is immutable.
type clockState struct {
	zero       time.Time // the machine's time at origin. A jump moves it
	correction time.Duration
	standing   standing
	jumps      uint64
}

// NewClock returns a Clock on a machine's wall clock; nil: time.Now.
func NewClock(machine func() time.Time) *Clock {
	if machine == nil {
		machine = time.Now
	}
	c := &Clock{machine: machine, origin: time.Now(), jumped: make(chan struct{}, 1)}
	c.state.Store(&clockState{zero: machine().Round(0)})
	c.past.Store(&Past{})
	return c
}

// Now returns the time that the node uses. It does not wait.
func (c *Clock) Now() time.Time {
	machine, s := c.read()
	if s.correction == 0 {
		return machine
	}
	return machine.Round(0).Add(s.correction) // Add would shift the monotonic reading, too
}

// Machine returns the machine's time, without a correction.
func (c *Clock) Machine() time.Time { return c.machine() }

// Corrected reports whether Now differed from Machine when the clock was last read.
func (c *Clock) Corrected() bool { return c.state.Load().correction != 0 }

// read returns the machine's time, and the state that belongs to that time.
func (c *Clock) read() (time.Time, *clockState) {
	s := c.state.Load()
	machine, zero := c.measure()
	if zero.Sub(s.zero).Abs() <= Tolerance {
		return machine, s
	}
	return c.align() // it measures again, since the process may have been frozen between the two readings
}

func (c *Clock) measure() (machine, zero time.Time) {
	machine = c.machine()
	return machine, machine.Round(0).Add(-time.Since(c.origin))
}

// align is read, but it also records a small step, so that small steps do not add up to a jump.
func (c *Clock) align() (time.Time, *clockState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := *c.state.Load()
	machine, zero := c.measure()
	if step := zero.Sub(next.zero); step.Abs() > Tolerance {
		next.jumps++
		if next.standing != unchecked { // otherwise the old time has no better claim than the new one
			next.correction -= step
		}
		signal(c.jumped)
	}
	next.zero = zero
	c.state.Store(&next)
	return machine, &next
}

// set applies a ruling on readings that were taken after so many jumps. It reports false if the clock has jumped since.
func (c *Clock) set(r ruling, jumps uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := *c.state.Load()
	if next.jumps != jumps {
		return false
	}
	next.correction, next.standing = r.correction, r.standing
	c.state.Store(&next)
	return true
}

// signal wakes the goroutine that reads c, unless a signal is pending.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
