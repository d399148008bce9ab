package admin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/ring"
)

// FewerReplicas describes what gets worse for some keys whose n is was in the layout now, and is in then. It names the regions
// that keep copies of them, but fewer. Regions with the same numbers share a text.
func FewerReplicas(keys string, now, then ring.Layout, was, is int) (out []string) {
	type loss struct{ before, after int }
	var losses []loss
	where := map[loss][]string{}
	for _, region := range then.HoldingRegions() {
		members := len(then.MembersIn(region))
		l := loss{min(was, len(now.MembersIn(region))), min(is, members)}
		switch {
		case l.after >= l.before || !slices.Contains(now.HoldingRegions(), region):
			continue
		case len(then.HoldingRegions()) == 1:
			return []string{fewerInAll(keys, l.before, l.after, members)}
		case where[l] == nil:
			losses = append(losses, l)
		}
		where[l] = append(where[l], region)
	}
	for _, l := range losses {
		text := fmt.Sprintf("%s will have only %d of %d replicas in region %s", keys, l.after, l.before, strings.Join(where[l], " and in "))
		if l.after <= 2 {
			text += ". A local quorum there needs all that are left"
		}
		out = append(out, text)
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
