package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/ring"
)

// Plan returns the newest ring and what a request would make of it. Nothing changes. Errors wrap ErrRequest or
// ring.ErrInvalid.
func (c *Cluster) Plan(req epochs.Request) (now, then *ring.Ring, err error) {
	e := c.Epochs()
	if e == nil {
		return nil, nil, errNoLayout
	}
	fetchSettings(context.Background(), c, req.With)
	s := c.live()
	if req.Force {
		s = c.decidedState()
	}
	next, err := planRequest(c, req, s.Layouts)
	if err != nil {
		return nil, nil, err
	}
	then, err = ring.New(next, next.N)
	return e.Newest(), then, err
}

// StrongAtRisk lists the strong buckets that may lose acknowledged writes if next, a planned layout, follows the live ones.
func (c *Cluster) StrongAtRisk(next ring.Layout) ([]string, error) {
	return epochs.StrongAtRisk(c.live().Layouts, next)
}

// Apply makes the change: it is decided when Apply returns, and goes on in the background; Progress says how far. Errors
// are Plan's and Change's.
func (c *Cluster) Apply(ctx context.Context, req epochs.Request) (ring.Layout, error) {
	if req.Force && req.Action == epochs.ActionRemove {
		return c.force(ctx, strings.Split(req.Node, ","), nil)
	}
	if req.Action == epochs.ActionJoin {
		return ring.Layout{}, epochs.Refuse("a node joins by itself: start it with a member among its seeds")
	}
	fetchSettings(ctx, c, req.With)
	plan := func(_ ring.Layout, live []ring.Layout) (ring.Layout, error) {
		next, err := planRequest(c, req, live)
		if err == nil && !req.AtRisk {
			err = epochs.KeepsStrong(live, next)
		}
		return next, err
	}
	if req.Action == epochs.ActionRemove || req.Action == epochs.ActionReplace {
		return survivors{c}.giveUp(ctx, req.String(), plan)
	}
	return c.Change(ctx, req.String(), plan)
}

// fetchSettings exchanges states with the waiting node of the given name, unless this node knows its settings. Only the seeds of a new
// node learn its number of partitions at once. fetchSettings waits for at most joinRetry.
func fetchSettings(ctx context.Context, c *Cluster, name string) {
	if name == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, joinRetry)
	defer cancel()
	for meet := c.met; ctx.Err() == nil; {
		addr := ""
		c.mu.Lock()
		if p, _ := c.liveNamed(name); p != nil && p.meta.Epoch == 0 && (c.bodies[p.ID] == nil || c.bodies[p.ID].Start != p.meta.Start) {
			addr = p.GossipAddr
		}
		c.mu.Unlock()
		if addr == "" {
			return
		}
		select {
		case meet <- addr:
			meet = nil // one exchange is enough
		case <-time.After(joinRetry / 50):
		}
	}
}

// planRequest returns the layout that a request makes. If a replacement lacks its new node, the error names another node that fits.
func planRequest(c *Cluster, req epochs.Request, live []ring.Layout) (ring.Layout, error) {
	next, err := RoomOf(c).planner().Next(req, live)
	if errors.As(err, new(epochs.NoNewcomer)) {
		if command := replaceCommand(c, req.Node, live); command != "" {
			err = fmt.Errorf("%w. Another new node can take the place: run `%s`", err, command)
		}
	}
	return next, err
}

// replaceCommand returns the command that gives the place of a lost member to a node which waits or joins, or "" if no node fits.
func replaceCommand(c *Cluster, lost string, live []ring.Layout) string {
	var names []string
	for _, m := range c.Members() {
		if m.State == StateWaiting || m.State == StateJoining {
			names = append(names, m.Name)
		}
	}
	old, known := epochs.Find(live, lost)
	if heir := c.planner().SuggestHeir(old, names, live); known && heir != "" {
		return fmt.Sprintf("dunlin replace %s --with %s", old.Name, heir)
	}
	return ""
}

// planner returns a Planner that sees other nodes as this node does.
func (c *Cluster) planner() epochs.Planner {
	p := epochs.Planner{Self: c.cfg.Self, Name: c.cfg.Name, Alive: c.Alive, Votes: c.can(CapStrong), Regions: c.can(CapRegions), Newcomer: c.newcomer}
	_, _ = rand.Read(p.Lineage[:]) // never fails
	return p
}

// newcomer returns the live node with the given name, or nil.
func (c *Cluster) newcomer(name string) (*epochs.Newcomer, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, problem := c.liveNamed(name)
	if problem != "" {
		return nil, errors.New(problem)
	}
	if p == nil {
		return nil, nil
	}
	n := &epochs.Newcomer{ID: p.ID, Region: p.meta.Region, Zone: p.Zone, Weight: p.Weight, WasMember: p.meta.Epoch > 0}
	if b := c.bodies[p.ID]; b != nil {
		n.Partitions = b.Partitions
	}
	return n, nil
}
