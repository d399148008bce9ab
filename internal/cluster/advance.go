package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/ring"
)

// advance takes this node as far with the live epochs as what is known allows, and reports whether anything changed.
// Nothing is published before it is on the disk. The steps and their order are Garage's layout history: a node
// acknowledges an epoch when it coordinates nothing by older ones alone; once all have, copying into the epoch may begin
// to count; once all hold what is theirs, reads go over; once all read by it, older epochs end.
func (c *Cluster) advance() (changed bool) {
	c.epochMu.Lock()
	defer c.epochMu.Unlock()
	now := c.live()
	if len(now.Layouts) == 0 {
		return false
	}
	next := now.Clone()
	c.mu.Lock()
	next.Table.Merge(c.heardProgress)
	c.heardProgress = epochs.Table{}
	heardBase := c.heardBase
	alone := c.Stopped() || c.gone != ""
	c.mu.Unlock()
	next.Prune(c.cfg.Self)
	if slices.Contains(next.WaitedFor(), c.cfg.Self) && !alone {
		next.Table.Raise(c.cfg.Self, next.Own(c.local(next)))
	}
	next.Settled = max(next.Settled, next.Reached(epochs.Ack))
	if base := next.EndedBefore(c.cfg.Self, heardBase); base > next.Layouts[0].Epoch && c.mayGo(next, base) == nil {
		next.End(base)
		next.Prune(c.cfg.Self)
		c.log.Info("older epochs of the layout have ended", "op", "epoch", "epoch", base)
	}
	if next.Equal(now) {
		return false
	}
	if err := c.install(next); err != nil {
		c.log.Error("cannot store the progress of a layout change, so the change waits; check the disk", "op", "epoch", "err", err)
		return false
	}
	return true
}

// mayGo returns an error if this node is no member from an epoch on, and has still to tell something to those that are. They listen to
// it, unless it was removed.
func (c *Cluster) mayGo(s epochs.State, base uint64) error {
	is := func(l ring.Layout) bool { _, member := l.Member(c.cfg.Self); return member && l.Epoch >= base }
	if c.cfg.HandedOver == nil || c.Epochs() == nil || slices.ContainsFunc(s.Layouts, is) || s.Newest().IsRemoved(c.cfg.Self) {
		return nil
	}
	if c.outage.Load().forGood() {
		return nil
	}
	return c.cfg.HandedOver()
}

// pollProgress asks others whether they are through: a member that leaves, all of them in the end; else one at random. Who
// has left may be gone before this node has heard of it that it is through, and the others forget it.
func (c *Cluster) pollProgress() {
	s := c.decidedState() // the others may have gone on while this node prepares
	if len(s.Layouts) < 2 {
		return
	}
	others := slices.DeleteFunc(s.WaitedFor(), func(id ring.NodeID) bool { return id == c.cfg.Self || !c.Alive(id) })
	if _, stays := s.Newest().Member(c.cfg.Self); len(others) > 1 && (stays || s.Table[c.cfg.Self].SyncAck < s.Newest().Epoch) {
		others = others[c.intN(len(others)):][:1]
	}
	for _, id := range others {
		c.askSoon(id)
	}
}

// local describes this node's own work on the newest epoch of s. epochMu is held.
func (c *Cluster) local(s epochs.State) epochs.Local {
	e := c.Epochs()
	return epochs.Local{
		Self:    c.cfg.Self,
		Drained: c.drained,
		// Transfers use the snapshot. An epoch that has just settled in s counts at the next call of advance.
		Settled:  e != nil && e.Newest().Epoch() == s.Newest().Epoch && e.FullySettled(),
		Complete: func() bool { return c.Incomplete() == nil },
	}
}

// Look has this node look at once how far it has come with the live epochs, such as when it may hold everything that is its
// own. It returns at once.
func (c *Cluster) Look() { c.inbox.kick() }

// Incomplete returns nil when this node holds everything that is its own in the newest epoch, or what is missing.
func (c *Cluster) Incomplete() error {
	e := c.Epochs()
	if c.cfg.Incomplete == nil || e == nil || !e.Changing() {
		return nil
	}
	return c.cfg.Incomplete(e)
}

// drained reports whether no operation goes by an older newest epoch than the present one. epochMu is held.
func (c *Cluster) drained() bool {
	c.older = slices.DeleteFunc(c.older, func(s *snapshot) bool { return s.ops.Load() == 0 })
	return len(c.older) == 0
}

// hearProgress takes what a node says of itself, or of others, if this node knows the node's newest layout. The two have to have accepted each other, and
// gossip of others does not count: a directory from another course of the cluster, as from before a backup was restored, may tell of epochs with the same
// numbers, and even of the same layouts. mu is held.
func (c *Cluster) hearProgress(newest digest, t epochs.Table) {
	if !c.knowsLayout(newest) {
		return
	}
	if c.heardProgress == nil {
		c.heardProgress = epochs.Table{}
	}
	if len(c.heardProgress)+len(t) <= epochs.MaxKnown*ring.MaxMembers {
		c.heardProgress.Merge(t)
	}
}

// knowsLayout reports whether a layout lives here, or was decided. mu is held.
func (c *Cluster) knowsLayout(hash digest) bool {
	is := func(l ring.Layout) bool { return l.Hash() == hash }
	return c.layout != nil && (hash == c.layoutHash || slices.ContainsFunc(c.state.Layouts, is) || c.decided != nil && slices.ContainsFunc(c.decided.Layouts, is))
}

// Progress says what a change of the layout waits for.
type Progress struct {
	Epoch   uint64   // the newest
	Live    []uint64 // epochs, oldest first
	Settled uint64
	// Waiting says in words what each step waits for: empty when nothing is under way.
	Waiting []string
	// Awaited are the members that the present step waits for.
	Awaited []ring.NodeID
}

// Progress returns how far the present change has come. Without one, Live has one epoch.
func (c *Cluster) Progress() Progress {
	s := c.live()
	if len(s.Layouts) == 0 {
		return Progress{}
	}
	p := Progress{Epoch: s.Newest().Epoch, Settled: s.Settled}
	for _, l := range s.Layouts {
		p.Live = append(p.Live, l.Epoch)
	}
	if len(s.Layouts) == 1 {
		return p
	}
	for _, step := range []struct {
		of   epochs.Step
		what string
	}{
		{epochs.Ack, "to finish writes of the older epoch"},
		{epochs.Sync, "to hold everything that is theirs"},
		{epochs.SyncAck, "to read by the new epoch"},
	} {
		if behind := s.Behind(step.of); len(behind) > 0 {
			p.Waiting = append(p.Waiting, fmt.Sprintf("%s: %s", step.what, strings.Join(c.names(behind), ", ")))
			p.Awaited = behind
			break
		}
	}
	if queued := c.queued(); len(queued) > 0 {
		p.Waiting = append(p.Waiting, "after that, as asked of this node: "+strings.Join(queued, ", "))
	}
	return p
}

// queued are the changes that this node makes when the one under way has ended, in words.
func (c *Cluster) queued() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := slices.Clone(c.queue)
	for id, j := range c.joins {
		if p := c.peers[id]; p != nil && p.alive {
			out = append(out, "join "+j.member.Name)
		}
	}
	slices.Sort(out)
	return out
}

func (c *Cluster) names(ids []ring.NodeID) []string {
	s := c.live()
	out := make([]string, len(ids))
	for i, id := range ids {
		out[i] = id.String()
		for _, l := range s.Layouts {
			if m, ok := l.Member(id); ok {
				out[i] = m.Name
			}
		}
		switch heir, _ := c.newcomer(out[i]); {
		case c.Alive(id):
		case heir != nil:
			out[i] += " (does not answer: mount its volume, or confirm the loss with dunlin replace " + out[i] + ")"
		default:
			advice := "see dunlin remove"
			if command := replaceCommand(c, id.String(), s.Layouts); command != "" {
				advice = "give it up for good with " + command
			}
			out[i] += " (does not answer: start it, or " + advice + ")"
		}
	}
	return out
}

// errNoLayout is what is said to who asks a node without a layout.
var errNoLayout = errors.New("this node knows no layout yet")
