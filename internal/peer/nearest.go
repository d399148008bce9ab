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

// Locality says where a node is, seen from this one.
type Locality string

// The localities. Their texts are labels of metrics.
const (
	AtSelf   Locality = "self"
	AtOwn    Locality = "own"     // another node of this node's zone
	AtOther  Locality = "other"   // a node of another zone, or of none
	AtNoZone Locality = "no zone" // this node names no zone
)

// Nearest returns the primaries in the order in which to ask them. This node comes first. The live nodes follow by their
// recent latency, with a handicap for other zones. Nodes that are down come last.
func (c *Client) Nearest(e *ring.Epochs, primaries []ring.NodeID) []ring.NodeID {
	out := slices.Clone(primaries)
	rank := make([]time.Duration, 0, ring.MaxN) // stays on the stack, unless the primaries of several epochs are more
	rank = slices.Grow(rank, len(out))[:len(out)]
	own := c.Zone(e)
	for i, id := range out {
		switch {
		case id == c.opt.Self:
			rank[i] = -1
		case !c.Up(e, id):
			rank[i] = math.MaxInt64
		default:
			rank[i] = c.Latency.Of(id)
			if LocalityOf(e, own, id) == AtOther {
				rank[i] += zoneEdge
			}
		}
		for j := i; j > 0 && rank[j-1] > rank[j]; j-- { // an insertion sort: there are few
			rank[j-1], rank[j] = rank[j], rank[j-1]
			out[j-1], out[j] = out[j], out[j-1]
		}
	}
	return out
}

// Zone returns this node's zone. It is empty if the node has none, or is no member.
func (c *Client) Zone(e *ring.Epochs) string {
	m, _ := e.Member(c.opt.Self)
	return m.Zone
}

// LocalityOf returns where another node is, seen from a zone.
func LocalityOf(e *ring.Epochs, own string, id ring.NodeID) Locality {
	if own == "" {
		return AtNoZone
	}
	if m, _ := e.Member(id); m.Zone == own {
		return AtOwn
	}
	return AtOther
}
