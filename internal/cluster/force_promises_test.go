package cluster

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/poll"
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
		if err := n.storeDecided(first); err != nil {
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
	poll.Eventually(w.t, time.Minute, "c forgets it", func() bool { return c.Heard() == 1 })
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
		poll.Eventually(w.t, 5*time.Minute, "a has forgotten it", func() bool { return a.pending() == nil })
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
			if err := n.storeDecided(s); err != nil {
				t.Fatal(err)
			}
		}
		w.together()
		w.apart([]*Cluster{a, c}, nodes[3:])
		w.apart([]*Cluster{a, c}, nodes[1:2])
		poll.Eventually(w.t, 5*time.Minute, "b has heard the others", func() bool { return b.promised() == nil })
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
			if err := n.storeDecided(s); err != nil {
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
				if err := nodes[0].storeDecided(s); err != nil {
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
				poll.Eventually(w.t, time.Minute, "a forgets it", func() bool { return nodes[0].pending() == nil })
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
		if err := a.storeDecided(s); err != nil {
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

// a uses a forced removal, and is lost before b and c are prepared for it. They give up a, too, which is back before c has stored that. Only the
// second removal comes to nothing: the first one was made.
func TestAForcedRemovalThatWasMadeOutlivesTheNextOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(7)
		var ready atomic.Bool
		for i := 1; i < 3; i++ {
			w.kill(nodes[i])
			cfgs[i].Prepare = func(_ context.Context, e *ring.Epochs) error {
				if len(e.Newest().Layout().Lineages) > 0 && !ready.Load() {
					return errors.New("a does not answer")
				}
				return nil
			}
			nodes[i] = w.start(cfgs[i], addrOf(i+1))
		}
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		a, b, c := nodes[0], nodes[1], nodes[2]
		w.lose(nodes[:3], nodes[3:]...)
		apply(t, a, forced("d,e,f,g"))
		w.lose(nodes[1:3], a)

		s := w.promisedTo(b, "a")
		if err := b.storeDecided(s); err != nil {
			t.Fatal(err)
		}
		a = w.start(cfgs[0], addrOf(1))
		w.awaitWhole(time.Minute, a, c)
		b.offer(s)
		time.Sleep(time.Minute)
		ready.Store(true)
		w.awaitEpoch(5*time.Minute, 2, a, b, c)
	})
}

// a is lost when it has told b and c of its removal, and d, which is cut off, has not stored it. An answer of c to b is lost, too. That c has stored
// the removal does not mean that it uses it.
func TestALostAnswerMakesNoForcedRemoval(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.members(8)
		a, b, c, d := nodes[0], nodes[1], nodes[2], nodes[3]
		w.lose(nodes[:4], nodes[4:]...)
		s := w.promisedTo(a, "e", "f", "g", "h")
		w.apart(nodes[:3], nodes[3:4])
		w.mu.Lock()
		w.loseCall[c] = EndpointForce
		w.mu.Unlock()
		for _, n := range nodes[:3] {
			if err := n.storeDecided(s); err != nil {
				t.Fatal(err)
			}
		}
		w.kill(a)
		b.offer(s)
		time.Sleep(time.Minute)
		if e := b.Epochs().Newest().Epoch(); e != 1 {
			t.Errorf("b uses epoch %d, and d is at %d", e, d.Heard())
		}
	})
}

// a uses a forced removal, and b has stored it, when c is lost. b need not hear from c that it has stored that.
func TestAForcedRemovalThatTheProposerUsesIsMade(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(7)
		w.kill(nodes[1])
		var ready atomic.Bool
		cfgs[1].Prepare = func(_ context.Context, e *ring.Epochs) error {
			if len(e.Newest().Layout().Lineages) > 0 && !ready.Load() {
				return errors.New("another node does not answer")
			}
			return nil
		}
		nodes[1] = w.start(cfgs[1], addrOf(2))
		w.awaitWhole(time.Minute, nodes...)
		a, c := nodes[0], nodes[2]
		w.lose(nodes[:3], nodes[3:]...)
		apply(t, a, forced("d,e,f,g"))
		w.kill(nodes[1])
		w.lose(nodes[:1], c)
		ready.Store(true)
		b := w.start(cfgs[1], addrOf(2))
		w.awaitEpochAtLeast(time.Minute, 2, a, b)
	})
}

// c asks b whether it has stored a forced removal, just while the disk of b writes that. b has not refused it.
func TestAForcedRemovalThatIsBeingStoredIsNotRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		w.kill(nodes[1])
		disk := &hookedState{memState: cfgs[1].State.(*memState), name: keyHeard}
		cfgs[1].State = disk
		nodes[1] = w.start(cfgs[1], addrOf(2))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		a, b := nodes[0], nodes[1]
		w.lose(nodes[:2], nodes[2:]...)
		s := w.promisedTo(a, "c", "d", "e")
		if err := a.storeDecided(s); err != nil {
			t.Fatal(err)
		}
		answer := make(chan error, 1)
		disk.hook = func() {
			go func() {
				_, err := b.holds(t.Context(), a.cfg.Self, *s.Newest())
				answer <- err
			}()
			for range 10000 { // it gets as far as it can
				runtime.Gosched()
			}
		}
		if err := b.storeDecided(s); err != nil {
			t.Fatal(err)
		}
		if err := <-answer; err != nil {
			t.Errorf("b has stored it, and says: %v", err)
		}
	})
}

// a is not prepared for its forced removal yet when c is lost, too, and b gives up c. a uses both removals at once, and has not failed.
func TestAForcedRemovalIsMadeWithTheNextOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(7)
		w.kill(nodes[0])
		cfgs[0].Prepare = func(_ context.Context, e *ring.Epochs) error {
			if e.Newest().Epoch() == 2 {
				return errors.New("c does not answer")
			}
			return nil
		}
		nodes[0] = w.start(cfgs[0], addrOf(1))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		a, b, c := nodes[0], nodes[1], nodes[2]
		w.lose(nodes[:3], nodes[3:]...)
		answer := make(chan error, 1)
		go func() {
			_, err := a.Apply(t.Context(), forced("d,e,f,g"))
			answer <- err
		}()
		poll.Eventually(w.t, time.Minute, "b uses it", func() bool { return b.Epochs().Newest().Epoch() == 2 })
		w.lose(nodes[:2], c)
		apply(t, b, forced("c"))
		if err := <-answer; err != nil {
			t.Error(err)
		}
	})
}

// crossedRemovals are forced removals that two operators ask of a and b at once. The promises cross, so that each of the two can store its own.
func (w *world) crossedRemovals(a, b *Cluster, lost ...string) (one, two epochs.State) {
	w.t.Helper()
	one, two = w.planned(a, lost...), w.planned(b, lost...)
	for _, p := range []struct {
		by, of *Cluster
		s      epochs.State
	}{{a, b, one}, {b, a, two}, {a, a, one}, {b, b, two}} {
		if _, err := p.by.callForce(w.t.Context(), p.of.cfg.Self, &forceMessage{forcePromise, *p.s.Newest()}); err != nil {
			w.t.Fatal(err)
		}
	}
	return one, two
}

// b has heard of the removal of a when a is lost. When a is back, the command is repeated there.
func TestTwoForcedRemovalsAtOnceHoldUpNobody(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		a, b := nodes[0], nodes[1]
		w.lose(nodes[:2], nodes[2:]...)
		one, two := w.crossedRemovals(a, b, "c", "d", "e")
		for n, s := range map[*Cluster]epochs.State{a: one, b: two} {
			if err := n.storeDecided(s); err != nil {
				t.Fatal(err)
			}
		}
		w.kill(a)
		b.offer(two)
		time.Sleep(10 * time.Millisecond)
		b.offer(one)
		w.awaitDown(nodes[1:2], a)
		a = w.start(cfgs[0], addrOf(1))
		w.awaitWhole(time.Minute, a, b)
		w.awaitForced(a, "c,d,e")
		w.awaitEpoch(time.Minute, 2, a, b)
	})
}

// a and b are cut off from each other when they store their removals. Later each hears once a second of the other's, and still asks about its own.
func TestAnotherForcedRemovalDoesNotKeepAMemberFromItsOwn(t *testing.T) {
	for after := range 3 {
		inWorld(t, func(t *testing.T, w *world) {
			_, nodes := w.members(5)
			a, b := nodes[0], nodes[1]
			w.lose(nodes[:2], nodes[2:]...)
			one, two := w.crossedRemovals(a, b, "c", "d", "e")
			w.apart(nodes[:1], nodes[1:2])
			for n, s := range map[*Cluster]epochs.State{a: one, b: two} {
				if err := n.storeDecided(s); err != nil {
					t.Fatal(err)
				}
				n.offer(s)
			}
			time.Sleep(time.Minute + time.Duration(100+300*after)*time.Millisecond)
			w.together()
			w.awaitWhole(time.Minute, a, b)
			w.awaitForced(a, "c,d,e")
			w.awaitEpoch(time.Minute, 2, a, b)
		})
	}
}

// awaitForced repeats a command until it succeeds.
func (w *world) awaitForced(n *Cluster, names string) {
	w.t.Helper()
	poll.Eventually(w.t, 5*time.Minute, "they go on alone", func() bool {
		ctx, cancel := context.WithTimeout(w.t.Context(), 20*time.Second)
		defer cancel()
		_, err := n.Apply(ctx, forced(names))
		if err != nil {
			w.t.Log(err)
		}
		return err == nil
	})
}

// a has stored a forced removal when a copy of the directory of b from before that is put back. b has forgotten its promise, and nobody uses the
// removal. So it comes to nothing, and the next one is made.
func TestAnOlderCopyHoldsUpNoForcedRemoval(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		a, b := nodes[0], nodes[1]
		copied := cfgs[1].State.(*memState).copy()
		w.lose(nodes[:2], nodes[2:]...)
		s := w.promisedTo(a, "c", "d", "e")
		w.kill(b)
		if err := a.storeDecided(s); err != nil {
			t.Fatal(err)
		}
		a.offer(s)
		cfgs[1].State = copied
		b = w.start(cfgs[1], addrOf(2))
		w.awaitWhole(time.Minute, a, b)
		w.awaitForced(a, "c,d,e")
		w.awaitEpoch(time.Minute, 2, a, b)
	})
}

// Two operators ask a and b at once. While c stores the removal of a, it hears of that of b, which it can never store. An answer of b is lost, and
// then a, for good. The others can give it up, too.
func TestAMemberThatHearsOfAnotherForcedRemovalForgetsItsOwn(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(7)
		w.kill(nodes[2])
		disk := &hookedState{memState: cfgs[2].State.(*memState), name: keyHeard}
		cfgs[2].State = disk
		nodes[2] = w.start(cfgs[2], addrOf(3))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		a, b, c := nodes[0], nodes[1], nodes[2]
		w.lose(nodes[:3], nodes[3:]...)
		one, two := w.promisedTo(a, "d", "e", "f", "g"), w.planned(b, "d", "e", "f", "g")
		if _, err := b.callForce(t.Context(), b.cfg.Self, &forceMessage{forcePromise, *two.Newest()}); err != nil {
			t.Fatal(err)
		}
		for n, s := range map[*Cluster]epochs.State{a: one, b: two} {
			if err := n.storeDecided(s); err != nil {
				t.Fatal(err)
			}
		}
		disk.hook = func() { c.hear(two) }
		w.mu.Lock()
		w.loseCall[b] = EndpointForce
		w.mu.Unlock()
		c.offer(one)
		poll.Eventually(w.t, time.Minute, "c has stored it", func() bool { return c.Heard() == 2 })
		w.lose(nodes[1:3], a)
		b.offer(two)
		w.awaitForced(b, "a,d,e,f,g")
		w.awaitEpoch(time.Minute, 2, b, c)
	})
}
