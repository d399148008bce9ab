package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/ring"
)

// A forced removal is made when all who are left have stored it, and nobody uses it before. So whoever meets a node that uses it knows that
// the others go on with that node. And as long as one of them has not stored it, that one may still go on with the members that had seemed
// lost: then the removal comes to nothing, and the others forget it.

// pendingLocked is the layout of a forced removal that this node has stored and does not use yet; nil: none. mu is held.
func (c *Cluster) pendingLocked() *ring.Layout {
	if c.decided == nil || c.layout == nil || c.decided.Newest().Kinship(*c.layout) != ring.Descendant {
		return nil
	}
	return c.decided.Newest()
}

// consent returns nil if this node may store a forced removal: it has promised that, still knows just the epochs before it, and hears none of
// those that are given up. Otherwise its promise ends, and it never stores that removal, since nobody is asked twice for the same promise. voteMu is held.
func (c *Cluster) consent(l ring.Layout) error {
	c.mu.Lock()
	p := c.promise
	c.mu.Unlock()
	known := c.decidedState().Newest()
	switch {
	case p == nil || p.layout.Hash() != l.Hash():
		return errOver
	case isNext(l, *known) && c.hearsNone(l) == nil:
		return nil
	}
	if err := c.setPromise(nil); err != nil {
		return err
	}
	return errOver
}

// givenUp are those that this node still counts on, and that a forced removal gives up by itself or with what it builds on.
func (c *Cluster) givenUp(l ring.Layout) (lost []ring.Member) {
	s := c.live()
	for _, id := range s.WaitedFor() {
		if m, _ := epochs.Find(s.Layouts, id.String()); l.IsRemoved(id) {
			lost = append(lost, m)
		}
	}
	return lost
}

// hearsNone returns an error if a member that is given up answers this node.
func (c *Cluster) hearsNone(l ring.Layout) error {
	for _, m := range c.givenUp(l) {
		if c.Alive(m.ID) {
			return fmt.Errorf("%s answers there", m.Name)
		}
	}
	return nil
}

// keepsBack reports whether this node tells nobody of the forced removal that it has stored. So it is while a member that is given up answers, or may
// answer since this node was just started: others may hear that member a little later, and would store the removal meanwhile.
func (c *Cluster) keepsBack(l ring.Layout) bool {
	c.mu.Lock()
	pending := c.pendingLocked() != nil
	c.mu.Unlock()
	return pending && (c.hearsNone(l) != nil || c.cfg.MayVote != nil && c.cfg.MayVote() != nil)
}

// goesBy reports whether a layout is that of a forced removal, or comes after it.
func goesBy(own *ring.Layout, removal ring.Layout) bool {
	return own != nil && (own.Kinship(removal) == ring.Same || own.Kinship(removal) == ring.Descendant)
}

// has reports whether this node has stored a forced removal.
func (c *Cluster) has(l ring.Layout) bool {
	s := c.decidedState()
	return len(s.Layouts) > 0 && goesBy(s.Newest(), l)
}

// holds returns nil if this node has stored a forced removal, which it first asks the sender for, and tells whether it uses it.
func (c *Cluster) holds(ctx context.Context, from ring.NodeID, l ring.Layout) (uses bool, err error) {
	c.mu.Lock()
	live := c.layout
	c.mu.Unlock()
	if live == nil {
		return false, errNoLayout
	}
	c.voteMu.Lock() // the removal may just be written to the disk
	stored := c.has(l)
	if !stored {
		err = c.consent(l)
	}
	c.voteMu.Unlock()
	if stored || err != nil {
		return stored && goesBy(live, l), err
	}
	ctx, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	if err := c.Hear(ctx, from, l.Epoch); err != nil {
		return false, err
	}
	if !c.has(l) {
		return false, errPromised
	}
	return false, nil
}

// allHold returns nil if this node may use a layout: one of a forced removal only when all others who are left have stored that.
func (c *Cluster) allHold(ctx context.Context, l ring.Layout) error {
	c.mu.Lock()
	known := c.pendingLocked() == nil || c.made == l.Hash()
	c.mu.Unlock()
	if known {
		return nil
	}
	used, err := c.askHolders(ctx, l)
	switch {
	case used: // then nobody can refuse it any more
	case errors.Is(err, errOver):
		if err := c.forget(l); err != nil {
			return err
		}
		return errOver
	case err != nil:
		return fmt.Errorf("a forced removal takes effect only when all remaining members have stored it: %w", err)
	}
	c.setMade(l)
	return nil
}

func (c *Cluster) setMade(l ring.Layout) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.made = l.Hash()
}

// askHolders asks the others who are left whether they have stored a forced removal, and whether one of them uses it. The proposer need not
// answer: it stored that before it told anybody.
func (c *Cluster) askHolders(ctx context.Context, l ring.Layout) (used bool, err error) {
	p := c.promised()
	others := slices.DeleteFunc(slices.Clone(l.Members), func(m ring.Member) bool { return m.ID == c.cfg.Self })
	if len(others) == 0 && (p == nil || p.layout.Hash() != l.Hash() || c.answers(ctx, l)) {
		// A write that failed may have stored it all the same. Since then, the lost members were back, which ended the promise if the disk let it.
		return false, errOver
	}
	var uses, over atomic.Bool
	err = c.askAll(ctx, others, func(ctx context.Context, m ring.Member) error {
		yes, err := c.callForce(ctx, m.ID, &forceMessage{forceHold, l})
		if yes || err != nil && c.shownBy(m.ID, l) { // an earlier program does not know the question
			uses.Store(true)
			return nil
		}
		if errors.Is(err, errOver) {
			over.Store(true)
		}
		if p != nil && p.proposer == m.ID && p.layout.Hash() == l.Hash() {
			return nil
		}
		return err
	})
	if over.Load() {
		err = errOver
	}
	return uses.Load(), err
}

// answers reports whether a member that a forced removal gives up answers. After a start, gossip tells that too late.
func (c *Cluster) answers(ctx context.Context, l ring.Layout) bool {
	ctx, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	var back atomic.Bool
	_ = c.askAll(ctx, c.givenUp(l), func(ctx context.Context, m ring.Member) error {
		_, err := c.askLive(ctx, m.ID)
		if err == nil {
			back.Store(true)
		}
		return err
	})
	return back.Load()
}

// shownBy reports whether a node has told by gossip that it uses a layout. What it has only stored is not told there.
func (c *Cluster) shownBy(id ring.NodeID, l ring.Layout) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.peers[id]
	return p != nil && p.meta.Layout == l.Hash()
}

// forget takes a forced removal that came to nothing off the disk, and has the others tell what they went on with. What this node had heard of
// before stays: an epoch that was decided, or another forced removal, which others may use.
func (c *Cluster) forget(l ring.Layout) error {
	c.voteMu.Lock()
	defer c.voteMu.Unlock()
	c.mu.Lock()
	pending, before := c.pendingLocked(), c.state.Clone()
	if pending != nil && len(c.decided.Layouts) > 1 {
		before = c.decided.Clone()
		before.Layouts = before.Layouts[:len(before.Layouts)-1]
	}
	c.mu.Unlock()
	if pending == nil || pending.Hash() != l.Hash() {
		return nil
	}
	if err := c.setPromise(nil); err != nil { // others may still have the removal, and tell of it
		return err
	}
	if err := c.cfg.State.Save(keyHeard, before.Encode()); err != nil {
		return fmt.Errorf("forgetting a forced removal: %w", err)
	}
	c.mu.Lock()
	c.decided = &before
	c.mu.Unlock()
	c.wakeWaiters()
	c.offer(before)
	for _, m := range l.Members {
		c.askSoon(m.ID)
	}
	return nil
}

// awaitForced waits until this node uses the forced removal that it has stored first, or that came to nothing.
func (c *Cluster) awaitForced(ctx context.Context, l ring.Layout) error {
	err := c.await(ctx, func() bool { return goesBy(c.layout, l) || !goesBy(c.pendingLocked(), l) })
	c.mu.Lock()
	made, used := c.made == l.Hash(), goesBy(c.layout, l)
	c.mu.Unlock()
	switch {
	case used: // perhaps by way of another one that was made on top of it
		return nil
	case err != nil && made:
		return fmt.Errorf("%w: epoch %d: %w", ErrNotPrepared, l.Epoch, err)
	case err != nil:
		return fmt.Errorf("the removal waits until all remaining members have stored it: start those that do not answer, or ask again and name them, too: %w", err)
	}
	return epochs.Refuse("%w: a remaining member still reaches the named members, or has made a later change with them. If they are stopped, ask again", errOver)
}

// askAll asks members at once, and returns what those say that refuse or do not answer.
func (c *Cluster) askAll(ctx context.Context, members []ring.Member, ask func(context.Context, ring.Member) error) (failed error) {
	answers := make(chan error, len(members))
	for _, m := range members {
		c.spawn(func() {
			err := ask(ctx, m)
			if err != nil {
				err = fmt.Errorf("%s: %w", m.Name, err)
			}
			answers <- err
		})
	}
	for range members {
		select {
		case err := <-answers:
			failed = errors.Join(failed, err)
		case <-ctx.Done():
			return errors.Join(failed, ctx.Err())
		}
	}
	return failed
}
