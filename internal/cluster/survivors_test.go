package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

func removal(names string) epochs.Request {
	return epochs.Request{Action: epochs.ActionRemove, Node: names}
}

func replacement(name string) epochs.Request {
	return epochs.Request{Action: epochs.ActionReplace, Node: name}
}

// loseAndRestart kills the last few nodes, restarts b, and returns the survivors.
func (w *world) loseAndRestart(cfgs []Config, nodes []*Cluster, dead int) []*Cluster {
	w.t.Helper()
	n := len(nodes) - dead
	left := nodes[:n:n]
	w.lose(left, nodes[n:]...)
	w.kill(left[1])
	left[1] = w.start(cfgs[1], addrOf(2))
	w.awaitWhole(time.Minute, left...)
	w.awaitDown(left, nodes[n:]...)
	return left
}

// startEmpty starts a node with a member's name and address, and an empty directory.
func (w *world) startEmpty(name string, replace bool) *Cluster {
	w.t.Helper()
	cfg := w.config(name, abc)
	cfg.Self, cfg.Replace = nodeID(name+", empty"), replace
	return w.start(cfg, addrOf(int(name[0]-'a')+1))
}

func wantRefusal(t *testing.T, c *Cluster, req epochs.Request, text string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	epoch := c.Heard()
	if _, err := c.Apply(ctx, req); err == nil || !strings.Contains(err.Error(), text) || c.Heard() != epoch {
		t.Fatalf("%s at %s: %v, at epoch %d; want %q, at epoch %d", req, c.cfg.Name, err, c.Heard(), text, epoch)
	}
}

func TestRemovalAfterASurvivorsRestart(t *testing.T) {
	for _, c := range []struct {
		members  int
		dead     string
		lineages int
	}{{3, "c", 1}, {4, "d", 0}, {5, "e", 0}, {5, "d,e", 1}} {
		for asked := range 2 {
			t.Run(fmt.Sprint(c.dead, " of ", c.members, " at ", asked), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					cfgs, nodes := w.members(c.members)
					left := w.loseAndRestart(cfgs, nodes, strings.Count(c.dead, ",")+1)
					if l := apply(t, left[asked], removal(c.dead)); len(l.Lineages) != c.lineages || len(l.Members) != len(left) {
						t.Fatalf("%d lineages, and the members %s", len(l.Lineages), epochs.Names(l))
					}
					wantRefusal(t, left[asked], removal(c.dead), "no member is called")
					w.awaitEpoch(time.Minute, 2, left...)
				})
			})
		}
	}
}

// b has restarted before c's death, so it votes. It loses the first question about its vote.
func TestSurvivorsThatVoteForceNothing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(3)
		w.awaitVoters(w.loseAndRestart(cfgs, nodes, 0)...)
		w.lose(nodes[:2], nodes[2])
		w.mu.Lock()
		w.loseCall[nodes[1]] = EndpointVote
		w.mu.Unlock()
		if l := apply(t, nodes[0], removal("c")); len(l.Lineages) > 0 || nodes[1].promised() != nil {
			t.Fatal("the survivors have tried force")
		}
	})
}

func TestRemovalWaitsForASurvivorThatStarts(t *testing.T) {
	for members, lineages := range map[int]int{3: 1, 4: 0} {
		inWorld(t, func(t *testing.T, w *world) {
			cfgs, nodes := w.members(members)
			var open atomic.Bool
			cfgs[1].MayVote = func() error {
				if !open.Load() {
					return errors.New("ready in a few seconds")
				}
				return nil
			}
			left := w.loseAndRestart(cfgs, nodes, 1)
			time.AfterFunc(5*time.Second, func() { open.Store(true) })
			w.mu.Lock()
			w.loseCall[left[1]] = EndpointForce
			w.mu.Unlock()
			if l := apply(t, left[0], removal(cfgs[members-1].Name)); len(l.Lineages) != lineages {
				t.Errorf("%d members: %d lineages", members, len(l.Lineages))
			}
		})
	}
}

func TestOnlyAnOperatorReplacesAfterASurvivorsRestart(t *testing.T) {
	for asked, flag := range []bool{true, false} {
		inWorld(t, func(t *testing.T, w *world) {
			cfgs, nodes := w.members(3)
			apply(t, nodes[0], epochs.Request{Action: epochs.ActionUpdate, Node: "c", Zone: new("cellar")})
			w.awaitEpoch(time.Minute, 2, nodes...)
			left := w.loseAndRestart(cfgs, nodes, 1)
			wantRefusal(t, left[asked], replacement("c"), "no new node")
			c := w.startEmpty("c", flag)
			w.neverReady(time.Minute, c)
			w.awaitText(0, c, "`dunlin replace c`")
			apply(t, left[asked], replacement("c"))
			w.awaitEpoch(time.Minute, 4, append(left, c)...)
			if m, _ := c.Ring().Member(c.cfg.Self); m.Zone != "cellar" {
				t.Errorf("the new c is in zone %q", m.Zone)
			}
			w.awaitText(time.Minute, w.start(cfgs[2], addrOf(7)), "left behind")
			w.awaitReady(0, append(left, c)...)
		})
	}
}

func TestRemovalWithoutAVoteNeedsAMajorityAndAllOthers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(4)
		for _, c := range w.loseAndRestart(cfgs, nodes, 2) {
			wantRefusal(t, c, removal("c,d"), "dunlin remove --force")
		}
	})
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		left := w.loseAndRestart(cfgs, nodes, 2)
		d := w.startEmpty("d", true)
		w.awaitText(time.Minute, d, "`dunlin remove d e`")
		for _, c := range left {
			wantRefusal(t, c, replacement("d"), "`dunlin remove d e`")
		}
		apply(t, left[0], removal("d,e"))
		w.awaitEpoch(time.Minute, 3, append(left, d)...)
	})
}

func TestRemovalWithoutAVoteSparesStrongBuckets(t *testing.T) {
	for members, dead := range map[int]string{3: "c", 5: "d,e"} {
		inWorld(t, func(t *testing.T, w *world) {
			cfgs, nodes := w.members(members)
			if _, err := nodes[0].Change(t.Context(), "strong", func(l ring.Layout, _ []ring.Layout) (ring.Layout, error) {
				return l.Next(ring.Change{Strong: []string{"locks"}})
			}); err != nil {
				t.Fatal(err)
			}
			w.awaitEpoch(time.Minute, 2, nodes...)
			left, req := w.loseAndRestart(cfgs, nodes, members/2), removal(dead)
			if members == 5 {
				req.AtRisk = true
				wantRefusal(t, left[0], req, "`dunlin remove d e --force`")
				req.Force = true
			}
			apply(t, left[0], req)
		})
	}
}

// The change waits for the dead member, and then b restarts. A member that was leaving stays.
func TestRemovalWithoutAVoteEndsAChangeUnderWay(t *testing.T) {
	for members, req := range map[int]epochs.Request{
		3: {Action: epochs.ActionUpdate, Node: "a", Weight: 2},
		4: {Action: epochs.ActionLeave, Node: "c"},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			cfgs, nodes := w.members(members)
			dead := nodes[members-1]
			w.kill(dead)
			apply(t, nodes[0], req)
			left := w.loseAndRestart(cfgs, nodes, 1)
			heir := w.startEmpty(dead.cfg.Name, false)
			w.awaitText(time.Minute, heir, "dunlin replace")
			if members == 4 {
				wantRefusal(t, left[2], removal("d"), "ask one of a, b")
			}
			apply(t, left[0], replacement(dead.cfg.Name))
			w.awaitEpoch(time.Minute, 4, append(left, heir)...)
		})
	}
}

func TestTwoOperatorsRemoveWithoutAVote(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(3)
		left := w.loseAndRestart(cfgs, nodes, 1)
		var both sync.WaitGroup
		for _, c := range left {
			both.Go(func() {
				if _, err := c.Apply(t.Context(), removal("c")); err != nil {
					t.Log(err)
				}
			})
		}
		both.Wait()
		w.awaitEpoch(time.Minute, 2, left...)
	})
}

// c returns while a waits for b's promise.
func TestAMemberThatReturnsInTimeIsNotRemovedWithoutAVote(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(3)
		left := w.loseAndRestart(cfgs, nodes, 1)
		w.mu.Lock()
		w.loseCall[left[1]] = EndpointForce
		w.mu.Unlock()
		failed := make(chan error, 1)
		go func() { _, err := left[0].Apply(t.Context(), removal("c")); failed <- err }()
		poll.Eventually(t, time.Minute, "a has promised", func() bool { return left[0].promised() != nil })
		nodes[2] = w.start(cfgs[2], addrOf(3))
		if err := <-failed; err == nil || !strings.Contains(err.Error(), "c answers") {
			t.Fatal(err)
		}
		w.awaitVoters(nodes...)
		apply(t, nodes[2], epochs.Request{Action: epochs.ActionUpdate, Node: "c", Weight: 2})
		w.awaitEpoch(time.Minute, 2, nodes...)
	})
}
