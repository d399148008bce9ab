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

// snapshot is the epochs that operations use, with a count of those operations.
type snapshot struct {
	epochs *ring.Epochs
	ops    *atomic.Int64 // running operations that began under this newest epoch; all its snapshots share the count
}

// epochView is what this node knows of the live epochs.
type epochView struct {
	state         epochs.State
	layout        *ring.Layout // the newest layout of state, or nil
	layoutHash    digest
	changed       chan struct{} // closed when state changes
	decided       *epochs.State // the newest decided state on the disk, or nil if that is not newer than state
	offered       *epochs.State // a state that another node has sent, and that the adopter has not taken yet
	heardProgress epochs.Table
	heardBase     uint64 // the oldest live epoch of a peer whose newest epoch is not above this node's
}

// Epochs returns the live epochs, or nil while this node is a member of none.
func (c *Cluster) Epochs() *ring.Epochs {
	if s := c.snapshot.Load(); s != nil {
		return s.epochs
	}
	return nil
}

// Ring returns the ownership map that reads use now, or nil while this node is a member of no live epoch.
func (c *Cluster) Ring() *ring.Ring {
	if e := c.Epochs(); e != nil {
		return e.Reading()
	}
	return nil
}

// Begin returns the live epochs for an operation that writes. The operation uses them until it ends, and then calls done once. An epoch
// settles only when all operations that began under older epochs have ended.
func (c *Cluster) Begin() (e *ring.Epochs, done func()) {
	for {
		s := c.snapshot.Load()
		if s == nil {
			return nil, func() {}
		}
		s.ops.Add(1)
		// If the snapshot was replaced before the increment, its count may already have been read as zero. Then try again.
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

// live returns the present state. The caller must not change it.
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

// adopt makes a stored state the present one. The caller holds epochMu, or the cluster has not started.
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
	c.wait, c.gone = "", "" // a leave may have been cancelled
	if snap == nil {
		c.explainDeparture(newest, removed)
	}
	// Delete the join requests of members. An old request could add a removed node again.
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

// explainDeparture records why this node, a former member, no longer serves. The caller holds mu.
func (c *Cluster) explainDeparture(newest *ring.Layout, removed map[ring.NodeID]bool) {
	if removed[c.cfg.Self] {
		c.gone = fmt.Sprintf("this node was removed from the cluster (epoch %d): %s", newest.Epoch, removedAdvice)
		return
	}
	c.gone = fmt.Sprintf("this node has left the cluster (epoch %d): it may be stopped; %s", newest.Epoch, newNodeAdvice)
}

// snapshotOf computes the rings of a state. It returns nil if this node is in none of its layouts.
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

// wakeWaiters makes every call of await check its condition again.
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

// await waits until holds returns true. It calls holds with mu held, at once and after each change of the state.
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

// Learn returns nil once this node has adopted the epoch or a later one. from is a node that has named the epoch. Learn fetches its state,
// and waits until this node has prepared for its part.
func (c *Cluster) Learn(ctx context.Context, from ring.NodeID, epoch uint64) error {
	if e := c.Epochs(); e != nil && e.Newest().Epoch() >= epoch {
		return nil
	}
	if err := c.fetch(ctx, from); err != nil {
		return fmt.Errorf("%w: epoch %d, which %s reported: %w", ErrUnknownEpoch, epoch, from, err)
	}
	if err := c.awaitEpoch(ctx, epoch); err != nil {
		return fmt.Errorf("%w: epoch %d, which %s reported: %w", ErrUnknownEpoch, epoch, from, err)
	}
	return nil
}

// Settle stores that an epoch has settled, as the node from has reported. When it returns nil, this node refuses operations of older
// epochs.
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

// offer passes another node's state to the adopter. A state of another lineage always replaces the waiting one: that one may be impossible
// to adopt, and both may have the same epoch.
func (c *Cluster) offer(s epochs.State) {
	c.mu.Lock()
	if c.offered == nil || supersedes(s.Newest(), c.offered.Newest()) {
		c.offered = &s
	}
	c.mu.Unlock()
	nudge(c.offers)
}

// supersedes reports whether a layout is newer than a waiting one, or of another lineage.
func supersedes(l, waiting *ring.Layout) bool {
	return l.Epoch > waiting.Epoch || l.Kinship(*waiting) != ring.Same
}

// adopter prepares this node for offered epochs and adopts them, one at a time, because preparing may take long. It retries after a
// failure. In each pass it also tries a forced removal that this node has stored, whatever other nodes offer.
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
		if s != nil && !c.tryAdopt(ctx, *s) && stored == nil {
			c.mu.Lock()
			if c.offered == nil {
				c.offered = s
			}
			c.mu.Unlock()
		}
		if stored != nil {
			c.tryAdopt(ctx, *stored)
		}
		select {
		case <-ctx.Done():
			return
		case <-c.offers:
		case <-time.After(persistDelay):
		}
	}
}

// tryAdopt adopts the offered epochs, and logs a failure. It returns false if the caller should retry.
func (c *Cluster) tryAdopt(ctx context.Context, s epochs.State) bool {
	err := c.prepareAndAdopt(ctx, s)
	if err == nil || errors.Is(err, errOver) || ctx.Err() != nil {
		return true
	}
	c.log.Warn("cannot adopt a new layout yet, so the layout change waits for this node; if this repeats, mend the cause in err",
		"op", "epoch", "epoch", s.Newest().Epoch, "err", err)
	return false
}

// prepareAndAdopt merges another node's state into this node's. It calls Prepare before it adopts an epoch.
func (c *Cluster) prepareAndAdopt(ctx context.Context, s epochs.State) error {
	now := c.live()
	next, err := c.merged(now, s)
	if err != nil || next == nil {
		return err
	}
	if err := errors.Join(c.storeDecided(*next), c.mayGo(*next, 0)); err != nil {
		return err
	}
	if err := c.allHold(ctx, *next.Newest()); err != nil {
		return err
	}
	// Merge again: before the epoch was stored, older epochs may have ended here, and the store may be dropping their partitions.
	if next, err = c.merged(c.live(), s); err != nil || next == nil {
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
	if next, err = c.merged(c.live(), s); err != nil || next == nil { // the progress has changed meanwhile
		return err
	}
	if err := c.install(*next); err != nil {
		return err
	}
	if len(now.Layouts) == 0 {
		c.belongs()
	}
	c.log.Info("a new epoch of the layout", "op", "epoch", "epoch", next.Newest().Epoch,
		"members", len(next.Newest().Members), "live", len(next.Layouts))
	c.inbox.kick()
	return nil
}

// endLeave is for a node that has left, and is a member again in next. It ends the epochs of the earlier membership. The node then
// prepares like one that has left, and accepts no write of those epochs after it has dropped its data.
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

// storeDecided stores that an epoch was decided, before this node has prepared for it. A node that asks meanwhile may rely on the answer,
// also after a crash.
func (c *Cluster) storeDecided(s epochs.State) error {
	c.voteMu.Lock() // no promise may be made meanwhile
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

// Heard returns the newest epoch that this node knows to be decided, even if it has not prepared for it yet. It returns 0 if there is
// none.
func (c *Cluster) Heard() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.heardLocked()
}

// HeardBy returns the result of Heard at a member, which may be this node. The member's state is also offered to this node.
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

// Hear returns nil once Heard is at least epoch. from is a node that has named the epoch. Unlike Learn, Hear does not wait until this node
// has prepared: two nodes that need each other's answers to prepare would wait for ever.
func (c *Cluster) Hear(ctx context.Context, from ring.NodeID, epoch uint64) error {
	heard := func() bool { return c.heardLocked() >= epoch }
	if c.Heard() < epoch {
		if err := c.fetch(ctx, from); err != nil {
			return fmt.Errorf("%w: epoch %d, which %s reported: %w", ErrUnknownEpoch, epoch, from, err)
		}
	}
	if err := c.await(ctx, heard); err != nil {
		return fmt.Errorf("%w: epoch %d, which %s reported: %w", ErrUnknownEpoch, epoch, from, err)
	}
	return nil
}

// merged returns the state that results from now and another node's state s. It returns nil if s adds nothing.
func (c *Cluster) merged(now, s epochs.State) (*epochs.State, error) {
	for _, l := range s.Layouts {
		mixedIDs := l.ClusterID != s.Layouts[0].ClusterID
		otherID := len(now.Layouts) > 0 && l.ClusterID != now.Layouts[0].ClusterID
		if l.Cluster != c.cfg.Cluster || mixedIDs || otherID {
			return nil, fmt.Errorf("%w: its layout has id %s", ErrOtherCluster, digest(l.ClusterID))
		}
	}
	if len(now.Layouts) == 0 {
		return c.firstState(s)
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

// firstState is merged for a node that has no layout yet.
func (c *Cluster) firstState(s epochs.State) (*epochs.State, error) {
	c.mu.Lock()
	askedToJoin, voted := c.asked == joinAsked, c.vote != nil
	c.mu.Unlock()
	// Any live epoch counts: if the join was cancelled, only an older one has this node, and the others wait for it.
	if !s.Member(c.cfg.Self) || !askedToJoin {
		return nil, nil // the node is no member yet, or it is a member that has lost its files
	}
	if s.Newest().IsRemoved(c.cfg.Self) { // perhaps by force, which no node may use before all remaining members have stored it
		return nil, nil
	}
	// The epoch before a join lives until the new member is filled.
	if _, filled := s.Layouts[0].Member(c.cfg.Self); filled && !voted {
		return nil, c.rolledBack(0, s.Layouts[0].Epoch)
	}
	if p := s.Newest().Partitions; p != c.cfg.Partitions {
		return nil, fmt.Errorf("the cluster has %d partitions, and this node is set to %d: start it with --partitions %d",
			p, c.cfg.Partitions, p)
	}
	next := s.Clone()
	return &next, nil
}

// rolledBack takes the node out of service, because its directory is an older copy. The others have ended an epoch with this member,
// which they do only after it has adopted the next one.
func (c *Cluster) rolledBack(newest, base uint64) error {
	err := fmt.Errorf("%w: this node is a member, and others went from epoch %d to %d without it; %s",
		ErrRolledBack, newest, base, copyAdvice)
	c.stopServing(outage{cause: causeCopy, text: err.Error()})
	return err
}
