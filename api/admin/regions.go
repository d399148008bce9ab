package admin

import (
	"slices"

	"github.com/dunlindb/dunlin/ring"
)

// farFrom returns a test for the members that the local requests of a node do not ask. In a region without copies, they ask all.
func farFrom(r *ring.Ring, self ring.NodeID) func(ring.NodeID) bool {
	own := r.RegionOf(self)
	holds := slices.Contains(r.Regions(), own)
	return func(id ring.NodeID) bool { return holds && r.RegionOf(id) != own }
}

// largestRegion returns the most members that a region with copies has.
func largestRegion(r *ring.Ring) (members int) {
	for _, region := range r.Regions() {
		members = max(members, len(r.Layout().MembersIn(region)))
	}
	return members
}
