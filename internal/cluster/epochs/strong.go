package epochs

import (
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/ring"
)

// MayAdmit refuses a new member whose region is misspelt, or that could not vote on the keys of l's strong buckets. An older
// program cannot even read l then, so the change would wait for it for ever.
func (p Planner) MayAdmit(l ring.Layout, m ring.Member) error {
	if err := checkSpelling(l, m.RegionName()); err != nil {
		return err
	}
	if len(l.Strong) == 0 || p.Votes(m.ID) {
		return nil
	}
	return Refuse("the cluster has strong buckets, so %s must run this release with --durability fsync", m.Name)
}

// mayBecomeStrong refuses a strong bucket unless all members can vote on its keys.
func (p Planner) mayBecomeStrong(live []ring.Layout) error {
	var names []string
	for _, id := range (State{Layouts: live}).WaitedFor() {
		if m, _ := Find(live, id.String()); !p.Votes(id) {
			names = append(names, m.Name)
		}
	}
	if len(names) > 0 {
		slices.Sort(names)
		return Refuse("a strong bucket needs every member to run this release with --durability fsync; update or start %s first", strings.Join(names, ", "))
	}
	if len(live[len(live)-1].Strong) == ring.MaxStrong {
		return Refuse("%d buckets are strong already, which is the most", ring.MaxStrong)
	}
	return nil
}

// StrongAtRisk lists the strong buckets in which next removes a majority of some key's primaries, in any live layout. If these
// nodes are only cut off, they go on acknowledging writes that the others never see.
func StrongAtRisk(live []ring.Layout, next ring.Layout) ([]string, error) {
	newest := live[len(live)-1]
	if len(next.Strong) == 0 || len(next.Removed) == len(newest.Removed) {
		return nil, nil
	}
	var buckets []string
	for _, l := range live {
		r, err := ring.New(l, l.N)
		if err != nil {
			return nil, err
		}
		atRisk := map[int]bool{} // by a bucket's first partition, which most buckets share
		for p := range r.Partitions() {
			if losesMajority(r.Primaries(p), newest, next) {
				atRisk[p-p%r.Q()] = true
			}
		}
		for _, bucket := range next.Strong {
			if first, _ := r.PartitionsOf(bucket); atRisk[first] {
				buckets = append(buckets, bucket)
			}
		}
	}
	slices.Sort(buckets)
	return slices.Compact(buckets), nil
}

// losesMajority reports whether a majority of the primaries is removed in next, and was not yet in now.
func losesMajority(primaries []ring.NodeID, now, next ring.Layout) bool {
	before, after := 0, 0
	for _, id := range primaries {
		if now.IsRemoved(id) {
			before++
		}
		if next.IsRemoved(id) {
			after++
		}
	}
	return before <= len(primaries)/2 && after > len(primaries)/2
}

// KeepsStrong refuses a layout for which StrongAtRisk lists a bucket.
func KeepsStrong(live []ring.Layout, next ring.Layout) error {
	buckets, err := StrongAtRisk(live, next)
	if err != nil || len(buckets) == 0 {
		return err
	}
	return Refuse("keys of the strong bucket %s would lose a majority of their replicas, and with it acknowledged writes. "+
		"Bring a member back. If they are all stopped for good, confirm the loss with `dunlin remove` or `dunlin replace`", buckets[0])
}
