package peer

import (
	"math"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// zoneEdge is added to the latency of nodes in other zones. It is more than the distance between neighbouring zones, and
// less than a client would notice.
const zoneEdge = 10 * time.Millisecond

// regionEdge puts live nodes of other regions behind all live nodes of this one.
const regionEdge = time.Hour

const (
	// accusedEdge is added for each member that holds a peer for shaky. This node may have sent the peer nothing while it was away.
	accusedEdge = time.Second
	// shakyEdge puts a peer that failed lately behind the other nodes of its region.
	shakyEdge = time.Minute
	// sickEdge puts a node with a sick disk behind the nodes of all regions.
	sickEdge = 2 * regionEdge
)

// Locality says where a node is, seen from this one.
type Locality string

// The localities. Their texts are labels of metrics.
const (
	AtSelf   Locality = "self"
	AtOwn    Locality = "own"     // another node of this node's zone
	AtOther  Locality = "other"   // a node of another zone or region, or of no zone
	AtNoZone Locality = "no zone" // this node names no zone
)

// Nearest returns the primaries in the order in which to ask them. This node comes first. The live nodes follow by their
// recent latency, with a handicap for other zones, and those of other regions after all others.
// Shaky peers follow the other nodes of their region. Sick nodes come later still, even this one, and nodes that are down come last.
func (c *Client) Nearest(e *ring.Epochs, primaries []ring.NodeID) []ring.NodeID {
	out := slices.Clone(primaries)
	rank := make([]time.Duration, 0, ring.MaxN) // stays on the stack, unless the primaries of several epochs are more
	rank = slices.Grow(rank, len(out))[:len(out)]
	own, accused := c.Place(e), c.standings.Load().ranks
	for i, id := range out {
		switch {
		case id == c.opt.Self:
			if rank[i] = -1; c.Sick(id) {
				rank[i] = sickEdge
			}
		case !c.Up(e, id):
			rank[i] = math.MaxInt64
		default:
			rank[i] = c.Latency.Of(id) + c.handicap(id) + min(time.Duration(accused[id])*accusedEdge, shakyEdge)
			if LocalityOf(e, own, id) == AtOther {
				rank[i] += zoneEdge
			}
			if own.far(e, id) {
				rank[i] += regionEdge
			}
		}
		for j := i; j > 0 && rank[j-1] > rank[j]; j-- { // an insertion sort: there are few
			rank[j-1], rank[j] = rank[j], rank[j-1]
			out[j-1], out[j] = out[j], out[j-1]
		}
	}
	return out
}

// Place is where a node stands.
type Place struct {
	zone   string
	region string // "" in a cluster of one region
}

// Place returns where this node stands. It is the zero Place if the node is no member.
func (d *Detector) Place(e *ring.Epochs) Place {
	m, member := e.Member(d.opt.Self)
	if member && e.Regional() {
		return Place{m.Zone, m.RegionName()}
	}
	return Place{zone: m.Zone}
}

// far reports whether another member is in another region. In a cluster of one region, no member is far or near.
func (p Place) far(e *ring.Epochs, id ring.NodeID) bool {
	return p.region != "" && e.RegionOf(id) != p.region
}

// near reports whether another member is in the same one of several regions.
func (p Place) near(e *ring.Epochs, id ring.NodeID) bool {
	return p.region != "" && e.RegionOf(id) == p.region
}

// LocalityOf returns where another node is, seen from a place. Zones of two regions differ even if their names are the same.
func LocalityOf(e *ring.Epochs, own Place, id ring.NodeID) Locality {
	if own.zone == "" {
		return AtNoZone
	}
	if m, _ := e.Member(id); m.Zone == own.zone && !own.far(e, id) {
		return AtOwn
	}
	return AtOther
}
