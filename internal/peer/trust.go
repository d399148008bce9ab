package peer

import (
	"slices"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// Probation is how long a peer is shaky after it has last failed to answer.
const Probation = 30 * time.Second

// Shaky reports whether a peer was suspected lately. Such a peer is asked last, and still gets its copies of all writes.
func (d *Detector) Shaky(id ring.NodeID) bool { return d.suspicion.failedWithin(id, Probation) }

// standings is what the members have told each other. It is immutable.
type standings struct {
	sick  []ring.NodeID
	ranks map[ring.NodeID]int
}

// SetStandings names the nodes whose disks store writes late or never, and gives the ranks for ByRank. This node may be among both.
// Like a suspicion, the change closes the channel of NextSuspicion.
func (d *Detector) SetStandings(sick []ring.NodeID, ranks map[ring.NodeID]int) {
	d.standings.Store(&standings{sick, ranks})
	d.suspicion.announce()
}

// Sick reports whether the disk of a node is sick. Such a node is asked after all others, and still gets its copies of all writes.
func (d *Detector) Sick(id ring.NodeID) bool { return slices.Contains(d.standings.Load().sick, id) }

// AnySick reports whether the disk of any node is sick.
func (d *Detector) AnySick() bool { return len(d.standings.Load().sick) > 0 }

// handicap is what a node's sickness or shakiness adds to its latency.
func (d *Detector) handicap(id ring.NodeID) time.Duration {
	switch {
	case d.Sick(id):
		return sickEdge
	case d.Shaky(id):
		return shakyEdge
	}
	return 0
}

// Trusted reports whether a node is neither sick nor shaky.
func (d *Detector) Trusted(id ring.NodeID) bool { return d.handicap(id) == 0 }

// MayLag reports whether stand-ins may hold writes that a node lacks: this node does not trust it, or the members rank it behind this node.
// The ranks are compared because a member that was cut off accuses all others.
func (d *Detector) MayLag(id ring.NodeID) bool {
	ranks := d.standings.Load().ranks
	return !d.Trusted(id) || ranks[id] > ranks[d.opt.Self]
}

// ByRank returns the nodes in their order, but the shaky ones later and the sick ones last. Unlike Nearest, it gives all members the same
// order, so they choose the same coordinator. It does not change ids.
func (d *Detector) ByRank(ids []ring.NodeID) []ring.NodeID {
	ranks := d.standings.Load().ranks
	if len(ranks) == 0 {
		return ids
	}
	return slices.SortedStableFunc(slices.Values(ids), func(a, b ring.NodeID) int { return ranks[a] - ranks[b] })
}
