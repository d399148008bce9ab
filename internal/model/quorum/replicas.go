package quorum

import (
	"cmp"

	"github.com/dunlindb/dunlin/ring"
)

// Resolved is a level, with the number of replicas that it means in the ring that reads use now.
type Resolved struct{ Count, Level int }

// Replicas are the numbers of replicas of a bucket's keys, as one node sees them.
type Replicas struct {
	N    int // in the ring that reads use, in all regions together
	Next int // in the newest ring; it differs while the bucket's n is being changed

	// With one region, the following are 0.
	Near     int // among which Local counts: those of the node's region or, if it has none, all
	each     int // the sum of the regions' majorities
	smallest int // the smallest majority of a region
}

// ReplicasOf counts the replicas of a bucket's keys for a request to the node self.
func ReplicasOf(e *ring.Epochs, bucket string, self ring.NodeID) Replicas {
	r := e.Reading()
	p, _ := r.PartitionsOf(bucket)
	next, _ := e.Newest().PartitionsOf(bucket)
	n := Replicas{N: r.NOf(p), Next: e.Newest().NOf(next)}
	if !e.Regional() {
		return n
	}
	n.Near, n.smallest = n.N, n.N
	own := e.RegionOf(self)
	for _, region := range r.Regions() {
		size := len(r.PrimariesIn(p, region))
		if size == 0 {
			continue
		}
		if region == own {
			n.Near = size
		}
		majority := Count(Majority, size)
		n.each, n.smallest = n.each+majority, min(n.smallest, majority)
	}
	return n
}

// Regional reports whether the members are in several regions.
func (n Replicas) Regional() bool { return n.Near > 0 }

// Resolve counts the replicas that a level asks for.
func (n Replicas) Resolve(level int) Resolved {
	switch {
	case level == Local:
		return Resolved{Count(Local, cmp.Or(n.Near, n.N)), Local}
	case level == Each && n.Regional():
		return Resolved{n.each, Each}
	}
	return Resolved{Count(level, n.N), level}
}

// MeetingAll returns the smallest read that meets every write that a majority has acknowledged, be it of one region or of all.
func (n Replicas) MeetingAll() Resolved {
	switch k := n.N - n.smallest + 1; {
	case !n.Regional() || k <= Count(Majority, n.N):
		return n.Resolve(Majority)
	case k == n.N:
		return n.Resolve(All)
	default:
		return n.Resolve(k)
	}
}
