package main

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// clockLimit is by how many seconds a clock may differ from the others before status reports it.
const clockLimit = 2

// ownClockOffset returns by how many seconds this machine's clock is at least ahead of a node's, or nil if the node did not report
// its clock. The node read it between sent and received.
func ownClockOffset(node, sent, received time.Time) *float64 {
	if node.IsZero() {
		return nil
	}
	return new(max(sent.Sub(node), 0).Seconds() + min(received.Sub(node), 0).Seconds())
}

// wrongClocks are lines about the clocks that differ from the median of all, this machine's included.
func (st clusterStatus) wrongClocks() (out []told) {
	if st.ClockOffset == nil {
		return nil
	}
	own := *st.ClockOffset
	offsets := []float64{own}
	for _, m := range st.Members {
		if m.ClockOffset != nil {
			offsets = append(offsets, *m.ClockOffset)
		}
	}
	slices.Sort(offsets)
	// Of the two in the middle, trust the one that is closer to this machine.
	median := min(max(own, offsets[(len(offsets)-1)/2]), offsets[len(offsets)/2])
	check := func(name string, offset float64) {
		if by := offset - median; math.Abs(by) > clockLimit {
			text := fmt.Sprintf("clock: %s is %s the other clocks", name, aheadOrBehind(by))
			out = append(out, told{"clock " + name, text, "clock: no warning for " + name})
		}
	}
	for _, m := range st.Members {
		if m.ClockOffset != nil {
			check(m.Name, *m.ClockOffset)
		}
	}
	check("this machine", own)
	return out
}

func aheadOrBehind(seconds float64) string {
	if seconds < 0 {
		return roughly(-seconds) + " behind"
	}
	return roughly(seconds) + " ahead of"
}

// roughly rounds to one unit, so that status --watch does not print each jitter of a measurement.
func roughly(seconds float64) string {
	unit, size := "s", 1.0
	switch {
	case seconds >= 2*86400:
		unit, size = "d", 86400
	case seconds >= 2*3600:
		unit, size = "h", 3600
	case seconds >= 2*60:
		unit, size = "min", 60
	}
	return fmt.Sprintf("%.0f %s", seconds/size, unit)
}
