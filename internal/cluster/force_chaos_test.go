package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/ring"
)

// Forced and other changes, crashes, cuts, errors of disks and nodes that are not prepared for an epoch come in random order. Once anybody uses a
// forced removal, all who were left have it on their disks for good. In the end all members can have the layout changed, unless two sides were
// forced apart.
func TestNoOrderOfForcedRemovalsDividesThoseWhoAreLeft(t *testing.T) {
	tier.Heavy(t)
	used, seeds := 0, 24
	if tier.Race {
		seeds = 6
	}
	for seed := range tier.AllSeeds(seeds) {
		inWorld(t, func(t *testing.T, w *world) {
			c := &forceChaos{w: w, seed: seed, rand: rand.New(rand.NewPCG(seed, 5)), made: map[[16]byte]ring.Layout{}, used: map[[16]byte]bool{}}
			c.cfgs, c.nodes = w.members(4 + c.rand.IntN(3))
			c.blocked = make([]atomic.Bool, len(c.cfgs))
			for i := range c.cfgs {
				c.cfgs[i].Prepare = func(context.Context, *ring.Epochs) error {
					if c.blocked[i].Load() {
						return errors.New("another node does not answer")
					}
					return nil
				}
			}
			for range 30 {
				c.step()
				for range c.rand.IntN(80) {
					time.Sleep(100 * time.Millisecond)
					c.check()
				}
			}
			if c.end(); len(c.used) > 0 {
				used++
			}
		})
	}
	if used < seeds/6 {
		t.Errorf("forced removals were used in %d of %d runs", used, seeds)
	}
}

type forceChaos struct {
	w     *world
	seed  uint64
	rand  *rand.Rand
	cfgs  []Config
	nodes []*Cluster               // nil: down
	made  map[[16]byte]ring.Layout // the first layout of each lineage that was seen on a disk
	used  map[[16]byte]bool        // whether the members of that layout had to store it: they were not given up by the next removal

	blocked []atomic.Bool // these nodes are prepared for no epoch, once they have been started again
}

func (c *forceChaos) step() {
	i := c.rand.IntN(len(c.nodes))
	n := c.nodes[i]
	switch op := c.rand.IntN(17); {
	case n == nil && op < 9:
		c.nodes[i] = c.w.start(c.cfgs[i], addrOf(i+1))
	case n == nil:
	case op < 3:
		c.w.kill(n)
		c.nodes[i] = nil
	case op < 5:
		up := slices.DeleteFunc(slices.Clone(c.nodes), func(n *Cluster) bool { return n == nil })
		c.rand.Shuffle(len(up), func(i, j int) { up[i], up[j] = up[j], up[i] })
		c.w.apart(up[:len(up)/2], up[len(up)/2:])
	case op < 7:
		c.w.together()
	case op == 7:
		s := c.cfgs[i].State.(*memState)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.broken = []string{keyHeard, keyPromise, "", ""}[c.rand.IntN(4)]
	case op < 12:
		go c.ask(n, forced(strings.Join(c.silent(n), ",")))
		if c.rand.IntN(2) == 0 { // and it is lost meanwhile
			time.Sleep(time.Duration(c.rand.IntN(40)) * time.Millisecond)
			c.w.kill(n)
			c.nodes[i] = nil
		}
	case op == 12:
		if names := c.silent(n); len(names) > 0 {
			go c.ask(n, epochs.Request{Action: epochs.ActionRemove, Node: names[c.rand.IntN(len(names))]})
		}
	case op > 14:
		c.blocked[i].Store(!c.blocked[i].Load())
	case op == 13:
		go c.ask(n, epochs.Request{Action: epochs.ActionLeave, Node: c.cfgs[c.rand.IntN(len(c.cfgs))].Name})
	default:
		go c.ask(n, epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 1 + c.rand.IntN(9)})
	}
}

// silent are the members that do not answer a node.
func (c *forceChaos) silent(n *Cluster) (names []string) {
	for _, m := range n.decidedState().Newest().Members {
		if !n.Alive(m.ID) {
			names = append(names, m.Name)
		}
	}
	return names
}

func (c *forceChaos) ask(n *Cluster, req epochs.Request) error {
	ctx, cancel := context.WithTimeout(c.w.t.Context(), 10*time.Second)
	defer cancel()
	_, err := n.Apply(ctx, req)
	return err
}

// onDisk is the newest layout that a node has stored.
func (c *forceChaos) onDisk(i int) (newest ring.Layout) {
	for _, name := range []string{keyEpochs, keyHeard} {
		raw, _ := c.cfgs[i].State.Load(name)
		if s, err := epochs.Decode(raw); err == nil && s.Newest().Epoch > newest.Epoch {
			newest = *s.Newest()
		}
	}
	return newest
}

func (c *forceChaos) check() {
	c.w.t.Helper()
	disks := map[ring.NodeID]ring.Layout{}
	for i, n := range c.nodes {
		l := c.onDisk(i)
		disks[c.cfgs[i].Self] = l
		if k := len(l.Lineages); k > 0 {
			if first, known := c.made[l.Lineages[k-1]]; !known || l.Epoch < first.Epoch {
				c.made[l.Lineages[k-1]] = l
			}
		}
		if n != nil {
			ids := n.live().Newest().Lineages
			for k, id := range ids {
				c.used[id] = c.used[id] || k == len(ids)-1
			}
		}
	}
	for id, needed := range c.used {
		for _, m := range c.made[id].Members {
			if l := disks[m.ID]; needed && !slices.Contains(l.Lineages, id) {
				c.w.t.Fatalf("seed %d: %x is used, and %s has epoch %d of %x%s", c.seed, id[:4], m.Name, l.Epoch, l.Lineages, c.w.dump())
			}
		}
	}
}

func (c *forceChaos) end() {
	c.w.together()
	for i, n := range c.nodes {
		s := c.cfgs[i].State.(*memState)
		s.mu.Lock()
		s.broken = ""
		s.mu.Unlock()
		c.blocked[i].Store(false)
		if n == nil {
			c.nodes[i] = c.w.start(c.cfgs[i], addrOf(i+1))
		}
	}
	time.Sleep(3 * time.Minute)
	c.check()
	newest := c.nodes[0].live().Newest()
	for _, n := range c.nodes {
		if l := n.live().Newest(); len(l.Lineages) > len(newest.Lineages) || len(l.Lineages) == len(newest.Lineages) && l.Epoch > newest.Epoch {
			newest = l
		}
	}
	if len(c.used) > len(newest.Lineages) {
		return // two sides were forced
	}
	for i, n := range c.nodes {
		if _, is := newest.Member(n.cfg.Self); is {
			poll.Eventually(c.w.t, 3*time.Minute, fmt.Sprintf("seed %d: a change by %s", c.seed, n.cfg.Name), func() bool {
				return c.ask(n, epochs.Request{Action: epochs.ActionUpdate, Node: newest.Members[0].Name, Weight: 20 + i}) == nil && n.Ready() == nil
			})
		}
	}
}
