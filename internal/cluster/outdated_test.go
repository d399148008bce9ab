package cluster

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/paxos"
	"github.com/dunlindb/dunlin/ring"
)

// c is down, and a proposes to remove it, or to take in d. Of three voters a alone accepts that, and the operator is told that no majority has
// answered. Then c is back, and d is gone. The next change must not remove c, which runs: what c and a lost member alone have acknowledged would
// be gone. Nor must it take in d, for which all would wait. c was just started, and is not sure of its directory yet.
func TestAChangeThatNoMajorityAcceptedIsNotTakenUpWhenItIsOutdated(t *testing.T) {
	d := ring.Member{ID: nodeID("d"), Name: "d", Weight: 1}
	for name, change := range map[string]ring.Change{"remove": {Remove: []ring.NodeID{nodeID("c")}}, "join": {Join: []ring.Member{d}}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				cfgs, nodes := w.abc()
				w.awaitVoters(nodes...)
				a := nodes[0]
				w.kill(nodes[2])
				next, err := a.live().Newest().Next(change)
				if err != nil {
					t.Fatal(err)
				}
				b := paxos.Ballot{Counter: 1, Proposer: [16]byte{1}}
				for _, r := range []paxos.Request{{Kind: paxos.KindPrepare, Epoch: 2, Ballot: b}, {Kind: paxos.KindAccept, Epoch: 2, Ballot: b, Value: next.Encode()}} {
					if _, err := a.callVote(t.Context(), a.cfg.Self, r); err != nil {
						t.Fatal(err)
					}
				}
				var sure atomic.Bool
				cfgs[2].MayVote = func() error {
					if !sure.Load() {
						return errors.New("it asks the others whether its directory is the latest one")
					}
					return nil
				}
				nodes[2] = w.start(cfgs[2], addrOf(3))
				w.awaitWhole(time.Minute, nodes...)
				w.awaitVoters(nodes...)
				time.AfterFunc(voteTimeout/4, func() { sure.Store(true) })
				if err := weigh(t, a, 5); err != nil {
					t.Error(err)
				}
				w.awaitEpoch(time.Minute, 2, nodes...)
			})
		})
	}
}

// b and c are down, and a is asked to remove c, for which it needs b. Then c is back, and later b. Nobody must remove c any more, which runs.
func TestARemovalThatWaitsForAMajorityEndsWhenTheMemberIsBack(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.abc()
		w.awaitVoters(nodes...)
		a := nodes[0]
		w.lose(nodes[:1], nodes[1:]...)
		removed := make(chan error, 1)
		go func() {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			_, err := a.Apply(ctx, epochs.Request{Action: epochs.ActionRemove, Node: "c"})
			removed <- err
		}()
		time.Sleep(10 * time.Second)
		nodes[2] = w.start(cfgs[2], addrOf(3))
		time.Sleep(30 * time.Second)
		nodes[1] = w.start(cfgs[1], addrOf(2))
		if err := <-removed; !errors.Is(err, ErrNoMajority) || !strings.Contains(err.Error(), "c answers") {
			t.Error(err)
		}
		w.awaitWhole(time.Minute, nodes...)
		if err := weigh(t, a, 5); err != nil {
			t.Error(err)
		}
		w.awaitEpoch(time.Minute, 2, nodes...)
	})
}

// a and b decide that d joins, of which a does not hear. Then d is gone, and the directory of b is put back from a copy that was made before its
// vote. Only a remembers that something was accepted, and must not give it up: d may use that epoch already.
func TestOfTwoMembersOneRemembersADecisionForBoth(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(2)
		w.awaitVoters(nodes...)
		a, b := nodes[0], nodes[1]
		copied := cfgs[1].State.(*memState).copy()
		next, err := a.live().Newest().Next(ring.Change{Join: []ring.Member{{ID: nodeID("d"), Name: "d", Weight: 1}}})
		if err != nil {
			t.Fatal(err)
		}
		p, err := paxos.New(next.Epoch, [16]byte{1}, [][16]byte{a.cfg.Self, b.cfg.Self}, next.Encode(), 0)
		if err != nil {
			t.Fatal(err)
		}
		if res := b.round(t.Context(), p, map[ring.NodeID]error{}); res.Outcome != paxos.Decided {
			t.Fatal(res.Outcome)
		}
		w.kill(b)
		cfgs[1].State, cfgs[1].Fresh = copied, false
		b = w.start(cfgs[1], addrOf(2))
		w.awaitWhole(time.Minute, a, b)
		w.awaitVoters(a, b)
		err = weigh(t, a, 5)
		if now := a.live().Newest(); now.Hash() != next.Hash() {
			t.Errorf("epoch 2 was decided twice: %v, %v", now.Members, err)
		}
	})
}
