package health

import "time"

// distrust is for how long after a start or a jump the only member of a cluster destroys nothing on the strength of its own clock.
const distrust = time.Hour

// Passed returns a time that has passed even if one member's clock is wrong, within the Tolerance. It is for work that destroys
// expired data. It returns false if no such time is known.
func (m *Monitor) Passed() (time.Time, bool) {
	millis := m.passed.Load()
	return time.UnixMilli(millis), millis != 0
}

// backing is the last time that had more support than this node's clock. The monotonic clock carries that time on.
type backing struct {
	zero   time.Time // as clockState.zero; the zero time: none is known
	jumps  uint64
	jumped time.Duration // of the last jump, after Clock.origin
}

// judgePassed brings Passed up to date after a ruling on the clock (rule 11).
func (m *Monitor) judgePassed(clock *clockState, h hearing) {
	b, running := &m.backing, time.Since(m.deps.Clock.origin)
	if clock.jumps != b.jumps {
		b.jumps, b.jumped = clock.jumps, running
	}
	own := clock.zero.Add(m.ruling.correction)
	switch {
	case h.alone:
		if b.zero.IsZero() || running-b.jumped >= distrust {
			b.zero = own
		}
	case m.ruling.standing == confirmed:
		b.zero = own
	case len(h.readings) > 0:
		earliest := m.ruling.correction
		for _, r := range h.readings {
			earliest = min(earliest, r.used)
		}
		b.zero = clock.zero.Add(earliest)
	}
	if !b.zero.IsZero() {
		m.passed.Store(min(b.zero.UnixMilli(), own.UnixMilli()) + running.Milliseconds())
	}
}
