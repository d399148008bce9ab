package cluster

import (
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/ring"
)

// apartFor is how long a node tells of another lineage after it last met it.
const apartFor = time.Minute

func lineageText(ids [][16]byte) string {
	if len(ids) == 0 {
		return "first"
	}
	return digest(ids[len(ids)-1]).String()
}

// meetLineage compares a peer's layout with this node's, and reports whether they are of one lineage. mu is held.
func (c *Cluster) meetLineage(l ring.Layout, id ring.NodeID, name string) bool {
	if c.layout == nil || l.ClusterID != c.layout.ClusterID {
		return true
	}
	_, member := l.Member(c.cfg.Self)
	switch l.Kinship(*c.layout) {
	case ring.Same:
		return true
	case ring.Descendant:
		_, stays := c.layout.Member(c.cfg.Self)
		switch {
		case member: // it has promised, and learns it now
			return true
		case stays || l.IsRemoved(c.cfg.Self):
			c.stopServingLocked(leftBehind(l))
			return false
		}
		return true // it leaves, before and after
	case ring.Ancestor:
		if !c.state.Member(id) || c.layout.IsRemoved(id) {
			c.tellBehind(name)
		}
		return false // or it learns the lineage from here
	}
	// Apart: two sides were forced. Nobody is left on both, so each goes on for itself.
	text := fmt.Sprintf("%s (%s) belong to another lineage (%s) of this cluster than this node (%s): two sides were forced apart, "+
		`and neither sees what the other writes; keep all directories, and follow "Two clusters" in the manual`,
		name, epochs.Names(l), lineageText(l.Lineages), lineageText(c.layout.Lineages))
	if c.apart != text {
		c.log.Error("two sides of the cluster were forced apart, and do not see each other's writes; follow the advice in err",
			"op", "force", "err", text)
	}
	c.apart, c.apartAt = text, time.Now()
	return false
}

// tellBehind logs that a node is about that was given up. mu is held.
func (c *Cluster) tellBehind(name string) {
	if c.quiet("behind "+name, time.Now()) {
		c.log.Warn("a node that was removed is still running, and is refused; stop that node, and follow the advice in its log",
			"op", "force", "peer", name)
	}
}

// forcedState is what forced removals have left: on this node's disk, and between this node and others.
type forcedState struct {
	promise *promise
	made    digest // the forced removal that all who are left are known to have stored
	apart   string // a peer uses another lineage
	apartAt time.Time
}

// leftBehind is the outage of a node without which the members of l went on.
func leftBehind(l ring.Layout) outage {
	return outage{cause: causeLeftBehind, lasts: true, text: fmt.Sprintf(
		"left behind: %s went on without this node (epoch %d, lineage %s); %s. %s",
		epochs.Names(l), l.Epoch, lineageText(l.Lineages), removedAdvice, restoredAdvice)}
}

// Apart names another lineage of this cluster, or another cluster of this name, that this node has met lately, and says what to do.
// It is empty if there is none.
func (c *Cluster) Apart() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.apartAt) > apartFor {
		return c.foreign.report()
	}
	return c.apart
}
