package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/ring"
)

// ErrUnknownEpoch is wrapped by Learn's errors.
var ErrUnknownEpoch = errors.New("this node does not know that epoch of the layout")

// snapshot is what operations go by, and how many of them do.
type snapshot struct {
	epochs *ring.Epochs
	ops    *atomic.Int64 // begun by this newest epoch and not done; shared by all snapshots of it
}

// epochView is what this node knows of the live epochs.
type epochView struct {
	state         epochs.State
	layout        *ring.Layout // the newest of state; nil: none
	layoutHash    digest
	changed       chan struct{} // closed when state changes
	decided       *epochs.State // the newest that was decided and is on the disk; nil: none that is newer than state
	offered       *epochs.State // what others say of the live epochs, for the adopter
	heardProgress epochs.Table
	heardBase     uint64 // the oldest epoch of a node that knows none newer than this one
}

// Epochs returns the live epochs, or nil while this node is a member of none.
func (c *Cluster) Epochs() *ring.Epochs {
	if s := c.snapshot.Load(); s != nil {
		return s.epochs
	}
	return nil
}

// Ring returns the ownership map that reads go by now, or nil while this node is a member of no live epoch.
func (c *Cluster) Ring() *ring.Ring {
	if e := c.Epochs(); e != nil {
		return e.Reading()
	}
	return nil
}

// Begin is Epochs for an operation that writes. The operation goes by the snapshot to its end, and then calls done, once:
// an epoch settles when no operation goes by older ones alone.
func (c *Cluster) Begin() (e *ring.Epochs, done func()) {
	for {
		s := c.snapshot.Load()
		if s == nil {
			return nil, func() {}
		}
		s.ops.Add(1)
		// Whoever took the snapshot away before this line may have seen no operation.
		if now := c.snapshot.Load(); now != nil && now.ops == s.ops {
			return s.epochs, func() { c.end(s) }
		}
		s.ops.Add(-1)
	}
}

func (c *Cluster) end(s *snapshot) {
	if now := c.snapshot.Load(); s.ops.Add(-1) == 0 && (now == nil || now.ops != s.ops) {
		c.inbox.kick()
	}
}

// live is the state now. It is not to be changed.
func (c *Cluster) live() epochs.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

// install stores a state and makes it the present one. The caller holds epochMu.
func (c *Cluster) install(next epochs.State) error {
	if err := c.cfg.State.Save(keyEpochs, next.Encode()); err != nil {
		return fmt.Errorf("storing the live epochs of the layout: %w", err)
	}
	return c.adopt(next)
}

// adopt makes a state that is on the disk the present one. The caller holds epochMu, or nobody else has the cluster.
func (c *Cluster) adopt(next epochs.State) error {
	snap, err := c.snapshotOf(next)
	if err != nil {
		return err
	}
	newest := next.Newest()
	id, hash := digest(newest.ClusterID), newest.Hash()
	removed := make(map[ring.NodeID]bool, len(newest.Removed))
	for _, id := range newest.Removed {
		removed[id] = true
	}
	c.mu.Lock()
	c.state, c.layout, c.layoutHash = next, newest, hash
	c.wait, c.gone = "", "" // a leave may have been taken back
	if snap == nil {
		c.poisonOutside(newest, removed)
	}
	// Who has been let in asks no more. Were it asked for later, a change that takes it out would be undone.
	maps.DeleteFunc(c.joins, func(id ring.NodeID, _ joinRequest) bool { return next.Member(id) })
	c.mu.Unlock()
	c.removed.Store(&removed)
	c.clusterID.Store(&id)
	c.lineages.Store(&newest.Lineages)
	c.setHello()
	if old := c.snapshot.Swap(snap); old != nil && (snap == nil || old.ops != snap.ops) {
		c.older = append(c.older, old)
	}
	c.wakeWaiters()
	return nil
}

// poisonOutside tells why a node that was a member serves no more. mu is held.
func (c *Cluster) poisonOutside(newest *ring.Layout, removed map[ring.NodeID]bool) {
	if removed[c.cfg.Self] {
		c.gone = fmt.Sprintf("this node was removed from the cluster (epoch %d): what its disk holds is never merged back; bring it back with an empty directory as a new node", newest.Epoch)
		return
	}
	c.gone = fmt.Sprintf("this node has left the cluster (epoch %d): it may be stopped; to come back, start it with an empty directory", newest.Epoch)
}

// snapshotOf computes the rings of a state, nil if this node is in none of its layouts.
func (c *Cluster) snapshotOf(s epochs.State) (*snapshot, error) {
	old := c.snapshot.Load()
	member := false
	var rings []*ring.Ring
	for _, l := range s.Layouts {
		if _, ok := l.Member(c.cfg.Self); ok {
			member = true
		}
		var r *ring.Ring
		if old != nil {
			r = old.epochs.At(l.Epoch)
		}
		if r == nil {
			var err error
			if r, err = ring.New(l, l.N); err != nil {
				return nil, fmt.Errorf("layout of epoch %d: %w", l.Epoch, err)
			}
		}
		rings = append(rings, r)
	}
	if !member {
		return nil, nil
	}
	e, err := ring.NewEpochs(rings, s.Settled, s.Newest().Removed)
	if err != nil {
		return nil, err
	}
	if e, err = e.ReadBy(s.Reading()); err != nil {
		return nil, err
	}
	snap := &snapshot{epochs: e, ops: new(atomic.Int64)}
	if old != nil && old.epochs.Newest().Epoch() == e.Newest().Epoch() {
		snap.ops = old.ops
	}
	return snap, nil
}

// wakeWaiters ends every wait of awaitChange.
func (c *Cluster) wakeWaiters() {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.changed)
	c.changed = make(chan struct{})
}

// awaitEpoch waits until this node knows the epoch.
func (c *Cluster) awaitEpoch(ctx context.Context, epoch uint64) error {
	return c.await(ctx, func() bool { return c.layout != nil && c.layout.Epoch >= epoch })
}

// await waits until something holds, which is asked with mu held, whenever the state has changed.
func (c *Cluster) await(ctx context.Context, holds func() bool) error {
	for {
		c.mu.Lock()
		known, changed := holds(), c.changed
		c.mu.Unlock()
		if known {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Learn returns nil once this node knows the epoch or a later one, of which from has told. It asks that node, and waits
// until this one is prepared for its part in the epoch.
func (c *Cluster) Learn(ctx context.Context, from ring.NodeID, epoch uint64) error {
	if e := c.Epochs(); e != nil && e.Newest().Epoch() >= epoch {
		return nil
	}
	if err := c.fetch(ctx, from); err != nil {
		return fmt.Errorf("%w: epoch %d, of which %s tells: %w", ErrUnknownEpoch, epoch, from, err)
	}
	if err := c.awaitEpoch(ctx, epoch); err != nil {
		return fmt.Errorf("%w: epoch %d, of which %s tells: %w", ErrUnknownEpoch, epoch, from, err)
	}
	return nil
}

// Settle returns nil once it is on this node's disk that the epoch has settled, as from says: from then on the node
// refuses operations of older epochs.
func (c *Cluster) Settle(ctx context.Context, from ring.NodeID, epoch uint64) error {
	if e := c.Epochs(); e != nil && e.Settled() >= epoch {
		return nil
	}
	if err := c.Learn(ctx, from, epoch); err != nil {
		return err
	}
	c.epochMu.Lock()
	defer c.epochMu.Unlock()
	next := c.live().Clone()
	if next.Settled >= epoch {
		return nil
	}
	next.Settled = min(epoch, next.Newest().Epoch)
	return c.install(next)
}

// isRemoved reports whether a node was removed from the cluster for ever. It is called under memberlist's lock.
func (c *Cluster) isRemoved(id ring.NodeID) bool {
	removed := c.removed.Load()
	return removed != nil && (*removed)[id]
}

// Removed lists the ids that were removed from the cluster for ever.
func (c *Cluster) Removed() []ring.NodeID {
	s := c.live()
	if len(s.Layouts) == 0 {
		return nil
	}
	return s.Newest().Removed
}

// offer hands over what another node says of the live epochs. An epoch that cannot be adopted must not keep out one of another
// lineage: the two may have the same number.
func (c *Cluster) offer(s epochs.State) {
	c.mu.Lock()
	if c.offered == nil || s.Newest().Epoch > c.offered.Newest().Epoch || s.Newest().Kinship(*c.offered.Newest()) != ring.Same {
		c.offered = &s
	}
	c.mu.Unlock()
	nudge(c.offers)
}

// adopter prepares this node for epochs that it hears of, and adopts them: one at a time, since to prepare may take a
// while, and again and again while that fails. A forced removal that this node has stored is tried each time, whatever others offer.
func (c *Cluster) adopter(ctx context.Context) {
	defer c.running.Done()
	for {
		c.mu.Lock()
		s, stored := c.offered, c.decided
		c.offered = nil
		if c.pendingLocked() == nil {
			stored = nil
		}
		c.mu.Unlock()
		if s != nil && !c.took(ctx, *s) && stored == nil {
			c.mu.Lock()
			if c.offered == nil {
				c.offered = s
			}
			c.mu.Unlock()
		}
		if stored != nil {
			c.took(ctx, *stored)
		}
		select {
		case <-ctx.Done():
			return
		case <-c.offers:
		case <-time.After(persistDelay):
		}
	}
}

// took is take, and reports whether there is nothing left to try.
func (c *Cluster) took(ctx context.Context, s epochs.State) bool {
	err := c.take(ctx, s)
	if err == nil || errors.Is(err, errOver) || ctx.Err() != nil {
		return true
	}
	c.log.Warn("a new epoch of the layout cannot be adopted yet", "op", "epoch", "epoch", s.Newest().Epoch, "err", err)
	return false
}

// take merges another node's state into this node's. It calls Prepare before it adopts an epoch.
func (c *Cluster) take(ctx context.Context, s epochs.State) error {
	now := c.live()
	next, err := c.joined(now, s)
	if err != nil || next == nil {
		return err
	}
	if err := errors.Join(c.note(*next), c.mayGo(*next, 0)); err != nil {
		return err
	}
	if err := c.allHold(ctx, *next.Newest()); err != nil {
		return err
	}
	// Until the epoch was noted, older ones may have ended here, and their partitions may be being dropped.
	if next, err = c.joined(c.live(), s); err != nil || next == nil {
		return err
	}
	if err := c.endLeave(*next); err != nil {
		return err
	}
	if c.cfg.Prepare != nil {
		snap, err := c.snapshotOf(*next)
		if err != nil {
			return err
		}
		if snap != nil {
			if err := c.cfg.Prepare(ctx, snap.epochs); err != nil {
				return err
			}
		}
	}
	c.epochMu.Lock()
	defer c.epochMu.Unlock()
	if next, err = c.joined(c.live(), s); err != nil || next == nil { // trackers moved meanwhile
		return err
	}
	if err := c.install(*next); err != nil {
		return err
	}
	if len(now.Layouts) == 0 {
		c.belongs()
	}
	c.log.Info("a new epoch of the layout", "op", "epoch", "epoch", next.Newest().Epoch, "members", len(next.Newest().Members), "live", len(next.Layouts))
	c.inbox.kick()
	return nil
}

// endLeave has a node that had left, and is a member again in next, end the epochs in which it was one before. It then prepares as a node that has left,
// and takes no write by these epochs after it has dropped its copy.
func (c *Cluster) endLeave(next epochs.State) error {
	c.epochMu.Lock()
	defer c.epochMu.Unlock()
	s := c.live().Clone()
	if !s.Member(c.cfg.Self) || !next.Member(c.cfg.Self) {
		return nil
	}
	s.End(next.Layouts[0].Epoch)
	if len(s.Layouts) == 0 { // it has missed later epochs, too
		s.Layouts = slices.Clone(next.Layouts[:1])
		s.Settled = next.Layouts[0].Epoch
	}
	if s.Member(c.cfg.Self) {
		return nil
	}
	s.Prune(c.cfg.Self)
	return c.install(s)
}

// note stores that an epoch was decided, before this node is prepared for it: who asks meanwhile may rely on that, also
// after a crash.
func (c *Cluster) note(s epochs.State) error {
	c.voteMu.Lock() // nothing is promised meanwhile
	defer c.voteMu.Unlock()
	now := c.decidedState()
	kinship := ring.Same
	if len(c.live().Layouts) > 0 { // not a new member
		kinship = s.Newest().Kinship(*now.Newest())
	}
	switch {
	case kinship == ring.Descendant:
		if err := c.consent(*s.Newest()); err != nil {
			return err
		}
	case kinship != ring.Same:
		return fmt.Errorf("epoch %d, while %w", s.Newest().Epoch, errPromised)
	case len(now.Layouts) > 0 && now.Newest().Epoch >= s.Newest().Epoch:
		return nil
	}
	if err := c.cfg.State.Save(keyHeard, s.Encode()); err != nil {
		return fmt.Errorf("storing an epoch of the layout that was decided: %w", err)
	}
	c.mu.Lock()
	c.decided = &s
	c.mu.Unlock()
	c.wakeWaiters()
	return nil
}

// Heard is the newest epoch of which this node knows for certain that it was decided, also if it is not prepared for it
// yet; 0: none.
func (c *Cluster) Heard() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.heardLocked()
}

// HeardBy asks a member, which may be this node, for its Heard. This node hears of that epoch, too.
func (c *Cluster) HeardBy(ctx context.Context, member ring.NodeID) (uint64, error) {
	if member == c.cfg.Self {
		return c.Heard(), nil
	}
	s, err := c.askLive(ctx, member)
	if err != nil {
		return 0, err
	}
	return s.Newest().Epoch, nil
}

func (c *Cluster) heardLocked() (epoch uint64) {
	if c.layout != nil {
		epoch = c.layout.Epoch
	}
	if c.decided != nil {
		epoch = max(epoch, c.decided.Newest().Epoch)
	}
	return epoch
}

// Hear returns nil once Heard is at least epoch, of which from has told. Unlike Learn it does not wait until this node is
// prepared: two nodes that need each other's answers for that would wait for ever.
func (c *Cluster) Hear(ctx context.Context, from ring.NodeID, epoch uint64) error {
	heard := func() bool { return c.heardLocked() >= epoch }
	if c.Heard() < epoch {
		if err := c.fetch(ctx, from); err != nil {
			return fmt.Errorf("%w: epoch %d, of which %s tells: %w", ErrUnknownEpoch, epoch, from, err)
		}
	}
	if err := c.await(ctx, heard); err != nil {
		return fmt.Errorf("%w: epoch %d, of which %s tells: %w", ErrUnknownEpoch, epoch, from, err)
	}
	return nil
}

// joined is what comes of now when another node says s; nil if s is nothing new.
func (c *Cluster) joined(now, s epochs.State) (*epochs.State, error) {
	for _, l := range s.Layouts {
		if l.Cluster != c.cfg.Cluster || l.ClusterID != s.Layouts[0].ClusterID || len(now.Layouts) > 0 && l.ClusterID != now.Layouts[0].ClusterID {
			return nil, fmt.Errorf("%w: its layout has id %s", ErrOtherCluster, digest(l.ClusterID))
		}
	}
	if len(now.Layouts) == 0 {
		c.mu.Lock()
		newcomer, voted := c.asked == joinAsked, c.vote != nil
		c.mu.Unlock()
		if !s.Member(c.cfg.Self) || !newcomer { // of an older one: its joining was taken back, and others wait for it
			return nil, nil // not, or not yet, a member; or one that lost its files
		}
		if s.Newest().IsRemoved(c.cfg.Self) { // by force perhaps, and nobody may use that before all who are left have stored it
			return nil, nil
		}
		// The epoch before a join lives until the new member is filled.
		if _, filled := s.Layouts[0].Member(c.cfg.Self); filled && !voted {
			return nil, c.rolledBack(0, s.Layouts[0].Epoch)
		}
		if p := s.Newest().Partitions; p != c.cfg.Partitions {
			return nil, fmt.Errorf("the cluster has %d partitions, and this node is set to %d: start it with --partitions %d", p, c.cfg.Partitions, p)
		}
		next := s.Clone()
		return &next, nil
	}
	newest := now.Newest().Epoch
	if s.Newest().Epoch <= newest {
		return nil, nil
	}
	if !now.MayAdopt(s, c.cfg.Self) {
		return nil, nil
	}
	if now.LeftOut(s, c.cfg.Self) {
		return nil, c.rolledBack(newest, s.Layouts[0].Epoch)
	}
	next := now.Adopt(s, c.cfg.Self)
	return &next, nil
}

// rolledBack has the node serve no more, since its directory is an older copy: the others would have waited for it before they went by an epoch
// alone of which it is a member.
func (c *Cluster) rolledBack(newest, base uint64) error {
	err := fmt.Errorf("%w: this node is a member, and others went from epoch %d to %d without it; if the rest of the members serve, bring it back with an empty directory as a new node", ErrRolledBack, newest, base)
	c.stopServing(outage{cause: causeCopy, text: err.Error()})
	return err
}
