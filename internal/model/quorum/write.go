package quorum

import (
	"math/bits"
	"slices"

	"github.com/dunlindb/dunlin/ring"
)

// Goal is what a write waits for: acknowledgements, those of them that are synced, and those of primaries. The fields are
// levels until Among has counted them.
type Goal struct{ W, DW, PW int }

// Among returns the goal for n primaries, in numbers.
func (g Goal) Among(n int) Goal {
	w, dw := Count(g.W, n), g.DW
	if dw == AsW {
		dw = w
	}
	return Goal{w, Count(dw, n), Count(g.PW, n)}
}

// Met reports whether the numbers in by reach the goal.
func (g Goal) Met(by Goal) bool { return by.W >= g.W && by.DW >= g.DW && by.PW >= g.PW }

// Slots is a set of positions among the primaries of a partition. A ring has at most ring.MaxN of them.
type Slots uint32

// FirstSlots returns the positions below n.
func FirstSlots(n int) Slots { return 1<<n - 1 }

// Len counts the positions.
func (s Slots) Len() int { return bits.OnesCount32(uint32(s)) }

// Has reports whether position i is in the set.
func (s Slots) Has(i int) bool { return s&(1<<i) != 0 }

// Write is a goal that a write must reach among some primaries of one ring.
type Write struct {
	Region string // of these primaries; "": they are all
	Among  Slots
	Goal   Goal
}

// Writes returns the quorums that a write needs in one ring. It returns nil if the write needs one, among all primaries.
func (o Origin) Writes(r *ring.Ring, p int, goal Goal) (out []Write) {
	if !o.regional {
		return nil
	}
	w, all := o.resolve(goal.W, r, p), r.Primaries(p)
	add := func(region string, primaries []ring.NodeID) {
		// Local and Each choose their own primaries. Any other dw or pw counts among those of w, except that a number
		// beside w=each is a total of all regions.
		here := func(level int) int {
			chooser := o.resolve(level, r, p)
			if isTotal := level > 0 && goal.W == Each; !byRegion(level) && !isTotal {
				chooser = w
			}
			if o.countsIn(region, chooser) {
				return level
			}
			return 0
		}
		q := Write{Region: region, Goal: Goal{here(goal.W), here(goal.DW), here(goal.PW)}.Among(len(primaries))}
		for _, id := range primaries {
			q.Among |= 1 << slices.Index(all, id)
		}
		if q.Goal != (Goal{}) {
			out = append(out, q)
		}
	}
	add("", all)
	for _, region := range r.Regions() {
		add(region, r.PrimariesIn(p, region))
	}
	return out
}

// countsIn reports whether a resolved level counts among the primaries of a region. The region "" stands for all together.
func (o Origin) countsIn(region string, level int) bool {
	switch level {
	case Each:
		return region != ""
	case Local:
		return region == o.region // which resolve has found to be known
	}
	return region == ""
}
