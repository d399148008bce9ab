package coordinator

import (
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/ring"
)

// originOf returns the origin of a request that a client made at the node asker. A zero asker is this node.
func (c *Coordinator) originOf(e *ring.Epochs, asker ring.NodeID) quorum.Origin {
	if asker.IsZero() {
		asker = c.deps.Self
	}
	return quorum.OriginOf(e, asker)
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
