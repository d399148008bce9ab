package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// promise is the forced removal that this node has promised last to store.
type promise struct {
	proposer ring.NodeID
	layout   ring.Layout
}

func (p *promise) encode() []byte {
	if p == nil {
		return nil
	}
	layout := p.layout.Encode()
	return wire.Marshal(persistVersion, &p.proposer, &layout)
}

func decodePromise(b []byte) (*promise, error) {
	if len(b) == 0 {
		return nil, nil
	}
	var p promise
	var layout []byte
	err := wire.Unmarshal(b, persistVersion, &p.proposer, wire.Max(maxLayout, &layout))
	if err != nil {
		return nil, fmt.Errorf("promise of a forced removal: %w", err)
	}
	p.layout, err = ring.DecodeLayout(layout)
	return &p, err
}

func (c *Cluster) promised() *promise {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.promise
}

// setPromise stores a promise, or that there is none. voteMu is held.
func (c *Cluster) setPromise(p *promise) error {
	if err := c.cfg.State.Save(keyPromise, p.encode()); err != nil {
		return fmt.Errorf("storing a promise: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.promise = p
	return nil
}

// givePromise promises to store the forced removal that makes l, if it fits what this node knows. A former promise ends.
func (c *Cluster) givePromise(ctx context.Context, from ring.NodeID, l ring.Layout) error {
	if err := c.mayDecide(); err != nil {
		return err
	}
	if from != c.cfg.Self {
		if err := c.Hear(ctx, from, l.Epoch-1); err != nil {
			return err
		}
	}
	c.voteMu.Lock() // nothing is stored meanwhile
	defer c.voteMu.Unlock()
	if err := c.hearsNone(l); err != nil {
		return err
	}
	s := c.decidedState()
	if l.Epoch != s.Newest().Epoch+1 || l.ClusterID != s.Newest().ClusterID {
		return fmt.Errorf("it is at epoch %d, not %d", s.Newest().Epoch, l.Epoch-1)
	}
	if !isNext(l, *s.Newest()) {
		return errors.New("it is of another lineage")
	}
	for _, id := range []ring.NodeID{from, c.cfg.Self} {
		if _, ok := l.Member(id); !ok {
			return fmt.Errorf("%s would be no member", id)
		}
	}
	return c.setPromise(&promise{from, l})
}

// endPromise ends a promise when a member that is to be given up answers, unless the removal is stored: this node may go on with that member,
// and may not forget that when they are cut off from each other again.
func (c *Cluster) endPromise() {
	if c.promised() == nil {
		return
	}
	c.voteMu.Lock()
	defer c.voteMu.Unlock()
	p := c.promised()
	if p == nil || c.Heard() == 0 || c.has(p.layout) {
		return
	}
	if err := c.consent(p.layout); err != nil && !errors.Is(err, errOver) {
		c.log.Warn("cannot withdraw the consent to a forced removal whose members answer again, so layout changes wait; check the disk",
			"op", "force", "err", err)
	}
}

// isNext reports whether a forced removal is the next epoch after a layout.
func isNext(removal, l ring.Layout) bool {
	return removal.Epoch == l.Epoch+1 && removal.Kinship(l) == ring.Descendant && len(removal.Lineages) == len(l.Lineages)+1
}

var errPromised = errors.New("a forced removal of members is under way")

// loadForce reads what a former start left of forced removals.
func (c *Cluster) loadForce() error {
	raw, err := c.read(keyPromise)
	if err != nil {
		return err
	}
	if c.promise, err = decodePromise(raw); err != nil {
		return damaged(keyPromise, err)
	}
	return nil
}
