package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

// The latest start of c meets a, and never b. Then a stops, the disk of c is lost, and a backup from before that start is put
// back, of which b cannot know that it is old. Were c to vote at both times, there would be two layouts of one epoch.
func TestARestoredDirectoryDoesNotVoteAgain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.abc()
		a, b, c := nodes[0], nodes[1], nodes[2]
		w.stop(c)
		w.markDead(c)
		backup := cfgs[2].State.(*memState).copy()
		w.apart([]*Cluster{b}, []*Cluster{a, c})
		c = w.start(cfgs[2], addrOf(3))
		w.apart([]*Cluster{b}, []*Cluster{c})
		w.awaitWhole(time.Minute, a, c)
		first := weigh(t, c, 5)
		w.kill(a)
		w.kill(c)
		time.Sleep(time.Second) // no late packet tells the backup of that start
		w.together()

		cfgs[2].State, cfgs[2].Fresh = backup, false
		c = w.start(cfgs[2], addrOf(3))
		w.awaitWhole(time.Minute, b, c)
		second := weigh(t, b, 7)
		if first == nil && second == nil {
			t.Fatal("an epoch was decided twice")
		}
		a = w.start(cfgs[0], addrOf(1))
		w.awaitText(time.Minute, c, RolledBack)
		w.lose([]*Cluster{a, b}, c) // it is of no use, and a cannot vote without it
		apply(t, a, forced("c"))
		w.awaitEpochAtLeast(time.Minute, 2, a, b)
	})
}

// All members are restarted at once, with and without one that is lost for good.
func TestVotesAfterARestartOfAll(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.abc()
		restart := func(n int) {
			for _, c := range nodes {
				w.kill(c)
			}
			for i := range n {
				nodes[i] = w.start(cfgs[i], addrOf(i+1))
			}
			nodes = nodes[:n]
			w.awaitReady(time.Minute, nodes...)
		}
		restart(3)
		w.awaitVoters(nodes...)
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 5})
		w.awaitEpoch(time.Minute, 2, nodes...)

		restart(2)
		w.awaitWhole(time.Minute, nodes...)
		if err := weigh(t, nodes[0], 7); err == nil || !strings.Contains(err.Error(), "c did not") || !strings.Contains(err.Error(), "`dunlin remove c`") {
			t.Fatal(err)
		}
		apply(t, nodes[0], forced("c"))
		w.awaitEpoch(time.Minute, 3, nodes...)
		d := w.start(w.config("d", abc), addrOf(4))
		w.awaitEpoch(time.Minute, 4, append(nodes, d)...)
	})
}

func TestAClusterOfOneVotesAfterARestart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfg := w.config("a", "")
		w.kill(w.start(cfg, addrOf(1)))
		a := w.start(cfg, addrOf(1))
		b := w.start(w.config("b", "a@"+addrOf(1)), addrOf(2))
		w.awaitEpoch(time.Minute, 2, a, b)
	})
}

// A majority that can decide is not to go on by force: the member that is given up may know of an epoch that was decided.
func TestAMajorityThatVotesIsNotForced(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		w.awaitVoters(nodes...)
		left := nodes[:2]
		w.lose(left, nodes[2])
		if _, err := nodes[0].Apply(t.Context(), forced("c")); !errors.Is(err, epochs.ErrRequest) || !strings.Contains(err.Error(), "without force") {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		apply(t, nodes[1], epochs.Request{Action: epochs.ActionRemove, Node: "c"})
	})
}

// awaitVoters waits until all nodes have met all the others.
func (w *world) awaitVoters(nodes ...*Cluster) {
	w.t.Helper()
	poll.Eventually(w.t, time.Minute, "all have met all", func() bool {
		for _, c := range nodes {
			c.mu.Lock()
			met := len(c.unmetLocked()) == 0
			c.mu.Unlock()
			if !met {
				return false
			}
		}
		return true
	})
}

// weigh asks a node for a change of its own weight, and does not wait long.
func weigh(t *testing.T, c *Cluster, weight int) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, err := c.Apply(ctx, epochs.Request{Action: epochs.ActionUpdate, Node: c.cfg.Name, Weight: weight})
	return err
}

// A node of a later release proposes a layout that the others cannot read. Nobody votes for it, so that it is not in the way of
// changes that all can read.
func TestNobodyVotesForAnUnreadableLayout(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		newest := *nodes[0].live().Newest()
		next, err := newest.Next(ring.Change{BucketN: map[string]int{"bank": 2}})
		if err != nil {
			t.Fatal(err)
		}
		value := next.Encode()
		value[1] = 99 // the format
		if _, err := ring.DecodeLayout(value); err == nil {
			t.Fatal("it can be read")
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if res, err := nodes[0].decideNext(ctx, newest, value, func() error { return nil }); !errors.Is(err, ErrNoMajority) {
			t.Fatalf("%v, %v", res.Outcome, err)
		}
		l := apply(t, nodes[1], epochs.Request{Action: epochs.ActionUpdate, Node: "c", Weight: 3})
		w.awaitEpoch(time.Minute, l.Epoch, nodes...)
	})
}

// One of three is lost for good, and another one was restarted. A node that is asked for another change says what to do, and the
// restarted one says so by itself.
func TestWhoIsAskedTellsWhyTheOthersDoNotVote(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.abc()
		w.awaitVoters(nodes...)
		w.kill(nodes[2])
		w.kill(nodes[1])
		nodes[1] = w.start(cfgs[1], addrOf(2))
		left := nodes[:2]
		w.awaitWhole(time.Minute, left...)
		w.awaitDown(left, nodes[2])
		for _, c := range left {
			err := weigh(t, c, 2)
			if asked := errors.Is(err, epochs.ErrRequest); asked != (c == left[1]) { // the other one does not know whether it was decided
				t.Errorf("%s: %v", c.cfg.Name, err)
			}
			if err == nil || !strings.Contains(err.Error(), "`dunlin remove c`") || strings.Contains(err.Error(), "--force") {
				t.Errorf("%s: %v", c.cfg.Name, err)
			}
		}
		poll.Eventually(w.t, time.Minute, "b says so by itself", func() bool { return strings.Contains(left[1].Voteless(), "c did not") })
		apply(t, left[0], removal("c"))
		w.awaitEpoch(time.Minute, 2, left...)
		if a, b := left[0].Voteless(), left[1].Voteless(); a+b != "" {
			t.Errorf("still: %s%s", a, b)
		}
	})
}
