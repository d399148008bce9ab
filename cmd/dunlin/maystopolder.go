package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dunlindb/dunlin/client"
)

var errUnknownNode = errors.New("no node is called")

// mayStopByOverview stands in for the judgement of a node that lacks the route, as all nodes do when an upgrade from 0.5 begins.
// An overview tells less than a survey, so the rule is coarser: all other members are ready, and either the node is out of service,
// or nothing changes and all data is replicated.
func mayStopByOverview(o client.Overview, node string) (client.StopVerdict, error) {
	no := func(reason string) (client.StopVerdict, error) { return client.StopVerdict{Reason: reason}, nil }
	named := func(m client.MemberReport) bool { return m.Name == node || m.ID == node }
	ready := func(m client.MemberReport) bool { return m.Ready != nil && *m.Ready }
	if !slices.ContainsFunc(o.Members, func(m client.MemberReport) bool { return m.ID == o.ID && (ready(m) || named(m)) }) {
		return no(o.Node + " is not ready; ask another node")
	}
	if !slices.ContainsFunc(o.Members, named) {
		return client.StopVerdict{}, fmt.Errorf("%w %s; dunlin status lists the names", errUnknownNode, node)
	}
	serves, changing := false, false
	for _, m := range o.Members {
		switch {
		case !m.IsMember():
		case named(m) && m.Ready != nil:
			serves = serves || *m.Ready
		case !ready(m):
			return no(m.Name + " is not ready: " + m.Reason)
		}
		changing = changing || m.IsMember() && m.Transfers != nil && m.Transfers.Changing
	}
	note := " (" + o.Node + " runs an older program, so this answer rests on its status, and may omit costs)"
	if !serves {
		return client.StopVerdict{MayStop: true, Reason: node + " is out of service, and all other members are ready" + note}, nil
	}
	if changing {
		return no("a layout change is under way")
	}
	yes := client.StopVerdict{MayStop: true, Reason: "all members are ready" + note}
	if o.Replication == nil {
		return no(o.Node + " does not report whether all data is replicated; ask another node")
	}
	for _, c := range o.Replication.Causes {
		if c.Reason == "disk_full" && slices.Contains(c.Nodes, node) { // the later causes may follow from this one
			break
		}
		if c.Reason != "few_members" {
			return no(describeCause(c))
		}
		yes.Costs = []string{"the cluster has fewer members than N, so requests may fail until " + node + " is back"}
	}
	return yes, nil
}
