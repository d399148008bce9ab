package cluster

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/dunlindb/dunlin/ring"
)

// A node with a wrong address still founds or joins a cluster, because it opens those connections itself. So a node asks its
// peers to call it, until one has. Both numbers count ticks of the event loop in which a peer was alive.
const (
	askForCallAfter = 2 // mostly a peer has called by then
	unreachedAfter  = 10
)

// reach tracks whether a peer has called this process.
type reach struct {
	called atomic.Bool
	ticks  atomic.Int64
}

// checkReach asks one live peer to call this node, unless one has called. The event loop calls it at each tick.
func (c *Cluster) checkReach() {
	if c.reach.called.Load() || c.peersRPC == nil || c.Stopped() {
		return
	}
	var peers []ring.NodeID
	c.mu.Lock()
	for id, p := range c.peers {
		if p.alive && p.meta.Epoch > 0 && c.gone == "" {
			peers = append(peers, id)
		}
	}
	c.mu.Unlock()
	if len(peers) == 0 {
		return
	}
	slices.SortFunc(peers, ring.NodeID.Compare)
	ticks := c.reach.ticks.Add(1)
	if ticks > askForCallAfter {
		c.tellNews(peers[ticks%int64(len(peers))]) // nodes of every release answer news with a call of EndpointLive
	}
	if ticks == unreachedAfter {
		c.log.Error("other nodes do not reach this node, so it gets no writes from them; check --advertise and the firewall",
			"op", "cluster", "err", c.Unreached())
	}
}

// noteCall records that a peer has called this node.
func (c *Cluster) noteCall() {
	if !c.reach.called.Swap(true) && c.reach.ticks.Load() >= unreachedAfter {
		c.log.Info("another node has reached this node now", "op", "cluster")
	}
}

// Unreached returns advice if peers were alive for a while, and none has called this process. Otherwise it is empty.
func (c *Cluster) Unreached() string {
	if c.reach.called.Load() || c.reach.ticks.Load() < unreachedAfter {
		return ""
	}
	return fmt.Sprintf("no other node has reached this node at %s: restart it with --advertise (DUNLIN_ADVERTISE) "+
		"set to a host that they can reach, or open that port to them", c.cfg.RPCAddr)
}
