package quorum

import "github.com/dunlindb/dunlin/ring"

// Origin is the place where a client made a request. It gives Local its meaning. The zero value stands for a cluster of one region.
type Origin struct {
	regional bool
	region   string // "" if the node that the client asked is no member
}

// OriginOf returns the origin of a request that a client made at the node asker.
func OriginOf(e *ring.Epochs, asker ring.NodeID) Origin {
	if !e.Regional() {
		return Origin{}
	}
	return InRegion(e.RegionOf(asker))
}

// InRegion returns the origin that is one region of several.
func InRegion(region string) Origin { return Origin{true, region} }

// resolve returns what a level means for partition p of a ring. If that is Local, the region has primaries there.
func (o Origin) resolve(level int, r *ring.Ring, p int) int {
	switch {
	case !byRegion(level):
		return level
	case !o.regional:
		return Majority
	case level == Each || o.region == "": // an unknown region could be any
		return Each
	case len(r.PrimariesIn(p, o.region)) == 0:
		return Majority
	}
	return Local
}

// Coordinators returns the primaries that may coordinate a write which waits for w.
func (o Origin) Coordinators(r *ring.Ring, p, w int) []ring.NodeID {
	if o.resolve(w, r, p) == Local {
		return r.PrimariesIn(p, o.region)
	}
	return r.Primaries(p)
}

// MayStandIn reports whether a node of the origin may stand in for any primary. A stand-in is of its primary's region.
func (o Origin) MayStandIn(r *ring.Ring, p int) bool {
	return !o.regional || len(r.PrimariesIn(p, o.region)) > 0
}
