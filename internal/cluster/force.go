package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// With a majority of the members lost for good, no epoch can be decided any more. An operator may then say that those
// left go on alone: a forced removal. The epoch that makes it so is of a new lineage, so that whatever the lost side
// still decides, should it come back, is told from it (FORCE.md).
//
// The node that is asked is the proposer. It has every member that is left promise, durably, to store the epoch; then it stores that
// itself and tells the others. The removal is made when all have stored it (held.go).

// EndpointForce is about a forced removal: a forceMessage.
const EndpointForce = "layout.force"

// ErrApart is wrapped by Verify's error about a peer of another lineage.
var ErrApart = errors.New("another lineage of this cluster")

type forceKind uint8

const (
	forcePromise forceKind = iota + 1 // promise to store the removal
	_                                 // of earlier programs: the sender gives up
	forceAsk                          // of earlier programs, whose promises bind: whether the receiver still wants one kept
	forceHold                         // store the removal; answers whether this node uses it already
)

type forceMessage struct {
	kind   forceKind
	layout ring.Layout
}

func (m *forceMessage) encode() []byte {
	layout := m.layout.Encode()
	return wire.Marshal(persistVersion, &m.kind, &layout)
}

func decodeForce(b []byte) (m forceMessage, err error) {
	var layout []byte
	if err := wire.Unmarshal(b, persistVersion, wire.Max(int(forceHold), &m.kind), wire.Max(maxLayout, &layout)); err != nil {
		return m, fmt.Errorf("forced removal: %w", err)
	}
	m.layout, err = ring.DecodeLayout(layout)
	return m, err
}

// decidedState is the newest state that was decided, adopted here or not.
func (c *Cluster) decidedState() epochs.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.decided != nil && (len(c.state.Layouts) == 0 || c.decided.Newest().Epoch > c.state.Newest().Epoch) {
		return c.decided.Clone()
	}
	return c.state.Clone()
}

// notAgreed marks a refusal that rests on the answers of the remaining members. None has stored the removal, and they may be asked again.
type notAgreed struct{ error }

func (e notAgreed) Unwrap() error { return e.error }

// force makes a forced removal. Unless allowed is nil, it may refuse the plan, which builds on all epochs that the remaining members know.
// Errors wrap ErrRequest or ring.ErrInvalid, with nothing decided, or ErrNotPrepared.
func (c *Cluster) force(ctx context.Context, names []string, allowed func([]ring.Layout, ring.Layout) error) (ring.Layout, error) {
	c.forcing.Add(1)
	defer c.forcing.Add(-1)
	select {
	case c.changes <- struct{}{}:
		defer func() { <-c.changes }()
	case <-ctx.Done():
		return ring.Layout{}, ctx.Err()
	}
	if err := c.mayDecide(); err != nil {
		return ring.Layout{}, epochs.Refuse("%w", err)
	}
	if err := c.hearAll(ctx); err != nil {
		return ring.Layout{}, notAgreed{err}
	}
	s := c.decidedState()
	next, err := c.planner().Force(names, s.Layouts)
	if err != nil {
		return ring.Layout{}, err
	}
	if len(next.Removed) == len(s.Newest().Removed) { // the command is repeated
		return *s.Newest(), c.awaitForced(ctx, *s.Newest())
	}
	if len(s.Layouts) >= epochs.MaxLive {
		return ring.Layout{}, fmt.Errorf("%w (epochs %d to %d): %v", epochs.ErrTooMany, s.Layouts[0].Epoch, s.Newest().Epoch, c.Progress().Waiting)
	}
	if err := c.mayForce(*s.Newest(), next); err != nil {
		return ring.Layout{}, err
	}
	if allowed != nil {
		if err := allowed(s.Layouts, next); err != nil {
			return ring.Layout{}, notAgreed{err}
		}
	}
	if older := c.withEarlierPrograms(next); len(older) > 0 {
		return ring.Layout{}, notAgreed{epochs.Refuse("%s would not wait until all have stored the removal: "+
			"restart it with this release; if it has just started, ask again", strings.Join(older, ", "))}
	}
	if err := c.gatherPromises(ctx, next); err != nil {
		return ring.Layout{}, notAgreed{err}
	}
	s.Layouts = append(s.Layouts, next)
	err = c.storeDecided(s)
	if now := c.decidedState().Newest(); now.Epoch >= next.Epoch && now.Hash() != next.Hash() { // heard of while this node promised
		return ring.Layout{}, &ConflictError{*now}
	}
	if errors.Is(err, errOver) {
		return ring.Layout{}, epochs.Refuse("%w: ask again", err)
	}
	c.offer(s) // which stores it again after an error, since it may be on the disk all the same
	if err != nil {
		return ring.Layout{}, fmt.Errorf("%w. Ask again when this node can store the removal, which may have been made by then", err)
	}
	c.tell(s, next)
	if err := c.awaitForced(ctx, next); err != nil {
		return next, err
	}
	c.log.Warn("members were removed without a vote, so writes that only they held are lost; "+
		"move their directories aside before they return", "op", "force", "epoch", next.Epoch,
		"lineage", lineageText(next.Lineages), "members", epochs.Names(next), "given_up", strings.Join(names, ","))
	return next, nil
}

// mayForce returns an error for a member that leaves, unless no other one is left, and its leave cannot have ended: it reads by an epoch of which it
// is a member. After that, the others may have let nodes join of which it does not know.
func (c *Cluster) mayForce(now, next ring.Layout) error {
	if _, stays := now.Member(c.cfg.Self); stays {
		return nil
	}
	left := now
	left.Members = slices.DeleteFunc(slices.Clone(now.Members), func(m ring.Member) bool { return next.IsRemoved(m.ID) })
	if len(left.Members) > 0 {
		return epochs.Refuse("%s leaves the cluster, so it cannot remove members without a vote: ask one of %s", c.cfg.Name, epochs.Names(left))
	}
	if r := c.Ring(); r != nil {
		if _, holds := r.Layout().Member(c.cfg.Self); holds {
			return nil
		}
	}
	return epochs.Refuse("%s has handed over what it held, and may have left the cluster: ask a member that has joined since. If there is none, restore the cluster from a backup", c.cfg.Name)
}

// withEarlierPrograms names the members of a layout whose programs use a forced removal as soon as they hear of it.
func (c *Cluster) withEarlierPrograms(l ring.Layout) (names []string) {
	for _, id := range c.Lacking(CapHoldRemovals) {
		if m, left := l.Member(id); left {
			names = append(names, m.Name)
		}
	}
	return names
}

// hearAll has this node know of every epoch that those who answer know of: a forced removal whose proposer is lost, too, or what the lost
// side has told a member that leaves.
func (c *Cluster) hearAll(ctx context.Context) error {
	var asked []ring.Member
	known := c.decidedState()
	for _, id := range known.WaitedFor() {
		if m, _ := epochs.Find(known.Layouts, id.String()); id != c.cfg.Self && c.Alive(id) {
			asked = append(asked, m)
		}
	}
	err := c.askAll(ctx, asked, func(ctx context.Context, m ring.Member) error {
		ctx, cancel := context.WithTimeout(ctx, voteTimeout)
		defer cancel()
		s, err := c.askLive(ctx, m.ID)
		if err == nil {
			if err = c.await(ctx, func() bool { return c.heardLocked() >= s.Newest().Epoch }); err != nil {
				err = fmt.Errorf("epoch %d cannot be learnt here: %w", s.Newest().Epoch, err)
			}
		}
		return err
	})
	if err != nil {
		return epochs.Refuse("all remaining members must report their epochs: %s. Ask again in 20 s, and name those that are lost for good, too", strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	return nil
}

// gatherPromises asks every member of a forced layout. All or none. It refuses if those that are left can decide without
// force: a lost member may know of an epoch that was decided, and a vote would find that out.
func (c *Cluster) gatherPromises(ctx context.Context, next ring.Layout) error {
	now := c.decidedState().Newest()
	var voters atomic.Int32
	failed := c.askAll(ctx, next.Members, func(ctx context.Context, m ring.Member) error {
		votes, err := c.callForce(ctx, m.ID, &forceMessage{forcePromise, next})
		if _, member := now.Member(m.ID); votes && member { // who leaves has no vote
			voters.Add(1)
		}
		return err
	})
	if failed == nil && int(voters.Load()) <= len(now.Members)/2 {
		return nil
	}
	if failed == nil {
		return epochs.Refuse("%d of %d members are left and vote, which is a majority: remove the others without force", voters.Load(), len(now.Members))
	}
	return epochs.Refuse("all remaining members must agree: %s. Ask again in 20 s, and name those that are lost for good, too", strings.ReplaceAll(failed.Error(), "\n", "; "))
}

// callForce returns the answer to a message: whether a node that has promised has a vote, or whether one that has stored the removal uses it.
func (c *Cluster) callForce(ctx context.Context, to ring.NodeID, m *forceMessage) (yes bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	if to == c.cfg.Self {
		return c.onForce(ctx, to, m)
	}
	if c.peersRPC == nil {
		return false, errNotStarted
	}
	b, err := c.peersRPC.Call(ctx, to, EndpointForce, m.encode())
	if err != nil {
		return false, withReason(err)
	}
	return decodePromised(b)
}

func encodePromised(votes bool) []byte { return wire.Marshal(persistVersion, &votes) }

func decodePromised(b []byte) (votes bool, err error) {
	err = wire.UnmarshalFormats(b, []any{persistVersion, &votes})
	return votes, err
}

func (c *Cluster) serveForce(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	m, err := decodeForce(body)
	if err != nil {
		return nil, err
	}
	votes, err := c.onForce(ctx, from, &m)
	if err != nil {
		return nil, err
	}
	return encodePromised(votes), nil
}

func (c *Cluster) onForce(ctx context.Context, from ring.NodeID, m *forceMessage) (votes bool, err error) {
	switch m.kind {
	case forcePromise:
		c.mu.Lock()
		votes = c.layout != nil && c.knownToVotersLocked() == nil && c.pendingLocked() == nil
		c.mu.Unlock()
		return votes, c.givePromise(ctx, from, m.layout)
	case forceAsk:
		if !c.has(m.layout) {
			return false, errors.New("this node knows of no such removal")
		}
		return false, nil
	case forceHold:
		return c.holds(ctx, from, m.layout)
	}
	return false, errors.New("unknown message about a forced removal")
}
