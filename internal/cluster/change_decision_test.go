package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/cluster/paxos"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

func TestADecidedEpochIsKnownAfterACrash(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		cfg := w.config("d", abc)
		cfg.Prepare = func(context.Context, *ring.Epochs) error { return errors.New("never prepared") }
		d := w.start(cfg, addrOf(4))
		poll.Eventually(w.t, time.Minute, "heard", func() bool { return d.Heard() == 2 })
		if d.Epochs() != nil || nodes[0].Epochs().FullySettled() {
			t.Error("it goes by an epoch that it is not prepared for")
		}
		w.kill(d)
		cfg.Prepare = nil
		d = w.start(cfg, addrOf(4))
		if d.Heard() != 2 {
			t.Errorf("heard of epoch %d", d.Heard())
		}
		w.awaitEpoch(time.Minute, 2, append(nodes, d)...)
	})
}

func TestOfTwoChangesAtOnceOneWins(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.four()
		type result struct {
			l   ring.Layout
			err error
		}
		results := make(chan result)
		for i, weight := range []int{2, 3} {
			go func() {
				l, err := nodes[i].Apply(t.Context(), epochs.Request{Action: epochs.ActionUpdate, Node: "c", Weight: weight})
				results <- result{l, err}
			}()
		}
		first, second := <-results, <-results
		if first.err != nil {
			first, second = second, first
		}
		conflict, ok := errors.AsType[*ConflictError](second.err)
		if first.err != nil || !ok || conflict.Layout.Hash() != first.l.Hash() {
			t.Fatalf("%v and %v", first.err, second.err)
		}
		w.awaitEpoch(time.Minute, 3, nodes...)
	})
}

// Of the two sides of a split the majority can change the layout; the other learns it afterwards.
func TestOnlyAMajorityChangesTheLayout(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		w.apart(nodes[:1], nodes[1:])
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if _, err := nodes[0].Apply(ctx, epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 5}); !errors.Is(err, ErrNoMajority) {
			t.Fatal(err)
		}
		l := apply(t, nodes[1], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2})
		if nodes[0].Ring().Epoch() != 1 || nodes[1].Epochs().Settled() != 1 {
			t.Error("the split was no obstacle")
		}
		w.together()
		w.awaitEpoch(2*time.Minute, l.Epoch, nodes...)
	})
}

func TestAChangeIsCancelled(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		cfg := w.config("d", abc)
		cfg.Incomplete = func(e *ring.Epochs) error {
			if len(e.Filling(cfg.Self)) > 0 {
				return errors.New("never filled")
			}
			return nil
		}
		d := w.start(cfg, addrOf(4))
		poll.Eventually(w.t, time.Minute, "two epochs", func() bool { return d.Epochs() != nil })
		before := nodes[0].Ring()
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionCancel})
		w.awaitEpoch(2*time.Minute, 3, nodes...)
		if ring.Moved(before, nodes[0].Ring()) != 0 {
			t.Error("partitions moved")
		}
	})
}

// A node whose joining was taken back before it was prepared for its first epoch is waited for all the same.
func TestAJoinIsCancelledBeforeTheNodeIsPrepared(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		var may atomic.Bool
		cfg := w.config("d", abc)
		cfg.Prepare = func(context.Context, *ring.Epochs) error {
			if !may.Load() {
				return errors.New("not yet")
			}
			return nil
		}
		d := w.start(cfg, addrOf(4))
		poll.Eventually(w.t, time.Minute, "it is let in", func() bool { return nodes[0].Epochs().Changing() })
		time.Sleep(5 * time.Second)
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionCancel})
		time.Sleep(5 * time.Second)
		may.Store(true)
		w.awaitEpoch(2*time.Minute, 3, nodes...)
		w.awaitText(time.Minute, d, "has left the cluster")
	})
}

// As above, but the node is down when its joining is taken back, and can be prepared for the latest epoch alone: the others tell nothing of an
// older one. They do not count it as a member any more, and wait for it.
func TestAJoinIsCancelledWhileTheNodeIsDown(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		cfg := w.config("d", abc)
		cfg.Prepare = func(_ context.Context, e *ring.Epochs) error {
			if e.Newest().Epoch() < 3 {
				return errors.New("not yet")
			}
			return nil
		}
		d := w.start(cfg, addrOf(4))
		poll.Eventually(w.t, time.Minute, "it has heard of it", func() bool { return d.Heard() == 2 })
		poll.Eventually(w.t, time.Minute, "all are prepared", func() bool {
			return !slices.ContainsFunc(nodes, func(c *Cluster) bool { return !c.Epochs().Changing() })
		})
		w.kill(d)
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionCancel})
		time.Sleep(time.Minute)
		cfg.Fresh = false
		d = w.start(cfg, addrOf(4))
		w.awaitEpoch(5*time.Minute, 3, nodes...)
		w.awaitText(time.Minute, d, "has left the cluster")
	})
}

// Who has left may be stopped before all have heard that it is through. The others forget it, and tell nobody of it.
func TestAMemberThatHasLeftIsNotWaitedForWhenOthersAreThrough(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.four()
		before := nodes[0].live().Layouts[0]
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
		w.awaitEpoch(time.Minute, 3, nodes[:3]...)
		w.awaitText(time.Minute, nodes[3], "has left the cluster")
		after := nodes[0].live().Layouts[0]
		w.kill(nodes[3])
		w.kill(nodes[2])
		time.Sleep(5 * time.Minute) // nobody tells of it any more
		s := epochs.State{Layouts: []ring.Layout{before, after}, Settled: 3, Table: epochs.Table{cfgs[3].Self: {Ack: 3, Sync: 3, SyncAck: 2}}}
		for _, cfg := range cfgs[:3] {
			s.Table[cfg.Self] = epochs.Progress{Ack: 3, Sync: 3, SyncAck: 3}
		}
		if err := cfgs[2].State.Save(keyEpochs, s.Encode()); err != nil { // as it may have been when it crashed
			t.Fatal(err)
		}
		nodes[2] = w.start(cfgs[2], addrOf(3))
		if !nodes[2].Epochs().Changing() {
			t.Fatal("it knows already")
		}
		w.awaitEpoch(time.Minute, 3, nodes[:3]...)
	})
}

// A member has handed over all, and learns something new before the others let it go, or while they make the next change, too.
func TestAMemberLeavesOnceOthersKnowWhatItKnows(t *testing.T) {
	for _, again := range []bool{false, true} {
		t.Run(fmt.Sprintf("and another change: %v", again), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				var told atomic.Bool
				cfgs, nodes := w.four()
				w.kill(nodes[3])
				cfgs[3].HandedOver = func() error {
					if !told.Load() {
						return errors.New("not told")
					}
					return nil
				}
				d := w.start(cfgs[3], addrOf(4))
				w.awaitWhole(time.Minute, nodes[0], nodes[1], nodes[2], d)
				apply(t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
				w.awaitWhole(time.Minute, nodes[:3]...)
				if again {
					apply(t, nodes[0], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2})
					w.awaitWhole(time.Minute, nodes[:3]...)
				}
				time.Sleep(time.Minute)
				if d.Gone() {
					t.Error("it is gone with what it alone knows")
				}
				told.Store(true)
				w.awaitText(time.Minute, d, "has left the cluster")
			})
		})
	}
}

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
