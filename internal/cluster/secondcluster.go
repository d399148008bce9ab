package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/ring"
)

// The first node of a grown cluster has no seeds, so it founds a second cluster if it starts with an empty directory. The members
// call its address every few seconds, and their state has their layout.

// foundedInError returns the outage of a node that has just founded the layout own, and is shown the layout other. It returns false unless
// own has one member, and other is a larger cluster with a member of that name. Several founders go on: one forgotten node must not stop a
// cluster that was rebuilt on purpose.
func foundedInError(own, other ring.Layout) (outage, bool) {
	if own.Epoch > 1 || len(own.Members) > 1 || other.ClusterID == own.ClusterID || len(other.Members) == 1 {
		return outage{}, false
	}
	name := own.Members[0].Name
	_, named := epochs.Find([]ring.Layout{other}, name)
	return outage{cause: causeLeftBehind, lasts: true, text: fmt.Sprintf(
		"this node has founded a second cluster, because its directory was empty, but %s is a member of the cluster of %s. "+
			"Stop this node, and start it with its old directory: check the mount. If that directory is lost, move this one aside, "+
			"and start the node with --replace. If you want a new cluster, delete %s in this directory, and restart the node",
		name, epochs.Names(other), behindFile)}, named
}

// foreignFor is how long a node reports a node of another cluster after it last met that node.
const foreignFor = 4 * rejoinInterval

// foreigners are the nodes of other clusters with this cluster's name that this node has met, by gossip address.
type foreigners map[string]foreigner

type foreigner struct {
	name string
	met  time.Time
}

// report names the nodes that were met lately, with advice, and forgets the others. It is empty if there are none.
func (f foreigners) report() string {
	maps.DeleteFunc(f, func(_ string, n foreigner) bool { return time.Since(n.met) > foreignFor })
	if len(f) == 0 {
		return ""
	}
	var nodes []string
	for addr, n := range f {
		nodes = append(nodes, n.name+" at "+addr)
	}
	slices.Sort(nodes)
	const most = 5
	if len(nodes) > most {
		nodes = append(nodes[:most], fmt.Sprintf("%d more", len(nodes)-most))
	}
	return fmt.Sprintf("another cluster has this cluster's name (%s), and neither cluster sees the other's writes: "+
		`keep all directories, and follow "Two clusters" in the manual`, strings.Join(nodes, ", "))
}
