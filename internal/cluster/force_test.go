package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

// members starts some founders, called a, b and so on.
func (w *world) members(n int) (cfgs []Config, nodes []*Cluster) {
	w.t.Helper()
	var seeds []string
	for i := range n {
		seeds = append(seeds, fmt.Sprintf("%c@%s", 'a'+i, addrOf(i+1)))
	}
	for i := range n {
		cfgs = append(cfgs, w.config(string(rune('a'+i)), strings.Join(seeds, ",")))
		nodes = append(nodes, w.start(cfgs[i], addrOf(i+1)))
	}
	w.awaitReady(time.Minute, nodes...)
	w.awaitWhole(time.Minute, nodes...)
	return cfgs, nodes
}

func (w *world) lose(seenBy []*Cluster, nodes ...*Cluster) {
	w.t.Helper()
	for _, n := range nodes {
		w.kill(n)
	}
	w.awaitDown(seenBy, nodes...)
}

func (w *world) awaitDown(seenBy []*Cluster, nodes ...*Cluster) {
	w.t.Helper()
	poll.Eventually(w.t, 5*time.Minute, "seen as down", func() bool { // who misses many others doubts himself first
		return !slices.ContainsFunc(seenBy, func(s *Cluster) bool {
			return slices.ContainsFunc(nodes, func(n *Cluster) bool { return s.Alive(n.cfg.Self) })
		})
	})
}

// goneOn are five members of whom a and b, which are left, have gone on by force without the others, which are dead.
func (w *world) goneOn() (cfgs []Config, nodes, left []*Cluster) {
	w.t.Helper()
	cfgs, nodes = w.members(5)
	left = nodes[:2]
	w.lose(left, nodes[2:]...)
	apply(w.t, nodes[0], forced("c,d,e"))
	w.awaitEpoch(2*time.Minute, 2, left...)
	return cfgs, nodes, left
}

func forced(names string) epochs.Request {
	return epochs.Request{Action: epochs.ActionRemove, Node: names, Force: true}
}

func TestAMajorityIsGivenUp(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		left := nodes[:2]
		w.lose(left, nodes[2:]...)
		short, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := nodes[0].Apply(short, epochs.Request{Action: epochs.ActionRemove, Node: "c"}); !errors.Is(err, ErrNoMajority) || !strings.Contains(err.Error(), "dunlin remove --force") {
			t.Fatalf("without a majority: %v", err)
		}
		now, then, err := nodes[1].Plan(forced("c,d,e"))
		if err != nil || now.Epoch() != 1 || then.Epoch() != 2 || len(then.Members()) != 2 {
			t.Fatalf("plan: %v", err)
		}
		l := apply(t, nodes[0], forced("c,d,e"))
		if l.Epoch != 2 || len(l.Lineages) != 1 || len(l.Removed) != 3 {
			t.Fatalf("%+v", l)
		}
		w.awaitEpoch(2*time.Minute, 2, left...)
		w.awaitReady(time.Minute, left...)
		apply(t, nodes[1], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2}) // they decide by themselves again
		w.awaitEpoch(2*time.Minute, 3, left...)

		// One comes back with its old disk. It is refused, also after a restart, and also out of reach of the others.
		c := w.start(cfgs[2], addrOf(3))
		poll.Eventually(w.t, time.Minute, "it is out of service", func() bool { return c.Ready() != nil })
		w.awaitText(time.Minute, c, "empty directory")
		poll.Eventually(w.t, time.Minute, "that is on its disk", func() bool { return cfgs[2].State.(*memState).saved(keyBehind) > 0 })
		for _, n := range left {
			if n.Alive(c.cfg.Self) || n.Ready() != nil {
				t.Errorf("%s: the one given up is alive, or it does not serve: %v", n.cfg.Name, n.Ready())
			}
		}
		w.kill(c)
		c = w.start(cfgs[2], addrOf(3))
		w.apart(left, []*Cluster{c})
		time.Sleep(time.Minute)
		if err := c.Ready(); err == nil || !strings.Contains(err.Error(), "left behind: a, b went on without this node") {
			t.Errorf("out of reach: %v", err)
		}
		// A new node of its name joins.
		wiped := w.config("f", abc)
		f := w.start(wiped, addrOf(6))
		w.awaitEpoch(2*time.Minute, 4, append(slices.Clone(left), f)...)
	})
}

// A peer may refuse a node that was given up before gossip has told it why: that it was left behind is stored all the same.
func TestWhoWasRefusedFirstIsLeftBehindForGood(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes, _ := w.goneOn()
		c, err := New(cfgs[2])
		if err != nil {
			t.Fatal(err)
		}
		err = nodes[0].Verify(c.cfg.Self, c.Hello())
		if !errors.Is(err, ErrRemoved) {
			t.Fatal(err)
		}
		c = w.start(cfgs[2], addrOf(3))
		c.Refused(nodes[0].cfg.Self, err.Error())
		poll.Eventually(w.t, 2*time.Minute, "that is on its disk", func() bool { return cfgs[2].State.(*memState).saved(keyBehind) > 0 })
		w.awaitText(time.Minute, c, "left behind: a, b went on without this node")
	})
}

// The lost side runs on, out of reach of the others, and decides: it is a majority of what was. When the two meet, nobody is
// dragged back, and what it decided is not taken up.
func TestALostSideThatRunsOnDragsNobodyBack(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.members(5)
		left, lost := nodes[:2:2], nodes[2:]
		w.apart(left, lost)
		w.awaitDown(left, lost...)
		w.awaitDown(lost, left...)
		apply(t, nodes[0], forced("c,d,e"))
		w.awaitEpoch(2*time.Minute, 2, left...)
		want := nodes[0].Ring().Layout().Hash()
		for _, name := range []string{"a", "b"} {
			apply(t, lost[0], epochs.Request{Action: epochs.ActionRemove, Node: name})
		}
		poll.Eventually(w.t, 2*time.Minute, "they have gone on", func() bool {
			return !slices.ContainsFunc(lost, func(c *Cluster) bool { e := c.Epochs(); return e.Changing() || e.Base().Epoch() != 3 })
		})
		joined := w.start(w.config("g", "c@10.0.0.3:7000"), addrOf(7)) // and somebody has joined them
		w.apart(left, []*Cluster{joined})
		poll.Eventually(w.t, 2*time.Minute, "joined", func() bool { return joined.Ready() == nil })
		lost = append(lost, joined)
		w.together()
		for _, c := range lost {
			w.awaitText(10*time.Minute, c, "empty directory") // the others meet the joiner only when gossip draws it
		}
		time.Sleep(2 * time.Minute)
		for _, n := range left {
			if n.Ready() != nil || n.Ring().Layout().Hash() != want {
				t.Errorf("%s: %v", n.cfg.Name, n.Ready())
			}
			for _, c := range lost {
				if err := n.Verify(c.cfg.Self, c.Hello()); err == nil {
					t.Errorf("%s takes %s in", n.cfg.Name, c.cfg.Name)
				}
			}
		}
	})
}

// Both sides of a split are forced. Each goes on for itself, neither takes the other for a part of it, and both say so.
func TestTwoForcedSidesStayApart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.members(4)
		one, two := nodes[:2], nodes[2:]
		w.apart(one, two)
		w.awaitDown(one, two...)
		w.awaitDown(two, one...)
		apply(t, one[0], forced("c,d"))
		apply(t, two[1], forced("b,a"))
		w.awaitEpoch(2*time.Minute, 2, one...)
		w.awaitEpoch(2*time.Minute, 2, two...)
		if one[0].Apart() != "" {
			t.Error("told of what nobody can know yet")
		}
		w.together()
		for i, n := range nodes {
			poll.Eventually(w.t, 2*time.Minute, n.cfg.Name+" says that there are two", func() bool {
				return strings.Contains(n.Apart(), "two sides were forced apart")
			})
			other := nodes[(i+2)%4]
			if n.Ready() != nil || n.Alive(other.cfg.Self) || n.Ring().Layout().Hash() == other.Ring().Layout().Hash() {
				t.Errorf("%s: %v", n.cfg.Name, n.Ready())
			}
			if err := n.Verify(other.cfg.Self, other.Hello()); !errors.Is(err, ErrApart) {
				t.Errorf("%s to %s: %v", n.cfg.Name, other.cfg.Name, err)
			}
		}
		w.lose(nil, two...)
		time.Sleep(3 * apartFor)
		if text := one[0].Apart(); text != "" {
			t.Errorf("the other side is gone: %s", text)
		}
	})
}

// Two operators at once, or one after the other: one forced removal is made.
// A change that cannot find a majority goes on looking for it. A forced removal of the lost members does not wait for the change to end.
func TestAForcedRemovalDoesNotWaitForAChangeWithoutAMajority(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.members(5)
		w.lose(nodes[:2], nodes[2:]...)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		ended := make(chan error, 1)
		go func() {
			_, err := nodes[0].Apply(ctx, epochs.Request{Action: epochs.ActionRemove, Node: "c"})
			ended <- err
		}()
		time.Sleep(5 * time.Second)
		hurried, stop := context.WithTimeout(t.Context(), 30*time.Second)
		defer stop()
		if _, err := nodes[0].Apply(hurried, forced("c,d,e")); err != nil {
			t.Errorf("by force: %v", err)
		}
		if err := <-ended; err == nil {
			t.Error("a change was made without a majority")
		}
	})
}

func TestForcedRemovalsAtOnceAreOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.members(5)
		left := nodes[:2]
		w.lose(left, nodes[2:]...)
		var wg sync.WaitGroup
		errs := make([]error, 2)
		for i, n := range left {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
				defer cancel()
				_, errs[i] = n.Apply(ctx, forced("c,d,e"))
			})
		}
		wg.Wait()
		if errs[0] == nil && errs[1] == nil {
			t.Error("both were made")
		}
		time.Sleep(time.Minute)
		if errs[0] != nil && errs[1] != nil { // neither: each was promised to itself first
			for _, err := range errs {
				if !errors.Is(err, epochs.ErrRequest) {
					t.Error(err)
				}
			}
			apply(t, nodes[1], forced("c,d,e"))
		}
		w.awaitEpoch(2*time.Minute, 2, left...)
	})
}

func TestForcedRemovalsThatAreRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.members(5)
		left := nodes[:2]
		refusals := func(at *Cluster, texts map[string]string) {
			t.Helper()
			for names, text := range texts {
				if _, err := at.Apply(t.Context(), forced(names)); !errors.Is(err, epochs.ErrRequest) || !strings.Contains(err.Error(), text) {
					t.Errorf("%s: %v", names, err)
				}
			}
		}
		refusals(nodes[0], map[string]string{"c,d,e": "answers"})
		w.lose(left, nodes[2:]...)
		refusals(nodes[0], map[string]string{
			"c,d": "e does not answer either", "c,d,x": "no member is called \"x\"", "c,c,d": "twice", "b,c,d,e": "b answers", "": "no member",
		})
		breaks := func(n *Cluster, name string) {
			state := n.cfg.State.(framed).State.(*memState)
			state.mu.Lock()
			defer state.mu.Unlock()
			state.broken = name
		}
		breaks(nodes[1], keyPromise)
		refusals(nodes[0], map[string]string{"c,d,e": "b: storing a promise"}) // it cannot promise
		breaks(nodes[1], "")
		breaks(nodes[0], keyHeard)
		if _, err := nodes[0].Apply(t.Context(), forced("c,d,e")); err == nil {
			t.Error("decided without being stored")
		}
		breaks(nodes[0], "")
		w.awaitEpoch(time.Minute, 2, left...) // it was to be made, and is
	})
}

// A promise alone keeps nobody from going on with the members that had seemed lost. The proposer does so, too, when it is back, whether it has
// stored its removal or not.
func TestAForcedRemovalThatNobodyElseStoredComesToNothing(t *testing.T) {
	for name, stored := range map[string]bool{"stored": true, "not stored": false} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				cfgs, nodes := w.members(5)
				back := nodes[1:4]
				w.apart(nodes[:2], nodes[2:])
				w.awaitDown(nodes[:2], nodes[2:]...)
				w.lostProposer(nodes[0], stored, "c", "d", "e")
				w.awaitDown(back, nodes[0])
				w.lose(nodes[2:4], nodes[4])
				w.together()
				w.awaitWhole(time.Minute, back...)
				apply(t, back[1], epochs.Request{Action: epochs.ActionUpdate, Node: "c", Weight: 2}) // which needs the vote of b
				a, e := w.start(cfgs[0], addrOf(1)), w.start(cfgs[4], addrOf(5))
				w.awaitEpoch(3*time.Minute, 2, append(slices.Clone(back), a, e)...)
			})
		})
	}
}

// lostProposer has a node gather the promises for a forced removal, and perhaps store it, and tell nobody of that, since it is lost just then.
func (w *world) lostProposer(n *Cluster, stored bool, lost ...string) {
	w.t.Helper()
	s := w.promisedTo(n, lost...)
	if stored {
		if err := n.storeDecided(s); err != nil {
			w.t.Fatal(err)
		}
	}
	w.kill(n)
}

// promisedTo has a node gather the promises for a forced removal, and returns what that would store next.
func (w *world) promisedTo(n *Cluster, lost ...string) epochs.State {
	w.t.Helper()
	s := w.planned(n, lost...)
	if err := n.gatherPromises(w.t.Context(), *s.Newest()); err != nil {
		w.t.Fatal(err)
	}
	return s
}

// planned is what a node would store next if it had the promises for a forced removal.
func (w *world) planned(n *Cluster, lost ...string) epochs.State {
	w.t.Helper()
	s := n.decidedState()
	next, err := n.planner().Force(lost, s.Layouts)
	if err != nil {
		w.t.Fatal(err)
	}
	s.Layouts = append(s.Layouts, next)
	return s
}

// The proposer decides and dies before anybody hears of it, and is given up with the others. When it comes back it is of a
// lineage of its own, in which it counts in who has given it up: it stops, and the other goes on as if alone.
func TestAProposerThatWasGivenUpStops(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		a, b := nodes[0], nodes[1]
		w.lose(nodes[:2], nodes[2:]...)
		w.lostProposer(a, true, "c", "d", "e")
		w.awaitDown(nodes[1:2], a)
		apply(t, b, forced("a,c,d,e"))
		w.awaitEpoch(2*time.Minute, 2, b)
		a = w.start(cfgs[0], addrOf(1))
		w.awaitText(2*time.Minute, a, "left behind: b went on without this node")
		time.Sleep(time.Minute)
		if b.Ready() != nil || b.Apart() != "" || b.Alive(a.cfg.Self) {
			t.Errorf("b: %v, apart %q", b.Ready(), b.Apart())
		}
	})
}

func (w *world) awaitEpochAtLeast(d time.Duration, epoch uint64, nodes ...*Cluster) {
	w.t.Helper()
	poll.Eventually(w.t, d, "an epoch", func() bool {
		return !slices.ContainsFunc(nodes, func(c *Cluster) bool { return c.Epochs().Newest().Epoch() < epoch })
	})
}

// A change that was under way when the majority was lost is a part of what goes on.
func TestAChangeUnderWayIsForcedToo(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.members(5)
		left := nodes[:2]
		w.lose(nodes[:4], nodes[4])
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 3}) // it waits for e
		poll.Eventually(w.t, time.Minute, "all know it", func() bool {
			return !slices.ContainsFunc(nodes[:4], func(c *Cluster) bool { return c.Epochs().Newest().Epoch() != 2 })
		})
		w.lose(left, nodes[2:4]...)
		l := apply(t, nodes[1], forced("c,d,e"))
		if m, _ := l.Member(nodeID("a")); l.Epoch != 3 || m.Weight != 3 {
			t.Fatalf("%+v", l)
		}
		w.awaitEpoch(2*time.Minute, 3, left...)
	})
}

func TestForceFormats(t *testing.T) {
	l := ring.Layout{Epoch: 3, Cluster: "c", ClusterID: [16]byte{1}, Partitions: 8, N: 1, Members: []ring.Member{{ID: nodeID("a"), Name: "a", Weight: 1}}, Lineages: [][16]byte{{7}}}
	m := forceMessage{forceHold, l}
	got, err := decodeForce(m.encode())
	if err != nil || got.kind != forceHold || got.layout.Hash() != l.Hash() {
		t.Errorf("%+v, %v", got, err)
	}
	p := &promise{nodeID("a"), l}
	back, err := decodePromise(p.encode())
	if err != nil || back.proposer != p.proposer || back.layout.Hash() != l.Hash() {
		t.Errorf("%+v, %v", back, err)
	}
	for i := range m.encode() {
		if _, err := decodeForce(m.encode()[:i]); err == nil {
			t.Errorf("%d bytes of a message are taken", i)
		}
	}
	for i := 1; i < len(p.encode()); i++ {
		if _, err := decodePromise(p.encode()[:i]); err == nil {
			t.Errorf("%d bytes of a promise are taken", i)
		}
	}
}

// An operator hears who does not answer, and may have to be named, too.
func TestAForcedRemovalNamesWhoDoesNotTellItsEpochs(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.members(7)
		w.lose(nodes[:3], nodes[3:]...)
		for range 5 {
			w.mu.Lock()
			w.loseCall[nodes[1]] = EndpointLive
			w.mu.Unlock()
			if _, err := nodes[0].Apply(t.Context(), forced("d,e,f,g")); err == nil || !strings.Contains(err.Error(), "their epochs: b: ") {
				t.Fatal(err)
			}
		}
	})
}

// f has joined while a and b were down, by an epoch of which they have not heard, and knows only members that are lost. It is counted in once it
// has met a.
func TestAForcedRemovalCountsInWhoHasJoinedMeanwhile(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		w.lose(nodes[2:], nodes[:2]...)
		time.Sleep(time.Minute) // the others tell no more of them
		cfg := w.config("f", "c@10.0.0.3:7000")
		f := w.start(cfg, addrOf(6))
		poll.Eventually(w.t, time.Minute, "f is a member", func() bool { return f.Epochs() != nil })
		w.lose([]*Cluster{f}, nodes[2:]...)
		a, b := w.start(cfgs[0], addrOf(1)), w.start(cfgs[1], addrOf(2))
		w.awaitWhole(time.Minute, a, b)
		w.kill(f)
		cfg.Seeds = seedsOf("a@10.0.0.1:7000")
		f = w.start(cfg, addrOf(6))
		w.awaitWhole(time.Minute, a, b, f)
		apply(t, a, forced("c,d,e"))
		w.awaitEpoch(time.Minute, 3, a, b, f)
	})
}

// An earlier program would be bound by its promise until the proposer says that it is over. So it is not asked.
func TestAForcedRemovalNeedsTheSameProgramOnAll(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		nodes[1] = w.restart(&cfgs[1], nodes[1], addrOf(2), true)
		w.awaitAble(false, []ring.NodeID{nodeID("b")}, nodes[0])
		w.lose(nodes[:2], nodes[2:]...)
		if _, err := nodes[0].Apply(t.Context(), forced("c,d,e")); err == nil || !strings.Contains(err.Error(), "b would not wait") {
			t.Errorf("with an earlier program: %v", err)
		}
		if nodes[1].promised() != nil {
			t.Error("b has promised something")
		}
	})
}

// The proposer, a, and c run an earlier program, which uses a forced removal as soon as it hears of it. b goes along.
func TestAForcedRemovalOfAnEarlierProgram(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(7)
		left := nodes[:3]
		for _, i := range []int{0, 2} {
			left[i] = w.restart(&cfgs[i], left[i], addrOf(i+1), true)
		}
		w.lose(left, nodes[3:]...)
		a := left[0]
		s := a.decidedState()
		next, err := a.planner().Force([]string{"d", "e", "f", "g"}, s.Layouts)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range left {
			if _, err := a.callForce(t.Context(), n.cfg.Self, &forceMessage{forceAsk, next}); err == nil || !strings.Contains(err.Error(), "no such removal") {
				t.Errorf("%s wants a removal that is not made: %v", n.cfg.Name, err)
			}
			if _, err := a.callForce(t.Context(), n.cfg.Self, &forceMessage{forcePromise, next}); err != nil {
				t.Fatal(err)
			}
			if n.cfg.Hide != 0 {
				n.mu.Lock()
				n.made = next.Hash()
				n.mu.Unlock()
			}
		}
		s.Layouts = append(s.Layouts, next)
		if err := a.storeDecided(s); err != nil {
			t.Fatal(err)
		}
		a.offer(s)
		a.tell(s, next)
		w.awaitEpoch(time.Minute, 2, left...)
	})
}

// A cluster of three is copied while all nodes are stopped. Later a and b are lost, c goes on by force, and d joins. Then the operator restores the
// whole cluster from the copies, but forgets one host, which comes up with the directory that it has. As the manual says for that, it is stopped
// for good, and the others are started again without the file that says "left behind". They must serve.
func TestARestoredClusterServesAgainAfterAForgottenHost(t *testing.T) {
	for name, forgotten := range map[string]int{"a host that has joined since": 3, "a member of the copies": 2} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				cfgs, nodes := w.journaled(3)
				stop := func(nodes ...*Cluster) {
					for _, n := range nodes {
						w.stop(n)
						w.markDead(n)
					}
					time.Sleep(time.Minute)
				}
				stop(nodes...)
				var backups []*memState
				for i := range cfgs {
					backups = append(backups, cfgs[i].State.(*memState).copy())
				}
				for i := range nodes {
					nodes[i] = w.startJournaled(cfgs[i], addrOf(i+1))
				}
				w.awaitReady(time.Minute, nodes...)
				w.awaitWhole(time.Minute, nodes...)
				w.awaitVoters(nodes...)
				w.lose(nodes[2:], nodes[:2]...)
				apply(t, nodes[2], forced("a,b"))
				w.awaitEpoch(2*time.Minute, 2, nodes[2])
				cfgs = append(cfgs, w.config("d", "c@"+addrOf(3)))
				d := w.startJournaled(cfgs[3], addrOf(4))
				w.awaitEpoch(2*time.Minute, 3, nodes[2], d)
				stop(nodes[2], d)

				later := cfgs[forgotten]
				later.Fresh = false
				var restored []*Cluster
				start := func() {
					restored = nil
					for i := range backups {
						if i != forgotten {
							cfgs[i].State = backups[i]
							restored = append(restored, w.startJournaled(cfgs[i], addrOf(i+1)))
						}
					}
				}
				start()
				w.awaitReady(time.Minute, restored...)
				old := w.startJournaled(later, addrOf(forgotten+1))
				time.Sleep(10 * time.Minute)
				stop(append(restored, old)...)
				for _, b := range backups {
					if err := b.Save(keyBehind, nil); err != nil {
						t.Fatal(err)
					}
				}
				start()
				time.Sleep(time.Minute)
				for _, n := range restored {
					if err := n.Ready(); err != nil {
						t.Errorf("%s: %v", n.cfg.Name, err)
					}
				}
			})
		})
	}
}

// f was let in, and is away with c, d and e before it has adopted a layout. a stores a forced removal of the four, and b is killed before it does. Then
// f is back, and after it c, d, e and b. The removal has to come to nothing, so f must not use it.
func TestAJoinerThatIsGivenUpUsesNoForcedRemoval(t *testing.T) {
	for _, how := range []string{"restarted", "cut off", "frozen"} {
		for try := range 2 {
			t.Run(fmt.Sprint(how, " ", try), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) { joinerIsGivenUp(t, w, how, time.Duration(try)*7300*time.Millisecond) })
			})
		}
	}
}

func joinerIsGivenUp(t *testing.T, w *world, how string, away time.Duration) {
	cfgs, nodes := w.members(5)
	a, b := nodes[0], nodes[1]
	var back atomic.Bool
	cfg := w.config("f", "a@"+addrOf(1))
	cfg.Prepare = func(context.Context, *ring.Epochs) error {
		if !back.Load() {
			return errors.New("no member tells its reap rounds")
		}
		return nil
	}
	f := w.start(cfg, addrOf(6))
	w.awaitEpochAtLeast(time.Minute, 2, nodes...)
	if how == "restarted" {
		w.kill(f)
	} else {
		w.apart(nodes, []*Cluster{f})
	}
	w.lose(nodes[:2], nodes[2:]...)
	w.awaitDown(nodes[:2], f)

	s := w.promisedTo(a, "c", "d", "e", "f")
	w.kill(b)
	if err := a.storeDecided(s); err != nil {
		t.Fatal(err)
	}
	a.offer(s)
	time.Sleep(away)

	switch how {
	case "restarted":
		cfg.Fresh = false
		back.Store(true)
		f = w.start(cfg, addrOf(6))
	case "cut off":
		w.together()
		time.Sleep(20 * time.Second)
	case "frozen": // it wakes up, takes a for alive, and asks it as pollProgress does
		w.together()
		if err := f.fetch(t.Context(), a.cfg.Self); err != nil {
			t.Fatal(err)
		}
	}
	back.Store(true)
	time.Sleep(5 * time.Second)
	if e := f.Epochs(); e != nil && len(e.Newest().Layout().Lineages) > 0 {
		t.Errorf("f uses the forced removal, which b has not stored")
	}
	for _, i := range []int{2, 3, 4, 1} {
		nodes[i] = w.start(cfgs[i], addrOf(i+1))
	}
	time.Sleep(2 * time.Minute)
	for _, n := range append(nodes, f) {
		if err := n.Ready(); err != nil || n.Heard() != 2 || n.Epochs().Changing() {
			t.Errorf("%s: heard %d, live %v: %v", n.cfg.Name, n.Heard(), n.Progress().Live, err)
		}
	}
}
