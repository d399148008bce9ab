package cluster

import (
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// memberlist believes any node's report that a peer is dead. A node that was cut off for some seconds sends such reports about
// healthy peers, whose refutations come a few rounds of gossip later. Requests would lack their quorum meanwhile. So a node
// asks the peer before it believes the report.

// deathReport is memberlist's report that a live peer has died.
type deathReport struct {
	id    ring.NodeID
	event nodeEvent
}

// holdBackDeath reports whether the event is the death of a live peer, and begins to check it if so. Any event replaces the report that
// is being checked. The event loop calls it with mu held.
func (c *Cluster) holdBackDeath(id ring.NodeID, e nodeEvent) bool {
	p := c.peers[id]
	if p == nil {
		return false
	}
	p.reported = nil
	if e.alive || !p.alive || c.stopped {
		return false
	}
	r := &deathReport{id, e}
	p.reported = r
	c.running.Go(func() { c.checkDeath(r) })
	return true
}

// checkDeath lets the peer refute the report, and then returns the report to the event loop. The first exchange of states tells the
// peer of the report, and the second one fetches the refutation. A peer that is stopping refutes nothing.
func (c *Cluster) checkDeath(r *deathReport) {
	late := time.AfterFunc(refuteTimeout, func() { c.inbox.checked(r) })
	if c.join(r.event.addr) {
		c.join(r.event.addr)
	}
	if late.Stop() {
		c.inbox.checked(r)
	}
}

// applyDeath applies a checked report, unless a later event has replaced it.
func (c *Cluster) applyDeath(r *deathReport, now time.Time) (Event, bool) {
	p := c.peers[r.id]
	if p == nil || p.reported != r {
		return Event{}, false
	}
	p.reported = nil
	return c.applyNode(r.id, r.event, now)
}
