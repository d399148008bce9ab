package health

import "time"

// distrust is how long a time that has jumped ahead must last before the node destroys anything by that time.
const distrust = time.Hour

// Past is what a node knows for sure of the time. It is for work that destroys expired data.
type Past struct {
	// Time has passed, within the Tolerance, even if one member's clock is wrong or all clocks have just jumped. It is the zero time if
	// no such time is known.
	Time time.Time
	// Behind says that the clocks show a later time, which the node does not trust yet.
	Behind bool
}

// Passed returns the Monitor's latest judgement of the past. It does not wait.
func (c *Clock) Passed() Past { return *c.past.Load() }

// backing is the last time that the node has trusted. The monotonic clock carries that time on. Its times are as clockState.zero.
type backing struct {
	zero time.Time // the zero time: none is known
	wary bool      // a later time must last; otherwise it shows only for how long the node was stopped

	ahead time.Time     // the earliest time that was offered since a jump ahead; the zero time: no jump is open
	since time.Duration // of that jump, after Clock.origin
}

// offer takes the time that the clocks support, so long after Clock.origin. A second jump does not delay the trust in the first one.
func (b *backing) offer(zero time.Time, running time.Duration) {
	switch {
	case !b.wary || b.zero.IsZero() || zero.Sub(b.zero) <= Tolerance:
		b.zero, b.ahead = zero, time.Time{}
	case b.ahead.IsZero():
		b.ahead, b.since = zero, running
	default:
		if zero.Before(b.ahead) {
			b.ahead = zero
		}
		if running-b.since >= distrust {
			b.zero, b.ahead, b.since = b.ahead, zero, running
		}
	}
}

// judgePassed brings Clock.Passed up to date after a ruling on the clock (rules 11 and 12).
func (m *Monitor) judgePassed(clock *clockState, h hearing) {
	b, running := &m.backing, time.Since(m.deps.Clock.origin)
	own := clock.zero.Add(m.ruling.correction)
	switch {
	case h.alone:
		b.wary = true
		b.offer(own, running)
	case m.ruling.standing == confirmed:
		b.offer(own, running)
		b.wary = true
	case len(h.readings) > 0:
		earliest := m.ruling.correction
		for _, r := range h.readings {
			earliest = min(earliest, r.used)
		}
		b.offer(clock.zero.Add(earliest), running)
	}
	if !b.zero.IsZero() {
		lag := max(own.Sub(b.zero), 0)
		m.deps.Clock.past.Store(&Past{Time: own.Add(running - lag), Behind: b.wary && lag > Tolerance})
	}
}
