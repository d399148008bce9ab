package epochs

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/ring"
)

func always() bool { return true }

// Members finish their work and hear each other's reports in random order, some of them late. No member may take a step before
// all have taken the one before, and the change must end.
func TestNoOrderOfReportsSkipsAStep(t *testing.T) {
	start := leaving(t)
	ids := start.WaitedFor()
	for seed := range tier.AllSeeds(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		states, sent := map[ring.NodeID]State{}, []State{start}
		for _, n := range ids {
			states[n] = start.Clone()
		}
		all := func(step Step) bool {
			return !slices.ContainsFunc(ids, func(n ring.NodeID) bool { return step(states[n].Table[n]) < 2 })
		}
		ended := map[ring.NodeID]bool{}
		for i := 0; len(ended) < len(ids); i++ {
			if i == 10_000 {
				t.Fatalf("seed %d: the change does not end: %+v", seed, states)
			}
			n, heard := ids[r.IntN(len(ids))], sent[len(sent)-1-r.IntN(min(len(sent), 20))]
			s := states[n]
			s.Table.Merge(heard.Table)
			sometimes := func() bool { return r.IntN(3) == 0 }
			p := s.Own(Local{Self: n, Drained: sometimes, Settled: s.Settled == 2, Complete: sometimes})
			s.Table.Raise(n, p)
			s.Settled = max(s.Settled, s.Reached(Ack))
			if p.Sync == 2 && !all(Ack) || s.Reading() == 2 && !all(Sync) {
				t.Fatalf("seed %d: %s is too early: %+v", seed, n, states)
			}
			if s.EndedBefore(n, heard.Layouts[0].Epoch) == 2 {
				if !all(SyncAck) || len(ended) == 0 && n == id("d") {
					t.Fatalf("seed %d: %s ends the old epoch too early: %+v", seed, n, states)
				}
				s.End(2)
				ended[n] = true
			}
			states[n], sent = s, append(sent, s.Clone())
		}
	}
}

func TestSyncForALaterEpochDoesNotCount(t *testing.T) {
	s := leaving(t)
	local := Local{Self: id("a"), Drained: always, Settled: true, Complete: always}
	for sync, want := range map[uint64]uint64{1: 1, 2: 2, 3: 1} {
		s.Table[id("b")], s.Table[id("c")], s.Table[id("d")] = Progress{2, 2, 1}, Progress{2, 2, 1}, Progress{3, sync, 1}
		if got := s.Own(local).SyncAck; got != want {
			t.Errorf("d reports Sync %d: SyncAck is %d, want %d", sync, got, want)
		}
	}
}

func TestAMemberThatLostDataReportsNoSyncAck(t *testing.T) {
	s := leaving(t)
	for _, n := range s.WaitedFor() {
		s.Table[n] = Progress{2, 2, 1}
	}
	if p := s.Own(Local{Self: id("a"), Drained: always, Settled: true, Complete: func() bool { return false }}); p.SyncAck != 1 {
		t.Errorf("%+v", p)
	}
}

func TestARemovedMemberIsNotWaitedFor(t *testing.T) {
	s := after(t, leaving(t), planner("a", "c"), Request{Action: ActionRemove, Node: "c"})
	for _, name := range []string{"a", "b", "d"} {
		s.Table[id(name)] = Progress{3, 2, 2}
	}
	if behind := s.Behind(Ack); len(behind) != 0 || s.Reached(Ack) != 3 {
		t.Errorf("waits for %v", behind)
	}
	for settled, want := range map[uint64]uint64{2: 0, 3: 2} {
		if s.Settled = settled; s.EndedBefore(id("a"), 0) != want {
			t.Errorf("with epoch %d settled, epochs before %d end", settled, s.EndedBefore(id("a"), 0))
		}
	}
}
