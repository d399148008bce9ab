package node

import (
	"strings"

	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/ring"
)

// costs says in words what an operator gives up with a change of the layout.
func costs(now, then ring.Layout, alive func(ring.NodeID) bool) (out []string) {
	before, after := len(now.Members), len(then.Members)
	add := func(keys string, was, is int) {
		if text := admin.FewerReplicas(keys, min(was, before), min(is, after), after); text != "" {
			out = append(out, text)
		}
	}
	add("keys", now.N, then.N)
	for _, b := range then.Buckets {
		if was := now.NFor(b.Bucket); was != now.N || b.N != then.N {
			add("keys of bucket "+b.Bucket, was, b.N)
		}
	}
	if before > 2 && after == 2 {
		out = append(out, "the 2 members that are left can change the members only together: if one is lost for good, it takes dunlin remove --force to go on")
	}
	var silent []string
	for _, m := range now.Members {
		if !alive(m.ID) && !then.IsRemoved(m.ID) {
			silent = append(silent, m.Name)
		}
	}
	if len(silent) > 0 {
		out = append(out, "the change cannot end, and no other one can begin, until these members answer again or are removed: "+strings.Join(silent, ", "))
	}
	return out
}
