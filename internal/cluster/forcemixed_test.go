package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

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
		if err := a.note(s); err != nil {
			t.Fatal(err)
		}
		a.offer(s)
		a.tell(s, next)
		w.awaitEpoch(time.Minute, 2, left...)
	})
}
