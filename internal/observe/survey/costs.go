package survey

import (
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/ring"
)

// costs lists the harm of the stop that no wait would prevent.
func (s stop) costs() []string {
	if len(s.others) == 0 {
		return []string{"all requests fail until " + s.name + " is back"}
	}
	costs := s.lostMajorities()
	if s.change() != "" {
		costs = append(costs, "the layout change waits until "+s.name+" is back")
	}
	if len(s.others) < 3 { // one wrong clock needs two right ones
		costs = append(costs, s.anyOther("too few members remain to outvote the wrong clock of %s, so values may expire early",
			func(m Member) bool { return m.WrongClock }))
	}
	costs = append(costs, s.anyOther("the older program on %s does not report whether it lacks writes",
		func(m Member) bool { return m.older }))
	return slices.DeleteFunc(costs, func(cost string) bool { return cost == "" })
}

// lostMajorities names the buckets that have too few replicas to spare one.
func (s stop) lostMajorities() (costs []string) {
	r := s.Epochs.Reading()
	region, where := r.RegionOf(s.id), ""
	if len(r.Regions()) > 1 {
		where = " in region " + region
	}
	local := func(p int) []ring.NodeID { return r.PrimariesIn(p, region) }
	var plain, strong []string
	for _, b := range r.Layout().Buckets {
		if first, _ := r.PartitionsOf(b.Bucket); !r.Strong(b.Bucket) && s.losesMajority(first, local) {
			plain = append(plain, b.Bucket)
		}
	}
	for _, bucket := range r.Layout().Strong { // their majority spans all regions
		if first, _ := r.PartitionsOf(bucket); s.losesMajority(first, r.Primaries) {
			strong = append(strong, bucket)
		}
	}
	const short = "%s has fewer than three replicas%s, so requests for the keys on %s may fail or miss writes"
	if s.losesMajority(0, local) {
		costs = append(costs, fmt.Sprintf(short, "the cluster", where, s.name))
	} else if len(plain) > 0 {
		costs = append(costs, fmt.Sprintf(short, eachOf("bucket", plain), where, s.name))
	}
	if len(strong) > 0 {
		costs = append(costs, fmt.Sprintf("%s has no majority without %s, so requests for the keys on %[2]s fail",
			eachOf("strong bucket", strong), s.name))
	}
	return costs
}

// losesMajority reports whether a majority of the primaries needs the node, in any partition of the bucket that begins at first.
func (s stop) losesMajority(first int, primaries func(p int) []ring.NodeID) bool {
	for p := first; p < first+s.Epochs.Q(); p++ {
		all, remaining := primaries(p), 0
		for _, id := range all {
			if id != s.id && !s.Epochs.Removed(id) {
				remaining++
			}
		}
		if 2*remaining <= len(all) && slices.Contains(all, s.id) {
			return true
		}
	}
	return false
}

func eachOf(noun string, names []string) string {
	if len(names) == 1 {
		return "the " + noun + " " + names[0]
	}
	return "each of the " + noun + "s " + shortList(names)
}
