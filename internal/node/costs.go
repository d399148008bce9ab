package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/ring"
)

// costs says in words what an operator gives up with a change of the layout.
func costs(now, then ring.Layout, alive func(ring.NodeID) bool) []string {
	out := admin.FewerReplicas("keys", now, then, now.N, then.N)
	for _, b := range then.Buckets {
		if was := now.NFor(b.Bucket); was != now.N || b.N != then.N {
			out = append(out, admin.FewerReplicas("keys of bucket "+b.Bucket, now, then, was, b.N)...)
		}
	}
	out = append(out, regionCosts(now, then)...)
	if len(now.Members) > 2 && len(then.Members) == 2 {
		out = append(out, "the 2 members that are left can change the members only together: if one is lost for good, it takes dunlin remove --force to go on")
	}
	var silent []string
	answer := 0
	for _, m := range now.Members {
		if alive(m.ID) {
			answer++
		} else if !then.IsRemoved(m.ID) {
			silent = append(silent, m.Name)
		}
	}
	if len(silent) > 0 {
		out = append(out, "the change cannot end, and no other one can begin, until these members answer again or are removed: "+strings.Join(silent, ", "))
	}
	if need := len(now.Members)/2 + 1; answer < need && now.Kinship(then) == ring.Same {
		out = append(out, fmt.Sprintf("the change needs the votes of %d of the %d members, and %d answer: start the others, or use dunlin remove --force if they are lost for good", need, len(now.Members), answer))
	}
	return out
}

// regionCosts says what gets worse because a region begins or ends to hold copies.
func regionCosts(now, then ring.Layout) (out []string) {
	before, after := now.HoldingRegions(), then.HoldingRegions()
	for _, region := range before {
		switch {
		case slices.Contains(after, region):
		case len(then.MembersIn(region)) > 0:
			out = append(out, fmt.Sprintf("region %s will hold no copies: requests to its nodes will wait for other regions", region))
		case slices.ContainsFunc(now.MembersIn(region), func(m ring.Member) bool { return then.IsRemoved(m.ID) }):
			out = append(out, fmt.Sprintf("region %s is removed: its local writes that have not reached another region are lost", region))
		default:
			out = append(out, fmt.Sprintf("region %s loses its last member, and will hold no copies", region))
		}
	}
	for _, region := range after {
		if members := len(then.MembersIn(region)); members < then.N && !slices.Contains(before, region) {
			out = append(out, fmt.Sprintf("region %s will hold only %d of %d replicas of each key, one on each of its members", region, members, then.N))
		}
	}
	if len(before) == 1 && len(after) > 1 {
		out = append(out, "by default, a read may miss the latest writes of another region; a write with w=each is seen in all")
	}
	if len(then.Strong) > 0 && len(after) > 1 && len(after) != len(before) {
		text := "strong buckets need a majority of the replicas of all regions, so their requests wait for other regions"
		if len(after) == 2 {
			text += ". Of two regions, losing one can stop them"
		}
		out = append(out, text)
	}
	return out
}
