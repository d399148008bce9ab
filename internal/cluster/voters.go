package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/ring"
)

// A directory that is put back from a backup has forgotten its votes since then, and must not vote on the same epoch again.
// Only peers can tell: each keeps the latest start of this node that it accepted. A node therefore votes when a majority of
// the other voters has accepted its present start. Two such majorities share a node. That node knows the start which cast
// the forgotten vote, and refuses the old directory, which does not know that start.
//
// The first start of a directory needs no such majority: every copy of the directory knows that start. A copy that was made while the node ran
// knows the latest start, too. The others refuse it all the same: each vote leaves a frame in the journal, see frames.go.

// errUnknownStart travels as text, also from released nodes, so its words must not change.
var errUnknownStart = errors.New("too few members know of this start")

// noteMet notes that a peer answered a call: it has accepted this process's hello, and with it stored its start id.
func (c *Cluster) noteMet(id ring.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var start uint64
	if starts := c.greeted[id]; len(starts) > 0 {
		start = starts[len(starts)-1]
	}
	c.metSince[id] = start
}

// unmetLocked lists the other members of the newest layout that have not answered since this process started. mu is held.
func (c *Cluster) unmetLocked() (out []ring.Member) {
	if c.layout == nil {
		return nil
	}
	for _, m := range c.layout.Members {
		if _, met := c.metSince[m.ID]; m.ID != c.cfg.Self && !met {
			out = append(out, m)
		}
	}
	return out
}

// knownToVotersLocked returns nil when a majority of the other voters knows of this start. mu is held.
func (c *Cluster) knownToVotersLocked() error {
	others := len(c.layout.Members) - 1
	unmet := c.unmetLocked()
	if len(c.starts) == 1 || others == 0 || others-len(unmet) > others/2 {
		return nil
	}
	names := make([]string, len(unmet))
	for i, m := range unmet {
		names[i] = m.Name
	}
	slices.Sort(names)
	alive := func(id ring.NodeID) bool { return id == c.cfg.Self || c.peers[id] != nil && c.peers[id].alive }
	return fmt.Errorf("this node does not vote: %w: %d of the %d other members must have answered it since it started, and %s did not: %s",
		errUnknownStart, others/2+1, others, strings.Join(names, ", "), epochs.VoteAdvice(c.state.Layouts, alive))
}

// votelessAfter is how long after its start a node tells that it cannot vote. Mostly the others answer within seconds.
// A node that heals tells at once, or a short --heal-after would begin a vote that cannot end.
const votelessAfter = 30 * time.Second

// Voteless says why this node has no vote on changes of the layout since it was started; else it is empty.
func (c *Cluster) Voteless() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.layout == nil || c.gone != "" || c.Stopped() || time.Since(c.started) < votelessAfter && !c.cfg.Heals {
		return ""
	}
	if err := c.knownToVotersLocked(); err != nil {
		return err.Error()
	}
	return ""
}

// meetVoters calls the live members that have not answered since this process started, in the background. It calls all of
// them, and not only as many as a vote needs: some may be lost later.
func (c *Cluster) meetVoters(ctx context.Context) {
	if c.peersRPC == nil {
		return
	}
	c.mu.Lock()
	var ids []ring.NodeID
	for _, m := range c.unmetLocked() {
		if p := c.peers[m.ID]; p != nil && p.alive && !c.meeting[m.ID] {
			c.meeting[m.ID] = true
			ids = append(ids, m.ID)
		}
	}
	c.mu.Unlock()
	for _, id := range ids {
		c.spawn(func() {
			if err := c.fetch(ctx, id); err != nil {
				c.log.Debug("a member does not know of this start yet", "op", "vote", "peer", id, "err", err)
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			delete(c.meeting, id)
		})
	}
}

// voterState is what decides whether this node may vote.
type voterState struct {
	greeted  map[ring.NodeID][]uint64 // the starts in the hello of each peer that this node has accepted last
	metSince map[ring.NodeID]uint64   // of those that know of this node's start, too: the start that has answered last
	meeting  map[ring.NodeID]bool     // peers that are being told of it

	listedTwin listedTwin
}
