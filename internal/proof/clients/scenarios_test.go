package clients

import (
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"
)

// Each part has a cluster of its own, which all clients share. It also has drivers of its own: on a busy machine, one thread could not
// serve all parts in time.
func TestScenarios(t *testing.T) {
	require(t)
	type part struct {
		name  string
		nodes int
		flags []string
		test  func(*testing.T, *cluster)
	}
	parts := []part{
		{name: "thawed", nodes: 3, test: func(t *testing.T, c *cluster) {
			abandonedWrites(t, c)
			allFrozen(t, c)
		}},
		{name: "fronts", nodes: 3, test: spoiledAnswers},
		{name: "killed", nodes: 3, test: firstNodeFails("nodes/n1/kill")},
		{name: "frozen", nodes: 3, test: firstNodeFails("nodes/n1/freeze")},
		{name: "cut", nodes: 3, test: firstNodeFails("cut?from=n1")},
		{name: "stalled", nodes: 3, test: firstDiskStalls},
		{name: "half", nodes: 3, test: halfAnswers},
		{name: "two-dead", nodes: 5, test: twoOfFiveDead},
		{name: "tokens", nodes: 1, flags: []string{"--access=required"}, test: func(t *testing.T, c *cluster) {
			c.runInTurn(t, scenario{"refusals", refusals})
		}},
	}
	var running errgroup.Group
	running.SetLimit(*partsAtOnce)
	for _, p := range parts {
		running.Go(func() error {
			t.Run(p.name, func(t *testing.T) { p.test(t, newCluster(t, p.nodes, p.flags...)) })
			return nil
		})
	}
	_ = running.Wait() // parts report through t
}

func firstNodeFails(action string) func(*testing.T, *cluster) {
	return func(t *testing.T, c *cluster) {
		c.runAll(t, func() { c.Order(t, action) }, whileANodeFails(c.urls[0])...)
		c.awaitAlive(t, c.urls[1], 2)
		c.runInTurn(t, scenario{"start", startAt(c.urls[0])})
	}
}

func firstDiskStalls(t *testing.T, c *cluster) {
	c.runAll(t, func() { c.Order(t, "nodes/n1/stall") }, whileANodeFails(c.urls[0])...)
	c.runInTurn(t, scenario{"start", startAt(c.urls[0])})
}

func halfAnswers(t *testing.T, c *cluster) {
	var broken atomic.Bool
	first := newFront(t, c.urls[0], func(x exchange) {
		if broken.Load() {
			x.stall()
		} else {
			x.pass()
		}
	})
	c.runAll(t, func() { broken.Store(true) }, whileANodeFails(first.url)...)
	c.runInTurn(t, scenario{"start", startAt(first.url)})
}

func spoiledAnswers(t *testing.T, c *cluster) {
	c.runAll(t, func() {}, scenario{"slow", slowNodes}, scenario{"retry-after", retryAfter}, scenario{"stall", stalledAnswers},
		scenario{"balancer", stalledBalancer}, scenario{"html", pagesOfAProxy})
	c.runAll(t, func() {}, scenario{"lost", lostAnswers}, scenario{"listing", listingLosesItsNode}, scenario{"session", sessionMovesOn},
		scenario{"cancel", cancelling})
	c.runInTurn(t, scenario{"forgotten", forgottenRetry}, scenario{"budget", retryBudget})
}
