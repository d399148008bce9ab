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

// leaverAndLost are six members, of whom f leaves while b is not through, which ends with done. c, d and e seem lost to the others. told is
// called when a has decided a forced removal and before it tells anybody. Unless b is ready, it prepares for none that a is a member of.
func (w *world) leaverAndLost(ready bool, told func(nodes []*Cluster)) (cfgs []Config, nodes []*Cluster, done func()) {
	w.t.Helper()
	cfgs, nodes = w.members(6)
	w.kill(nodes[0])
	w.kill(nodes[1])
	cfgs[0].State = &hookedState{memState: cfgs[0].State.(*memState), name: keyHeard}
	cfgs[1].Prepare = func(_ context.Context, e *ring.Epochs) error {
		if l := e.Newest().Layout(); !ready && len(l.Lineages) > 0 && !l.IsRemoved(cfgs[0].Self) {
			return errors.New("a does not answer")
		}
		return nil
	}
	nodes[0], nodes[1] = w.start(cfgs[0], addrOf(1)), w.start(cfgs[1], addrOf(2))
	w.awaitReady(time.Minute, nodes...)
	w.awaitWhole(time.Minute, nodes...)
	w.awaitVoters(nodes...)
	_, done = nodes[1].Begin()
	apply(w.t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "f"})
	poll.Eventually(w.t, time.Minute, "f leaves", func() bool { return nodes[5].Epochs().Changing() && nodes[1].Epochs().Changing() })
	left, lost := []*Cluster{nodes[0], nodes[1], nodes[5]}, nodes[2:5]
	w.apart(left, lost)
	w.awaitDown(left, lost...)
	w.awaitDown(lost, left...)
	cfgs[0].State.(*hookedState).hook = func() { told(nodes) }
	return cfgs, nodes, done
}

// A member that leaves is cut off before it stores a forced removal. The lost side is back, and the member goes along with that. Nobody waits for
// it: the removal comes to nothing.
func TestAForcedRemovalNeedsWhoLeaves(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes, done := w.leaverAndLost(true, func(nodes []*Cluster) { w.apart(nodes[:2], nodes[5:]) })
		a, b, lost := nodes[0], nodes[1], nodes[2:5]
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := a.Apply(ctx, forced("c,d,e")); err == nil {
			t.Error("made without f")
		}
		w.awaitDown(nodes[5:], a, b) // or f would tell the lost side that they are alive
		w.together()
		w.apart(nodes[:2], nodes[2:])
		w.awaitWhole(time.Minute, nodes[2:]...)
		apply(t, lost[0], epochs.Request{Action: epochs.ActionRemove, Node: "a"})
		poll.Eventually(w.t, time.Minute, "f goes along", func() bool { return nodes[5].Epochs().Newest().Epoch() == 3 })
		done()
		w.together()
		w.awaitText(time.Minute, a, "removed from the cluster")
		w.awaitEpoch(5*time.Minute, 3, append(lost, b)...)
	})
}

// Of those that are left, only a member that leaves goes by a forced removal whose proposer is lost. It is down when the lost side is back,
// and comes back later. Were b to have gone along with the lost side meanwhile, all would stop.
func TestWhoLeavesMayHoldAForcedRemoval(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes, done := w.leaverAndLost(false, func([]*Cluster) {})
		a, b, lost, f := nodes[0], nodes[1], nodes[2:5], nodes[5]
		apply(t, a, forced("c,d,e"))
		poll.Eventually(w.t, time.Minute, "b and f know of it", func() bool { return b.Heard() == 3 && f.Epochs().Newest().Epoch() == 3 })
		done()
		w.kill(a)
		w.kill(f)
		w.together()
		w.awaitDown(nodes[1:5], a, f)
		w.awaitWhole(time.Minute, lost...)
		apply(t, lost[0], epochs.Request{Action: epochs.ActionRemove, Node: "a"})
		time.Sleep(time.Minute) // b hears of it
		f = w.start(cfgs[5], addrOf(6))
		w.awaitText(time.Minute, lost[0], "left behind")
		for _, c := range lost {
			w.kill(c)
		}
		w.awaitDown([]*Cluster{b, f}, lost...)
		w.awaitWhole(time.Minute, b, f)
		apply(t, b, forced("a"))
		w.awaitEpoch(5*time.Minute, 4, b, f)
		w.awaitReady(time.Minute, b, f)
	})
}

// f has stored a forced removal, which takes back its leave, when it hears that it has left. It may not be stopped: the others would wait for it.
func TestAForcedRemovalTakesBackALeaveThatHasEnded(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes, done := w.leaverAndLost(true, func([]*Cluster) {})
		defer done()
		f := nodes[5]
		s := w.promisedTo(nodes[0], "c", "d", "e")
		w.apart(nodes[:2], nodes[5:]) // or f might adopt the removal before the test looks
		if err := f.storeDecided(s); err != nil {
			t.Fatal(err)
		}
		f.hear(epochs.State{Layouts: s.Layouts[1:2]})
		poll.Eventually(w.t, time.Minute, "f has heard that", func() bool { return f.Epochs() == nil })
		if f.Gone() {
			t.Error("f may be stopped")
		}
	})
}

// Only a member that leaves is left. It goes on alone if the others cannot have ended its leave.
func TestWhoLeavesGoesOnWhenNobodyElseIsLeft(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		_, done := nodes[1].Begin()
		defer done()
		apply(t, nodes[1], epochs.Request{Action: epochs.ActionLeave, Node: "a"})
		poll.Eventually(w.t, time.Minute, "a leaves", func() bool { return nodes[0].Epochs().Changing() })
		w.lose(nodes[:1], nodes[1:]...)
		apply(t, nodes[0], forced("b,c"))
		w.awaitEpoch(time.Minute, 3, nodes[0])
		w.awaitReady(time.Minute, nodes[0])
	})
}

// The others are lost when a has handed over everything. They may have gone on without it before, and let nodes join.
func TestWhoMayHaveLeftDoesNotGoOnByForce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		a := nodes[0]
		apply(t, nodes[1], epochs.Request{Action: epochs.ActionLeave, Node: "a"})
		for a.Ring().Epoch() == 1 {
			time.Sleep(time.Millisecond)
		}
		w.lose(nodes[:1], nodes[1:]...)
		if _, err := a.Apply(t.Context(), forced("b,c")); !errors.Is(err, epochs.ErrRequest) || !strings.Contains(err.Error(), "may have left") {
			t.Error(err)
		}
	})
}
