package cluster

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// Changes, what takes them back, crashes and cuts come in random order. No
// epoch may have two layouts, and in the end every member can have the layout changed.
func TestNoOrderOfChangesAndCrashesForksAnEpoch(t *testing.T) {
	for seed := range tier.Seeds(24) {
		inWorld(t, func(t *testing.T, w *world) {
			c := &epochChaos{w: w, seed: seed, rand: rand.New(rand.NewPCG(seed, 3)), decided: map[uint64]digest{}}
			c.cfgs, c.nodes = w.members(3 + c.rand.IntN(3))
			for range 40 {
				c.step()
				for range c.rand.IntN(40) {
					time.Sleep(100 * time.Millisecond)
					c.check()
				}
			}
			c.end()
		})
	}
}

type epochChaos struct {
	w       *world
	seed    uint64
	rand    *rand.Rand
	cfgs    []Config
	nodes   []*Cluster // nil: down
	decided map[uint64]digest
}

func (c *epochChaos) step() {
	i := c.rand.IntN(len(c.nodes))
	n, other := c.nodes[i], c.nodes[c.rand.IntN(len(c.nodes))]
	switch op := c.rand.IntN(12); {
	case n == nil:
		c.nodes[i] = c.w.start(c.cfgs[i], addrOf(i+1))
	case op < 2:
		c.w.kill(n)
		c.nodes[i] = nil
	case op < 7:
		go c.ask(n, epochs.Request{Action: epochs.ActionUpdate, Node: c.cfgs[c.rand.IntN(len(c.cfgs))].Name, Weight: 1 + c.rand.IntN(9)})
	case op == 7:
		go c.ask(n, epochs.Request{Action: epochs.ActionCancel})
	case op == 8 && other != nil && other != n:
		c.w.apart([]*Cluster{n}, []*Cluster{other})
	case op == 9:
		c.w.together()
	}
}

func (c *epochChaos) ask(n *Cluster, req epochs.Request) error {
	ctx, cancel := context.WithTimeout(c.w.t.Context(), 10*time.Second)
	defer cancel()
	_, err := n.Apply(ctx, req)
	return err
}

func (c *epochChaos) check() {
	for _, n := range c.nodes {
		if n == nil {
			continue
		}
		for _, l := range n.live().Layouts {
			if other, known := c.decided[l.Epoch]; known && other != l.Hash() {
				c.w.t.Fatalf("seed %d: epoch %d has two layouts", c.seed, l.Epoch)
			}
			c.decided[l.Epoch] = l.Hash()
		}
	}
}

func (c *epochChaos) end() {
	c.w.together()
	for i, n := range c.nodes {
		if n == nil {
			c.nodes[i] = c.w.start(c.cfgs[i], addrOf(i+1))
		}
	}
	c.w.awaitWhole(3*time.Minute, c.nodes...)
	for i, n := range c.nodes {
		poll.Eventually(c.w.t, 3*time.Minute, "a change", func() bool {
			return c.ask(n, epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 20 + i}) == nil
		})
	}
	poll.Eventually(c.w.t, 3*time.Minute, "its end", func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *Cluster) bool { return n.Epochs().Changing() || n.Ready() != nil })
	})
	c.check()
}
