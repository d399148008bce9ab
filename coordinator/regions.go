package coordinator

import (
	"math/bits"
	"slices"

	"github.com/dunlindb/dunlin/ring"
)

// This file decides which primaries of a key count for a request, and how many of them it needs. The cores count what they
// are given, and know no region.

// origin is the place where a client made a request. It gives Local its meaning. The zero value stands for a cluster of one region.
type origin struct {
	regional bool
	region   string // "" if the node that the client asked is no member
}

// originOf returns the origin of a request that a client made at the node asker. A zero asker is this node.
func (c *Coordinator) originOf(e *ring.Epochs, asker ring.NodeID) origin {
	if !e.Regional() {
		return origin{}
	}
	if asker.IsZero() {
		asker = c.deps.Self
	}
	return origin{true, e.RegionOf(asker)}
}

// resolve returns what the number or word k means for partition p of a ring. If that is Local, the region has primaries there.
func (o origin) resolve(k int, r *ring.Ring, p int) int {
	switch {
	case k != Local && k != Each:
		return k
	case !o.regional:
		return Quorum
	case k == Each || o.region == "": // an unknown region could be any
		return Each
	case len(r.PrimariesIn(p, o.region)) == 0:
		return Quorum
	}
	return Local
}

// coordinators returns the primaries that may coordinate a write which waits for w.
func (o origin) coordinators(r *ring.Ring, p, w int) []ring.NodeID {
	if o.resolve(w, r, p) == Local {
		return r.PrimariesIn(p, o.region)
	}
	return r.Primaries(p)
}

// mayStandIn reports whether a node of the origin may stand in for any primary. A stand-in is of its primary's region.
func (o origin) mayStandIn(r *ring.Ring, p int) bool {
	return !o.regional || len(r.PrimariesIn(p, o.region)) > 0
}

// slotSet is a set of positions among the primaries of a partition. A ring has at most ring.MaxN of them.
type slotSet uint32

func firstSlots(n int) slotSet { return 1<<n - 1 }

func (s slotSet) len() int { return bits.OnesCount32(uint32(s)) }

func (s slotSet) has(i int) bool { return s&(1<<i) != 0 }

// writeQuorum is a goal that a write must reach among some primaries of one ring.
type writeQuorum struct {
	region string // of these primaries; "": they are all
	among  slotSet
	goal   putGoal
}

// writeQuorums returns the quorums that a write needs in one ring. It returns nil if the write needs one, among all primaries.
// Local and Each choose their primaries. Any other dw or pw counts among those of w. Beside Each, a number is a total of all regions.
func (o origin) writeQuorums(r *ring.Ring, p int, goal putGoal) (out []writeQuorum) {
	if !o.regional {
		return nil
	}
	w, all := o.resolve(goal.w, r, p), r.Primaries(p)
	add := func(region string, primaries []ring.NodeID) {
		here := func(k int) int {
			chooser := o.resolve(k, r, p)
			if total := k > 0 && goal.w == Each; k != Local && k != Each && !total {
				chooser = w
			}
			if region == "" && chooser != Local && chooser != Each || region != "" && (chooser == Each || chooser == Local && region == o.region) {
				return k
			}
			return 0
		}
		q := writeQuorum{region: region, goal: putGoal{here(goal.w), here(goal.dw), here(goal.pw)}.among(len(primaries))}
		for _, id := range primaries {
			q.among |= 1 << slices.Index(all, id)
		}
		if q.goal != (putGoal{}) {
			out = append(out, q)
		}
	}
	add("", all)
	for _, region := range r.Regions() {
		add(region, r.PrimariesIn(p, region))
	}
	return out
}

// readQuorum says which primaries of one ring a read asks, and how many it must hear.
type readQuorum struct {
	region    string // of these primaries; "": they are all
	primaries []ring.NodeID
	r, pr     int
}

// readQuorum returns the quorum of a read. The read stays in the origin's region if that region's majority is all that it asks for,
// or if r is Local and pr chooses no other primaries.
func (o origin) readQuorum(rg *ring.Ring, p, r, pr int) readQuorum {
	r, pr = o.resolve(r, rg, p), o.resolve(pr, rg, p)
	if r == Local && pr != Each || pr == Local && r >= 0 && r <= count(Quorum, len(rg.PrimariesIn(p, o.region))) {
		return o.nearQuorum(rg, p, r, pr)
	}
	return readQuorum{"", rg.Primaries(p), o.ofAll(r, rg, p), o.ofAll(pr, rg, p)}
}

// nearQuorum is the quorum of a read among the primaries that Local counts.
func (o origin) nearQuorum(rg *ring.Ring, p, r, pr int) readQuorum {
	q := readQuorum{primaries: rg.Primaries(p)}
	if o.resolve(Local, rg, p) == Local {
		q.region, q.primaries = o.region, rg.PrimariesIn(p, o.region)
	}
	q.r, q.pr = count(r, len(q.primaries)), count(pr, len(q.primaries))
	return q
}

// ofAll returns how many of all primaries a read must hear for the resolved k. For Local and Each that is so many that they include the
// regional majorities, whichever primaries answer.
func (o origin) ofAll(k int, r *ring.Ring, p int) int {
	n := r.NOf(p)
	if k != Local && k != Each {
		return count(k, n)
	}
	spare := n
	for _, region := range r.Regions() {
		if size := len(r.PrimariesIn(p, region)); k == Each || region == o.region {
			spare = min(spare, size-count(Quorum, size))
		}
	}
	return n - spare
}

// listQuorum is the quorum of a listing for partition p. A session's AtLeast counts all regions.
func (o origin) listQuorum(r *ring.Ring, p int, req ListRequest) readQuorum {
	q := o.readQuorum(r, p, req.R, req.PR)
	q.r = max(q.r, q.pr)
	least := min(req.AtLeast, r.NOf(p))
	if least > q.r && q.region != "" {
		q = readQuorum{primaries: r.Primaries(p), r: o.ofAll(Local, r, p)}
	}
	q.r = max(q.r, least)
	return q
}

// of returns the primaries that a quorum of the same region has for another partition.
func (q readQuorum) of(r *ring.Ring, p int) []ring.NodeID {
	if q.region == "" {
		return r.Primaries(p)
	}
	return r.PrimariesIn(p, q.region)
}

// aboutRegion begins a text about the primaries of one region with its name. The region "" stands for all.
func aboutRegion(region, text string) string {
	if region == "" {
		return text
	}
	return "in region " + region + ", " + text
}

// regionOf returns a member's region, or "" in a cluster of one region.
func regionOf(e *ring.Epochs, id ring.NodeID) string {
	if !e.Regional() {
		return ""
	}
	return e.RegionOf(id)
}
