package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// cause is why a process is out of service.
type cause uint8

const (
	causeCopy       cause = iota + 1 // its directory is an older or a second copy
	causeRemoved                     // a peer says that the node was removed
	causeLeftBehind                  // the others went on without it by force, or it has founded a second cluster
)

// outage says why this process may not serve.
type outage struct {
	cause   cause
	hearsay bool   // the only evidence is a peer's refusal
	lasts   bool   // the directory keeps the outage, so a restart does not end it
	loaded  bool   // an earlier process has stored the outage
	text    string // for people
}

// replaces reports whether o says more than the outage that a process already has.
func (o outage) replaces(first *outage) bool {
	return first == nil || o.lasts && !first.lasts || o.cause == causeLeftBehind && first.hearsay
}

// storedOutage returns the outage that an earlier process has stored. The file holds only the text, as released programs expect.
func storedOutage(text string) outage {
	o := outage{cause: causeLeftBehind, lasts: true, loaded: true, text: text}
	switch reasonIn(text) {
	case ErrRolledBack:
		o.cause = causeCopy
	case ErrRemoved:
		o.cause, o.hearsay = causeRemoved, true
	}
	return o
}

// stopServing takes this process out of service.
func (c *Cluster) stopServing(o outage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopServingLocked(o)
}

// stopServingLocked is stopServing with mu held.
func (c *Cluster) stopServingLocked(o outage) {
	if !o.replaces(c.outage.Load()) {
		return
	}
	if o.cause == causeCopy {
		c.silent.Store(true)
		clear(c.peers) // so the process dials no peer, and shows its clients no member of the original's cluster
	}
	c.outage.Store(&o)
	nudge(c.outages)
	c.log.Error("this node stops serving, and answers 503; follow the advice in err", "op", "cluster", "err", o.text)
}

// Stopped reports whether this process may not serve: its directory is an older or a second copy, or
// the others went on without it. Each read of an object calls it, so it takes no lock.
func (c *Cluster) Stopped() bool { return c.outage.Load() != nil }

// Silent reports whether this process was stopped as a copy. Such a process closes gossip, dials no peer, and completes no handshake.
// The members take the node for dead, so its original can start, or a new node can replace it.
func (c *Cluster) Silent() bool { return c.silent.Load() }

// enforceOutages stores each outage that lasts, and closes the gossip of a silent process.
func (c *Cluster) enforceOutages(ctx context.Context) {
	defer c.running.Done()
	var stored *outage
	var retry <-chan time.Time
	for stopping := false; !stopping; {
		select {
		case <-ctx.Done():
			stopping = true
		case <-c.outages:
		case <-retry:
		}
		if o := c.outage.Load(); o != nil && o.lasts && !o.loaded && o != stored {
			if err := c.cfg.State.Save(keyBehind, []byte(o.text)); err == nil {
				stored = o
			} else {
				c.log.Warn("cannot store why this node is out of service, so it may serve old data after a restart; "+
					"check the disk before you restart the node", "op", "cluster", "err", err)
				retry = time.After(conflictLogEvery)
			}
		}
		if c.Silent() && !stopping {
			c.closeGossip(leaveTimeout)
		}
	}
}

// outageText says why the process is out of service, or is empty.
func (c *Cluster) outageText() string {
	if o := c.outage.Load(); o != nil {
		return o.text
	}
	return ""
}

// forGood reports whether the node was removed or left behind. o may be nil.
func (o *outage) forGood() bool { return o != nil && o.cause != causeCopy }

// Refused takes the text with which a peer refused this node's hello. If the peer takes the directory for a copy, or says that
// the node was removed, the process goes out of service.
func (c *Cluster) Refused(id ring.NodeID, text string) {
	reason := reasonIn(text)
	text = withOwnAdvice(text, reason)
	c.log.Warn("a peer refused this node, so the two exchange no data; mend the cause in reason",
		"op", "hello", "peer", id, "reason", text)
	o := outage{hearsay: true, text: fmt.Sprintf("refused by node %s: %.800s", id, text)}
	switch {
	case errors.Is(reason, ErrRolledBack) && !c.peerIsTheStaleCopy(id):
		o.cause = causeCopy
		c.stopServing(o)
	case errors.Is(reason, ErrRemoved):
		c.mu.Lock()
		defer c.mu.Unlock()
		// A node that has stored a forced removal does not count what the lost side has decided.
		o.cause, o.lasts = causeRemoved, c.pendingLocked() == nil
		if o.lasts {
			o.text += ". " + restoredAdvice
		}
		c.stopServingLocked(o)
	}
}

// withOwnAdvice replaces the advice with which a released node ends its refusal.
func withOwnAdvice(text string, reason error) string {
	advice := copyAdvice
	if errors.Is(reason, ErrRemoved) {
		advice = removedAdvice
	}
	for _, old := range releasedAdvice {
		text = strings.Replace(text, old, advice, 1)
	}
	return text
}
