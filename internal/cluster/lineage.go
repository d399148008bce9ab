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
			c.leaveBehind(l)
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
	text := fmt.Sprintf("%s (%s) belong to another lineage (%s) of this cluster than this node (%s): two sides were forced apart, and neither sees what the other writes; choose one, export what is wanted of the other, and bring its nodes back with empty directories",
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
		c.log.Warn("a node that was removed with --force is still running, and is refused; stop it, and start it with an empty directory",
			"op", "force", "peer", name)
	}
}

// forcedState is what forced removals have left: on this node's disk, and between this node and others.
type forcedState struct {
	promise    *promise
	made       digest // the forced removal that all who are left are known to have stored
	behind     bool   // this node was left behind
	leftBehind string // why this node was left behind, until it is stored
	apart      string // a peer goes by another lineage
	apartAt    time.Time
}

// leaveBehind takes this node out of service for good, because the others went on without it. mu is held.
func (c *Cluster) leaveBehind(l ring.Layout) {
	if c.behind {
		return
	}
	c.behind = true
	text := fmt.Sprintf("left behind: %s went on without this node (epoch %d, lineage %s). What its disk holds is never merged back, and may be exported; bring it back with an empty directory as a new node",
		epochs.Names(l), l.Epoch, lineageText(l.Lineages))
	c.stopServingLocked(outage{cause: causeLeftBehind, text: text})
	c.leftBehind = text
}

// keepBehind stores that this node was left behind: the next start need not meet anybody to know.
func (c *Cluster) keepBehind() {
	c.mu.Lock()
	text := c.leftBehind
	c.mu.Unlock()
	if text == "" {
		return
	}
	if err := c.cfg.State.Save(keyBehind, []byte(text)); err != nil {
		c.log.Warn("cannot store that this node was removed with --force, so it may serve old data after a restart; "+
			"stop it, and empty its directory", "op", "force", "err", err)
		return
	}
	c.mu.Lock()
	c.leftBehind = ""
	c.mu.Unlock()
}

// Apart says, if there is one, that another lineage of this cluster is about, and what to do; else it is empty.
func (c *Cluster) Apart() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.apartAt) > apartFor {
		return ""
	}
	return c.apart
}
