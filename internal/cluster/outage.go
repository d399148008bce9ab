package cluster

import (
	"errors"
	"fmt"
	"strings"

	"github.com/dunlindb/dunlin/ring"
)

// cause is why a process is out of service.
type cause uint8

const (
	causeCopy       cause = iota + 1 // its directory is an older or a second copy; a restart may end that
	causeRemoved                     // a peer says that the node was removed
	causeLeftBehind                  // the others went on without it by force
)

// outage says why this process may not serve until it is restarted.
type outage struct {
	cause   cause
	hearsay bool   // the only evidence is a peer's refusal
	text    string // for people
}

// stopServing takes this process out of service. The first outage stays.
func (c *Cluster) stopServing(o outage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopServingLocked(o)
}

// stopServingLocked is stopServing with mu held. That the node was left behind replaces hearsay, because it also holds after
// a restart.
func (c *Cluster) stopServingLocked(o outage) {
	if first := c.outage.Load(); first == nil || first.hearsay && o.cause == causeLeftBehind {
		c.outage.Store(&o)
		c.log.Error("this node stops serving, and answers 503; follow the advice in err", "op", "cluster", "err", o.text)
	}
}

// Stopped reports whether this process may not serve until it is restarted: its directory is an older or a second copy, or
// the others went on without it. Each read of an object calls it, so it takes no lock.
func (c *Cluster) Stopped() bool { return c.outage.Load() != nil }

// outageText says why the process is out of service, or is empty.
func (c *Cluster) outageText() string {
	if o := c.outage.Load(); o != nil {
		return o.text
	}
	return ""
}

// outForGoodLocked reports whether this node was removed or left behind. mu is held.
func (c *Cluster) outForGoodLocked() bool {
	o := c.outage.Load()
	return c.behind || o != nil && o.cause == causeRemoved
}

// Refused takes the text with which a peer refused this node's hello. If the peer takes the directory for a copy, or says that
// the node was removed, the process goes out of service.
func (c *Cluster) Refused(id ring.NodeID, text string) { c.refused(id, reasonIn(text), text) }

func (c *Cluster) refused(id ring.NodeID, reason error, text string) {
	if errors.Is(reason, ErrRolledBack) {
		text = strings.Replace(text, oldCopyAdvice, copyAdvice, 1)
	}
	c.log.Warn("a peer refused this node, so the two exchange no data; mend the cause in reason",
		"op", "hello", "peer", id, "reason", text)
	o := outage{hearsay: true, text: fmt.Sprintf("refused by node %s: %.400s", id, text)}
	switch {
	case errors.Is(reason, ErrRolledBack) && !c.peerIsTheStaleCopy(id):
		o.cause = causeCopy
	case errors.Is(reason, ErrRemoved):
		o.cause = causeRemoved
	default:
		return
	}
	c.stopServing(o)
}
