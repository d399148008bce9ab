package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/ring"
)

func (c *Cluster) pending() *ring.Layout {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pendingLocked()
}

// b and c have stored a forced removal that a refuses, and c has promised to give up a, too, when b is lost. c meets the others again, and forgets
// the first removal.
func (w *world) promisedOnWhatIsForgotten() (cfgs []Config, nodes []*Cluster) {
	w.t.Helper()
	cfgs, nodes = w.members(7)
	b, c := nodes[1], nodes[2]
	w.apart(nodes[:3], nodes[3:])
	w.awaitDown(nodes[:3], nodes[3:]...)
	first := w.promisedTo(b, "d", "e", "f", "g")
	for _, n := range nodes[1:3] {
		if err := n.note(first); err != nil {
			w.t.Fatal(err)
		}
	}
	w.apart(nodes[:1], nodes[1:3])
	w.awaitDown(nodes[1:3], nodes[0])
	w.lostProposer(b, true, "a")
	back := append(slices.Clone(nodes[3:]), nodes[0])
	w.together()
	w.apart(nodes[2:3], back) // a would store the first removal if it heard of that before it hears the others
	w.awaitWhole(5*time.Minute, back...)
	w.together()
	w.awaitWhole(5*time.Minute, append(slices.Clone(back), c)...)
	c.offer(first)
	w.await(time.Minute, "c forgets it", func() bool { return c.Heard() == 1 })
	return cfgs, nodes
}

// c goes on with the others, until these are lost. Then b is back.
func TestAForcedRemovalOnTopOfOneThatCameToNothingHoldsUpNobody(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.promisedOnWhatIsForgotten()
		c, lost := nodes[2], append(nodes[3:], nodes[0])
		apply(t, c, epochs.Request{Action: epochs.ActionUpdate, Node: "c", Weight: 2})
		w.lose(nodes[2:3], lost...)
		b := w.start(cfgs[1], addrOf(2))
		w.awaitWhole(time.Minute, b, c)
		w.awaitForced(c, "a,d,e,f,g")
		w.awaitEpoch(time.Minute, 3, b, c)
	})
}

// c is cut off from the others again, and b is back. The others go on with what c has voted for, and may not be stopped.
func TestAForcedRemovalOnTopOfOneThatCameToNothingIsNotMade(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.promisedOnWhatIsForgotten()
		c, others := nodes[2], append(nodes[3:], nodes[0])
		w.apart(nodes[2:3], others)
		w.awaitDown(nodes[2:3], others...)
		b := w.start(cfgs[1], addrOf(2))
		w.apart([]*Cluster{b}, others)
		time.Sleep(2 * time.Minute)
		w.together()
		time.Sleep(2 * time.Minute)
		w.awaitReady(time.Minute, append(others, b, c)...)
	})
}

// a is lost before b has stored its removal. The others are back for a while, and b goes on with them. When they are cut off again, a is back. It
// hears from b that the removal came to nothing.
func TestAPromiseEndsWhenTheOthersAreBack(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		b, others := nodes[1:2], nodes[2:]
		w.apart(nodes[:2], others)
		w.awaitDown(nodes[:2], others...)
		w.lostProposer(nodes[0], true, "c", "d", "e")
		w.together()
		w.awaitWhole(5*time.Minute, nodes[1:]...)
		time.Sleep(time.Minute)
		w.apart(b, others)
		w.awaitDown(b, others...)
		a := w.start(cfgs[0], addrOf(1))
		w.apart([]*Cluster{a}, others)
		w.await(5*time.Minute, "a has forgotten it", func() bool { return a.pending() == nil })
		w.together()
		time.Sleep(2 * time.Minute)
		w.awaitReady(time.Minute, append(others, a, b[0])...)
	})
}

// b has heard the others for a while, so the removal came to nothing. a forgets it for good, although c, which does not reach b, still has it.
func TestAForcedRemovalIsForgottenOnce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(7)
		a, b, c, others := nodes[0], nodes[1], nodes[2], nodes[3:]
		w.apart(nodes[:3], others)
		w.awaitDown(nodes[:3], others...)
		s := w.promisedTo(a, "d", "e", "f", "g")
		for _, n := range []*Cluster{a, c} {
			if err := n.note(s); err != nil {
				t.Fatal(err)
			}
		}
		w.together()
		w.apart([]*Cluster{a, c}, nodes[3:])
		w.apart([]*Cluster{a, c}, nodes[1:2])
		w.await(5*time.Minute, "b has heard the others", func() bool { return b.promised() == nil })
		w.lose(nodes[:3], others...)
		w.together()
		w.apart(nodes[1:2], nodes[2:3])
		disk := cfgs[0].State.(*memState)
		before := disk.saved(keyHeard)
		a.offer(s)
		c.offer(s)
		time.Sleep(time.Minute)
		if n := disk.saved(keyHeard) - before; n != 1 || a.Heard() != 1 {
			t.Errorf("a knows epoch %d, and has changed its mind %d times", a.Heard(), n)
		}
	})
}

// f leaves, and is given up with the lost members. It is back before b promises that.
func TestNobodyGivesUpALeavingMemberThatAnswers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes, done := w.leaverAndLost(true, func([]*Cluster) {})
		defer done()
		a, b, f := nodes[0], nodes[1], nodes[5]
		w.lose(nodes[:2], f)
		s := w.planned(a, "c", "d", "e", "f")
		f = w.start(cfgs[5], addrOf(6))
		w.apart([]*Cluster{f}, nodes[2:5])
		w.awaitWhole(time.Minute, b, f)
		if _, err := a.callForce(t.Context(), b.cfg.Self, &forceMessage{forcePromise, *s.Newest()}); err == nil || !strings.Contains(err.Error(), "f answers") {
			t.Errorf("b promises to go on without f: %v", err)
		}
	})
}

// a and c have stored a forced removal, and b is lost before that. The others are back, and serve. They may not be stopped by a forced removal of b.
func TestAForcedRemovalOfOneMoreStopsNobodyWhoIsBack(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.members(7)
		a, b, c, others := nodes[0], nodes[1], nodes[2], nodes[3:]
		w.apart(nodes[:3], others)
		w.awaitDown(nodes[:3], others...)
		s := w.promisedTo(a, "d", "e", "f", "g")
		w.kill(b)
		for _, n := range []*Cluster{a, c} {
			if err := n.note(s); err != nil {
				t.Fatal(err)
			}
			n.offer(s)
		}
		w.together()
		w.awaitWhole(5*time.Minute, append(slices.Clone(others), a, c)...)
		w.awaitDown([]*Cluster{a, c}, b)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := a.Apply(ctx, forced("b")); err == nil || !strings.Contains(err.Error(), "answers") {
			t.Errorf("given up by force: %v", err)
		}
		time.Sleep(time.Minute)
		w.awaitReady(time.Minute, others...)
	})
}

// a has stored a forced removal, and b is cut off before that. The others are back, and b hears the calls of a before it hears by gossip who is there.
// Nobody may be stopped.
func TestAForcedRemovalIsToldToNobodyWhenTheOthersAreBack(t *testing.T) {
	for name, restarted := range map[string]bool{"": false, "and a was just started": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				cfgs, nodes := w.members(5)
				w.apart(nodes[:2], nodes[2:])
				w.awaitDown(nodes[:2], nodes[2:]...)
				s := w.promisedTo(nodes[0], "c", "d", "e")
				w.apart(nodes[:1], nodes[1:2])
				if err := nodes[0].note(s); err != nil {
					t.Fatal(err)
				}
				if restarted {
					w.kill(nodes[0])
					sure := time.Now().Add(time.Minute) // by then it has heard who is there
					cfgs[0].MayVote = func() error {
						if time.Now().Before(sure) {
							return errors.New("it has met nobody yet")
						}
						return nil
					}
					nodes[0] = w.start(cfgs[0], addrOf(1))
				} else {
					w.together()
					w.apart(nodes[1:2], nodes[:1])
					w.apart(nodes[1:2], nodes[2:])
					w.awaitWhole(5*time.Minute, append(slices.Clone(nodes[2:]), nodes[0])...)
				}
				w.mu.Lock()
				clear(w.cut)
				w.mu.Unlock()
				time.Sleep(4 * time.Second)
				w.together()
				w.awaitWhole(5*time.Minute, nodes...)
				w.await(time.Minute, "a forgets it", func() bool { return nodes[0].pending() == nil })
				w.awaitReady(time.Minute, nodes...)
			})
		})
	}
}

// a has stored a forced removal, and hears e, which was started again. b does not hear that, and learns from a why the removal is not made.
func TestWhoHearsALostMemberSaysSo(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		a, b := nodes[0], nodes[1]
		w.lose(nodes[:2], nodes[2:]...)
		s := w.promisedTo(a, "c", "d", "e")
		w.apart(nodes[:1], nodes[1:2])
		if err := a.note(s); err != nil {
			t.Fatal(err)
		}
		e := w.start(cfgs[4], addrOf(5))
		w.apart(nodes[1:2], []*Cluster{e})
		w.awaitWhole(time.Minute, a, e)
		w.mu.Lock()
		delete(w.cut, [2]*Cluster{a, b})
		delete(w.cut, [2]*Cluster{b, a})
		w.mu.Unlock()
		if _, err := b.Apply(t.Context(), forced("c,d,e")); err == nil || !strings.Contains(err.Error(), "a: e answers there") {
			t.Errorf("by force: %v", err)
		}
	})
}
