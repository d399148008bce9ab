package admin

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/ring"
)

// RegionLag is how far another region may be behind one node.
type RegionLag struct {
	Region  string   `json:"region"`
	Seconds *float64 `json:"seconds"`        // nil: there is no bound
	Peer    string   `json:"peer,omitempty"` // the region's member that is furthest behind
}

func (l RegionLag) bound() float64 {
	if l.Seconds == nil {
		return math.Inf(1)
	}
	return *l.Seconds
}

// ShownRegion returns the region of a member as answers show it. That is "" if no member names a region.
func ShownRegion(r *ring.Ring, id ring.NodeID) string {
	if !r.Layout().HasRegions() {
		return ""
	}
	return r.RegionOf(id)
}

// regions sums up the members' reports by region, and also returns this node's region, which comes first. Both are empty if no node names one.
func (a *API) regions(reports []memberReport) (own string, out []client.Region) {
	rg := a.deps.Cluster.Ring()
	self := slices.IndexFunc(reports, func(m memberReport) bool { return m.ID == a.deps.Self.String() })
	if rg == nil || self < 0 || reports[self].Region == "" {
		return "", nil
	}
	own = reports[self].Region
	byRegion := map[string][]memberReport{}
	for _, m := range reports {
		if m.IsMember() {
			byRegion[m.Region] = append(byRegion[m.Region], m)
		}
	}
	for name, members := range byRegion {
		r := client.Region{Name: name, Copies: len(rg.PrimariesIn(0, name)), Members: len(members)}
		for _, m := range members {
			if m.Alive {
				r.Alive++
			}
		}
		if name != own && r.Copies > 0 {
			lag := highestLag(byRegion[own], name)
			r.LagSeconds, r.LagPeer = lag.Seconds, lag.Peer
		}
		out = append(out, r)
	}
	slices.SortFunc(out, func(x, y client.Region) int {
		switch own {
		case x.Name:
			return -1
		case y.Name:
			return 1
		}
		return strings.Compare(x.Name, y.Name)
	})
	return own, out
}

// highestLag returns the highest lag to a region that the near members report. A member that is down does not count: the others know
// whether they cover its writes. A live member with partitions that reports no lag leaves the result without a bound.
func highestLag(near []memberReport, region string) RegionLag {
	var lags []RegionLag
	for _, m := range near {
		if i := slices.IndexFunc(m.Lags, func(l RegionLag) bool { return l.Region == region }); i >= 0 {
			lags = append(lags, m.Lags[i])
		} else if m.Alive && m.Partitions > 0 {
			lags = append(lags, RegionLag{})
		}
	}
	if len(lags) == 0 {
		return RegionLag{}
	}
	return slices.MaxFunc(lags, func(x, y RegionLag) int { return cmp.Compare(x.bound(), y.bound()) })
}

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
