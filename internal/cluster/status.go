package cluster

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// States of a node in Members.
const (
	StateMember     = "member"      // owns partitions
	StateJoining    = "joining"     // a member of the newest epoch; reads do not go by that one yet
	StateLeaving    = "leaving"     // a member of an older epoch that still lives
	StateLeft       = "left"        // has left and may be stopped
	StateRemoved    = "removed"     // stopped for good; an older epoch with it still lives
	StateWaiting    = "waiting"     // known to gossip, in no layout
	StateLeftBehind = "left-behind" // bears a member's name with another id: that member's directory was wiped
)

// MemberStatus is one line of the member table.
type MemberStatus struct {
	ID         ring.NodeID
	Name       string
	HTTPAddr   string
	RPCAddr    string
	GossipAddr string
	Region     string // empty for the default region
	Zone       string
	Weight     int
	State      string
	Alive      bool
	Epoch      uint64    // newest epoch that it published; 0: none heard
	Since      time.Time // when Alive last changed; zero: not heard since this process started
}

// Members returns the layout's members and every other node that gossip knows, sorted by name, then id.
func (c *Cluster) Members() []MemberStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	byID := map[ring.NodeID]MemberStatus{}
	names := map[string]bool{}
	for _, l := range c.state.Layouts {
		for _, m := range l.Members {
			names[m.Name] = true
			byID[m.ID] = MemberStatus{ID: m.ID, Name: m.Name, Region: m.Region, Zone: m.Zone, Weight: m.Weight, State: c.stateLocked(m.ID)}
		}
	}
	for id, p := range c.peers {
		s, member := byID[id]
		if !member {
			if !p.heard {
				continue // a stranger of an earlier start
			}
			s = MemberStatus{ID: id, Name: p.Name, Region: p.meta.Region, Zone: p.Zone, Weight: p.Weight, State: StateWaiting}
			switch {
			case p.meta.Epoch > 0:
				s.State = StateLeft
			case names[p.Name]:
				s.State = StateLeftBehind
			}
		}
		s.HTTPAddr, s.RPCAddr, s.GossipAddr = p.HTTPAddr, p.RPCAddr, p.GossipAddr
		s.Alive, s.Epoch, s.Since = p.alive, p.meta.Epoch, p.since
		byID[id] = s
	}
	byID[c.cfg.Self] = c.selfStatus(byID[c.cfg.Self])
	out := make([]MemberStatus, 0, len(byID))
	for _, s := range byID {
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b MemberStatus) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.ID.Compare(b.ID)) })
	return out
}

// stateLocked is the state of a member of a live epoch. mu is held.
func (c *Cluster) stateLocked(id ring.NodeID) string {
	_, now := c.layout.Member(id)
	_, before := c.state.Layouts[0].Member(id)
	switch {
	case now && before:
		return StateMember
	case now:
		return StateJoining
	case slices.Contains(c.layout.Removed, id):
		return StateRemoved
	}
	return StateLeaving
}

func (c *Cluster) selfStatus(s MemberStatus) MemberStatus {
	if s.State == "" {
		s = MemberStatus{ID: c.cfg.Self, Name: c.cfg.Name, Region: c.cfg.region(), Zone: c.cfg.Zone, Weight: c.cfg.Weight, State: StateWaiting}
	}
	s.HTTPAddr, s.RPCAddr, s.GossipAddr = c.cfg.HTTPAddr, c.cfg.RPCAddr, c.gossipAddr
	s.Alive, s.Epoch, s.Since = true, c.published.Epoch, c.started
	return s
}

// readiness is why this node does not serve. Cluster.mu guards it, as it does the other parts of a Cluster.
type readiness struct {
	fork string // a peer holds another layout of the same epoch
	gone string // why this node is no member any more
	wait string // what a node without a ring waits for
}

// Ready returns nil when this node may serve. Otherwise the error says what is waited for, who or what differs,
// and what to do.
func (c *Cluster) Ready() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	reason := c.outageText()
	if reason == "" && c.started.IsZero() {
		return errNotStarted
	}
	gone := c.gone
	if gone != "" && c.takenBackLocked() {
		gone = "the leave of this node was taken back, and it prepares to be a member again"
	}
	reason = cmp.Or(reason, c.fork, gone, c.doubt())
	if reason == "" && c.snapshot.Load() == nil {
		reason = cmp.Or(c.wait, "looking for the cluster")
	}
	if reason == "" {
		return nil
	}
	if unreached := c.Unreached(); unreached != "" && !c.Stopped() && gone == "" {
		reason = unreached + "; " + reason
	}
	return errors.New("not ready: " + reason)
}

// Gone reports whether this node was a member and is none any more: it has left, or was removed. It may have stored a forced removal, which takes
// back its leave.
func (c *Cluster) Gone() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.pendingLocked(); p != nil {
		if _, back := p.Member(c.cfg.Self); back {
			return false
		}
	}
	return c.gone != "" && (c.outage.Load().forGood() || !c.takenBackLocked())
}

// takenBackLocked reports whether this node is a member in a decided epoch that it has not adopted yet. mu is held.
func (c *Cluster) takenBackLocked() bool {
	d := c.decided
	return d != nil && c.layout != nil && !d.Newest().IsRemoved(c.cfg.Self) && slices.ContainsFunc(d.Layouts, func(l ring.Layout) bool {
		_, member := l.Member(c.cfg.Self)
		return member && l.Epoch > c.layout.Epoch
	})
}

// Stats are counts since the process started.
type Stats struct {
	Conflicts uint64 // times a live node's id appeared at a second address
	Foreign   uint64 // alive messages of another cluster of the same name
	Malformed uint64 // unreadable metadata or states
	Dropped   uint64 // news dropped because too many nodes are known
	Rejoins   uint64 // attempts to reach a lost peer or a seed
	Rejoined  uint64 // of those, how many exchanged states
}

type counters struct {
	conflicts, foreign, malformed, dropped, rejoins, rejoined atomic.Uint64
}

// Stats returns the counts.
func (c *Cluster) Stats() Stats {
	n := &c.counts
	return Stats{
		Conflicts: n.conflicts.Load(), Foreign: n.foreign.Load(), Malformed: n.malformed.Load(),
		Dropped: n.dropped.Load(), Rejoins: n.rejoins.Load(), Rejoined: n.rejoined.Load(),
	}
}
