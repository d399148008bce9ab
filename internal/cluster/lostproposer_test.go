package cluster

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/ring"
)

// promisedAndLost are members of whom those from c on seemed lost. The disk of a failed when it made a forced removal, which b
// had promised to go by, and a is lost for good. The others come back.
func (w *world) promisedAndLost(n int) (cfgs []Config, nodes []*Cluster) {
	w.t.Helper()
	cfgs, nodes = w.members(n)
	w.kill(nodes[0])
	if n == 3 { // a does not vote without having met c, so that c may be given up
		w.apart(nodes[:2], nodes[2:])
	}
	disk := &doubtfulState{memState: cfgs[0].State.(*memState)}
	cfgs[0].State = disk
	nodes[0] = w.start(cfgs[0], addrOf(1))
	w.apart(nodes[:2], nodes[2:]) // the new a, too
	w.awaitReady(time.Minute, nodes[0])
	w.awaitDown(nodes[:2], nodes[2:]...)
	w.awaitWhole(time.Minute, nodes[:2]...)
	disk.name, disk.times = keyHeard, 1<<30
	names := "c"
	if n == 5 {
		names = "c,d,e"
	}
	if _, err := nodes[0].Apply(w.t.Context(), forced(names)); err == nil {
		w.t.Fatal("a removal that is not stored counts as made")
	}
	if nodes[1].promised() == nil {
		w.t.Fatal("b has promised nothing")
	}
	w.kill(nodes[0])
	w.together()
	w.awaitDown(nodes[1:], nodes[0])
	w.awaitWhole(time.Minute, nodes[1:]...)
	return cfgs, nodes[1:]
}

func TestAPromiseEndsWhenAMajorityRemovesTheProposer(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, left := w.promisedAndLost(5)
		apply(t, left[1], epochs.Request{Action: epochs.ActionRemove, Node: "a"})
		w.awaitEpoch(time.Minute, 2, left...)
		w.kill(left[3])
		w.awaitDown(left[:3], left[3])
		apply(t, left[0], epochs.Request{Action: epochs.ActionRemove, Node: "e"}) // b votes again
		w.awaitEpoch(time.Minute, 3, left[:3]...)
	})
}

// The removed proposer is started again, and its disk has the forced removal all the same. It stops, and nobody else does.
func TestARemovedProposerThatComesBackStopsAlone(t *testing.T) {
	for _, n := range []int{3, 5} {
		t.Run(fmt.Sprintf("of %d members", n), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				cfgs, left := w.promisedAndLost(n)
				apply(t, left[1], epochs.Request{Action: epochs.ActionRemove, Node: "a"})
				w.awaitEpoch(time.Minute, 2, left...)
				cfgs[0].State = cfgs[0].State.(*doubtfulState).memState
				a := w.start(cfgs[0], addrOf(1))
				w.awaitText(time.Minute, a, "removed from the cluster", "empty directory")
				time.Sleep(time.Minute)
				for _, c := range left {
					if err := c.Ready(); err != nil {
						t.Errorf("%s: %v", c.cfg.Name, err)
					}
				}
			})
		})
	}
}

// A proposer made its removal, and is lost for good before b, which has stored it, could prepare for it. The others are back although they were
// given up, and remove the proposer. They wait for b until that is removed, too.
func TestWhoHasStoredAForcedRemovalCanBeRemoved(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		w.kill(nodes[1])
		cfgs[1].Prepare = func(_ context.Context, e *ring.Epochs) error {
			if len(e.Newest().Layout().Lineages) > 0 {
				return errors.New("a does not answer")
			}
			return nil
		}
		nodes[1] = w.start(cfgs[1], addrOf(2))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		w.awaitVoters(nodes...)
		a, left := nodes[0], nodes[1:]
		w.apart(nodes[:2], nodes[2:])
		w.awaitDown(nodes[:2], nodes[2:]...)
		w.awaitDown(nodes[2:], nodes[:2]...)
		apply(t, a, forced("c,d,e"))
		w.await(time.Minute, "b knows of it", func() bool { return left[0].Heard() == 2 })
		time.Sleep(10 * time.Second)
		w.kill(a)
		w.together()
		w.awaitDown(left, a)
		for _, n := range left[1:] {
			w.await(time.Minute, "all meet", func() bool { return n.Alive(cfgs[1].Self) })
		}
		apply(t, left[1], epochs.Request{Action: epochs.ActionRemove, Node: "a"})
		w.lose(left[1:], left[0])
		apply(t, left[1], epochs.Request{Action: epochs.ActionRemove, Node: "b"})
		w.awaitEpoch(5*time.Minute, 3, left[1:]...)
	})
}

// The proposer is lost when it has told b, and not c. These two need no word of it to go on.
func TestAForcedRemovalIsMadeWithoutItsProposer(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(7)
		w.kill(nodes[0])
		disk := &hookedState{memState: cfgs[0].State.(*memState), name: keyHeard}
		cfgs[0].State = disk
		nodes[0] = w.start(cfgs[0], addrOf(1))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		a, b, c := nodes[0], nodes[1], nodes[2]
		w.lose(nodes[:3], nodes[3:]...)
		disk.hook = func() { w.apart(nodes[:1], nodes[2:3]) }
		go func() { _, _ = a.Apply(t.Context(), forced("d,e,f,g")) }()
		w.await(time.Minute, "b knows of it", func() bool { return b.Heard() == 2 })
		w.lose(nodes[1:3], a)
		w.await(time.Minute, "they use it", func() bool { return b.Epochs().Newest().Epoch() == 2 && c.Epochs().Newest().Epoch() == 2 })
		apply(t, c, epochs.Request{Action: epochs.ActionRemove, Node: "a"})
		w.awaitEpoch(time.Minute, 3, b, c)
	})
}

// One of those that are left is lost before it has stored a forced removal. That is made when it is repeated without that one, too.
func TestAForcedRemovalIsRepeated(t *testing.T) {
	for by := range 2 {
		inWorld(t, func(t *testing.T, w *world) {
			cfgs, nodes := w.members(7)
			w.kill(nodes[0])
			disk := &hookedState{memState: cfgs[0].State.(*memState), name: keyHeard}
			cfgs[0].State = disk
			nodes[0] = w.start(cfgs[0], addrOf(1))
			w.awaitReady(time.Minute, nodes...)
			w.awaitWhole(time.Minute, nodes...)
			left := nodes[:2]
			w.lose(nodes[:3], nodes[3:]...)
			disk.hook = func() { w.markDead(nodes[2]) }
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			if _, err := left[0].Apply(ctx, forced("d,e,f,g")); err == nil {
				t.Error("made without c")
			}
			w.lose(left, nodes[2])
			w.awaitForced(left[by], "c,d,e,f,g") // it may not have heard yet which program the other one runs
			w.awaitEpoch(time.Minute, 3, left...)
		})
	}
}

// Three are left. a is lost before anybody else has stored its removal, and so is b, which gave up a, too. The others are back, and remove b. Then
// a is back: nobody may take what it has stored for something that the others go by.
func TestARemovalThatWasNeverMadeStopsNobody(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(7)
		c, lost, back := nodes[2], nodes[3:], nodes[2:]
		w.apart(nodes[:3], lost)
		w.awaitDown(nodes[:3], lost...)
		w.awaitDown(lost, nodes[:3]...)
		w.lostProposer(nodes[0], true, "d", "e", "f", "g")
		w.awaitDown(nodes[1:3], nodes[0])
		w.lostProposer(nodes[1], true, "a", "d", "e", "f", "g")
		w.awaitDown(nodes[2:3], nodes[1])
		w.together()
		w.awaitWhole(5*time.Minute, back...)
		apply(t, lost[0], epochs.Request{Action: epochs.ActionRemove, Node: "b"})
		w.await(time.Minute, "c follows", func() bool { return c.Epochs().Newest().Epoch() == 2 })
		a := w.start(cfgs[0], addrOf(1))
		w.awaitEpoch(5*time.Minute, 2, append(back, a)...)
		w.awaitReady(time.Minute, append(back, a)...)
	})
}

// The same with two that are left. The proposer is removed, and back before b has acknowledged that.
func TestAProposerThatIsBackAtOnceStopsNobody(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		b, lost, back := nodes[1], nodes[2:], nodes[1:]
		w.apart(nodes[:2], lost)
		w.awaitDown(nodes[:2], lost...)
		w.awaitDown(lost, nodes[:2]...)
		w.lostProposer(nodes[0], true, "c", "d", "e")
		w.awaitDown(back, nodes[0])
		w.together()
		w.awaitWhole(5*time.Minute, back...)
		_, done := b.Begin()
		apply(t, lost[0], epochs.Request{Action: epochs.ActionRemove, Node: "a"})
		w.await(time.Minute, "b follows", func() bool { return b.Epochs().Newest().Epoch() == 2 })
		a := w.start(cfgs[0], addrOf(1))
		w.awaitText(time.Minute, a, "removed from the cluster")
		done()
		w.awaitEpoch(time.Minute, 2, back...)
		w.awaitReady(time.Minute, back...)
	})
}

// Three are left, and the disk of the proposer fails before it has made the removal. It is lost, and the lost side is back.
func TestALostProposerHoldsUpNobodyWhenThreeWereLeft(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.members(7)
		left := nodes[1:]
		w.apart(nodes[:3], nodes[3:])
		w.awaitDown(nodes[:3], nodes[3:]...)
		w.lostProposer(nodes[0], false, "d", "e", "f", "g")
		w.together()
		w.awaitDown(left, nodes[0])
		w.awaitWhole(5*time.Minute, left...)
		apply(t, left[3], epochs.Request{Action: epochs.ActionRemove, Node: "a"})
		w.awaitEpoch(5*time.Minute, 2, left...)
	})
}
