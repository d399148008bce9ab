package admin

import (
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/ring"
)

// FewerReplicas describes what gets worse for some keys whose n is was in the layout now, and is in then. It returns a text
// for each region that keeps copies of them, but fewer.
func FewerReplicas(keys string, now, then ring.Layout, was, is int) (out []string) {
	regions := then.HoldingRegions()
	for _, region := range regions {
		members := len(then.MembersIn(region))
		before, after := min(was, len(now.MembersIn(region))), min(is, members)
		switch {
		case after >= before || !slices.Contains(now.HoldingRegions(), region):
		case len(regions) == 1:
			out = append(out, fewerInAll(keys, before, after, members))
		case after > 2:
			out = append(out, fmt.Sprintf("%s will have %d replicas in region %s instead of %d", keys, after, region, before))
		default:
			out = append(out, fmt.Sprintf("%s will have only %d of %d replicas in region %s. A local quorum there needs all that are left", keys, after, before, region))
		}
	}
	return out
}

// fewerInAll describes what gets worse when all replicas of some keys go from before to after, which is lower.
func fewerInAll(keys string, before, after, members int) string {
	if after == 1 {
		return fmt.Sprintf("%s will have 1 replica instead of %d. A key cannot be read while its node is down, and is lost with that node's disk", keys, before)
	}
	text := fmt.Sprintf("%s will have %d replicas instead of %d", keys, after, before)
	switch {
	case after > 2: // a quorum can spare one
		return text
	case members > after: // others stand in, but not for strict requests
		return text + ". A strict quorum (sloppy=false) needs all of them: while one is down, requests that ask for it are refused"
	}
	return text + ". A quorum needs all of them: when one more node fails, writes that need a quorum are refused"
}
