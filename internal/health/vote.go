package health

import (
	"cmp"
	"slices"
	"time"
)

// precision is by how much a corrected time may miss its target before it is corrected again. So jitter does not move the time.
const precision = 100 * time.Millisecond

// reading is a member's clock. Its offsets count from the clock of this node's machine.
type reading struct {
	name     string
	machine  time.Duration // of the member's machine
	used     time.Duration // of the time that the member uses
	blur     time.Duration // half of the round trip: the true offsets lie within it
	standing standing
}

// ruling is the result of a vote.
type ruling struct {
	correction time.Duration
	standing   standing
	decided    bool     // the machines' clocks have a majority
	rival      *reading // without a majority: a member that uses another time
}

// vote decides which time this node uses.
type vote struct {
	before   ruling
	readings []reading
	voters   int           // the members that are expected to answer, and this node
	alone    bool          // the cluster has no other member
	within   time.Duration // clocks that differ by no more agree
}

// count applies the rules of DESIGN.md.
func (v vote) count() ruling {
	if group := v.largestGroup(); v.alone || len(group) >= 2 && 2*len(group) > v.voters {
		r := ruling{standing: confirmed, decided: true}
		if group[0] != (reading{}) {
			middle := median(group, func(r reading) time.Duration { return r.machine })
			r.correction = v.toward(middle.machine, middle.blur)
		}
		return r
	}
	lenders := slices.DeleteFunc(slices.Clone(v.readings), func(r reading) bool { return r.standing != confirmed })
	if v.before.standing == unchecked && len(lenders) > 0 {
		middle := median(lenders, func(r reading) time.Duration { return r.used })
		return ruling{correction: v.toward(middle.used, middle.blur), standing: confirmed}
	}
	r := ruling{correction: v.toward(v.before.correction, 0), standing: v.before.standing}
	for i, other := range v.readings {
		willBorrow := other.standing == unchecked && v.before.standing == confirmed
		if !willBorrow && (other.used-r.correction).Abs() > Tolerance+other.blur {
			r.rival = &v.readings[i]
		}
	}
	if r.rival != nil && r.standing == confirmed {
		r.standing = disputed
	}
	return r
}

// largestGroup returns the most machines whose clocks agree with one of them. That one comes first. This node's machine is the zero
// reading, and wins a tie.
func (v vote) largestGroup() (largest []reading) {
	all := append([]reading{{}}, v.readings...)
	for i, centre := range all {
		group := []reading{centre}
		for j, other := range all {
			if j != i && (other.machine-centre.machine).Abs() <= v.within+other.blur+centre.blur {
				group = append(group, other)
			}
		}
		if len(group) > len(largest) {
			largest = group
		}
		if 2*len(largest) > max(v.voters, 2) {
			break
		}
	}
	return largest
}

// toward returns the correction for a target that is known within blur.
func (v vote) toward(target, blur time.Duration) time.Duration {
	switch {
	case target.Abs() <= v.within+blur:
		return 0
	case (target - v.before.correction).Abs() <= precision+blur:
		return v.before.correction
	}
	return target
}

// median returns the middle one of some readings. Of two in the middle, it returns the more exact one.
func median(readings []reading, offset func(reading) time.Duration) reading {
	sorted := slices.SortedFunc(slices.Values(readings), func(a, b reading) int { return cmp.Compare(offset(a), offset(b)) })
	low, high := sorted[(len(sorted)-1)/2], sorted[len(sorted)/2]
	if high.blur < low.blur {
		return high
	}
	return low
}
