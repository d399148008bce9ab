package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/cluster/paxos"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

// misses is a Caller whose calls to some nodes fail at once while on is set.
type misses struct {
	Caller
	on *atomic.Bool
	to []ring.NodeID
}

func (m misses) Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	for _, id := range m.to {
		if id == to && m.on.Load() {
			return nil, errCut
		}
	}
	return m.Caller.Call(ctx, to, endpoint, body)
}

// d leaves, and is started again meanwhile. For a few seconds after that, the others do not reach it, as right after a cut. It reaches them, and says
// its last word: that it reads by the new epoch. Gossip tells of it once.
func TestTheLastWordOfWhoLeavesIsHeardAfterItsRestart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var filled, missed atomic.Bool
		var cfgs []Config
		var nodes []*Cluster
		for i, name := range []string{"a", "b", "c", "d"} {
			cfgs = append(cfgs, w.config(name, abc+",d@"+addrOf(4)))
			if name == "a" {
				slowly(&cfgs[i], 2, &filled)
			}
			nodes = append(nodes, w.startWith(cfgs[i], addrOf(i+1), func(c *Cluster) {
				c.Connect(misses{&caller{w, c}, &missed, []ring.NodeID{nodeID("d")}})
			}))
		}
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		w.awaitVoters(nodes...)
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
		w.awaitFilling(nodes[0], cfgs[0].Self)

		w.kill(nodes[3])
		w.awaitDown(nodes[:3], nodes[3])
		missed.Store(true)
		filled.Store(true)
		cfgs[3].Fresh = false
		nodes[3] = w.start(cfgs[3], addrOf(4))
		w.awaitWhole(time.Minute, nodes...)
		time.Sleep(5 * time.Second)
		missed.Store(false)
		w.awaitEpoch(10*time.Minute, 2, nodes[:3]...)
	})
}

// b leaves a, which is down when b says its last word. When a is back, one message of a to b is lost.
func TestTheLastWordOfWhoLeavesIsHeardThoughAMessageIsLost(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var filled atomic.Bool
		seeds := "a@" + addrOf(1) + ",b@" + addrOf(2)
		one, two := w.config("a", seeds), w.config("b", seeds)
		slowly(&two, 2, &filled)
		a, b := w.start(one, addrOf(1)), w.start(two, addrOf(2))
		w.awaitReady(time.Minute, a, b)
		w.awaitVoters(a, b)
		apply(t, a, epochs.Request{Action: epochs.ActionLeave, Node: "b"})
		w.awaitFilling(b, two.Self)
		w.kill(a)
		filled.Store(true)
		poll.Eventually(w.t, time.Minute, "b has said all", func() bool { return b.live().Table[two.Self].SyncAck == 2 })
		w.awaitDown([]*Cluster{b}, a)

		w.mu.Lock()
		w.loseCall[b] = EndpointLive
		w.mu.Unlock()
		one.Fresh = false
		a = w.start(one, addrOf(1))
		w.awaitEpoch(10*time.Minute, 2, a)
	})
}

// losesDecisions loses the first message that tells each acceptor of a decision.
type losesDecisions struct {
	Caller
	lost *sync.Map
}

func (k losesDecisions) Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	if req, err := paxos.DecodeRequest(body); endpoint == EndpointVote && err == nil && req.Kind == paxos.KindDecide {
		if _, again := k.lost.LoadOrStore(to, true); !again {
			return nil, errCut
		}
	}
	return k.Caller.Call(ctx, to, endpoint, body)
}

// A leave waits for a lost member. The operator removes that one through the node that leaves, and is told that the removal is made. The one
// message that tells of the decision is lost. The proposer lives, so the removal has to take effect.
func TestARemovalThroughALeaverTakesEffect(t *testing.T) {
	for name, proposer := range map[string]int{"a member that stays": 0, "the member that leaves": 3} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				cfgs, n := w.members(4)
				w.kill(n[proposer])
				n[proposer] = w.startWith(cfgs[proposer], addrOf(proposer+1), func(c *Cluster) { c.Connect(losesDecisions{&caller{w, c}, new(sync.Map)}) })
				w.awaitReady(time.Minute, n...)
				w.awaitWhole(time.Minute, n...)
				w.kill(n[2])
				apply(t, n[1], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
				w.awaitDown([]*Cluster{n[0], n[1], n[3]}, n[2])
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				_, err := n[proposer].Apply(ctx, epochs.Request{Action: epochs.ActionRemove, Node: "c"})
				if err != nil && !errors.Is(err, ErrNotPrepared) { // which the HTTP interface reports as success
					t.Fatal(err)
				}
				w.awaitEpoch(10*time.Minute, 3, n[0], n[1])
			})
		})
	}
}

// dieLeaving has the last of four nodes, d, leave, and kills it before the leave has ended.
func (w *world) dieLeaving(nodes []*Cluster) {
	w.t.Helper()
	_, done := nodes[3].Begin() // holds the leave up
	apply(w.t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
	poll.Eventually(w.t, time.Minute, "all know of it", func() bool {
		return !slices.ContainsFunc(nodes, func(c *Cluster) bool { return !c.Epochs().Changing() })
	})
	w.kill(nodes[3])
	done()
	w.awaitDown(nodes[:3], nodes[3])
}

// d is down, and a new node of its name is to replace it. Nothing can be decided yet. Then d is back, and after that the others
// answer each other. Nobody may remove d any more, also if it leaves: it hands over what it holds.
func TestAMemberThatIsBackIsNotRemovedForANewNode(t *testing.T) {
	for _, leaves := range []bool{false, true} {
		t.Run(map[bool]string{false: "a member", true: "one that leaves"}[leaves], func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				cfgs, nodes := w.four()
				w.awaitVoters(nodes...)
				if leaves {
					w.dieLeaving(nodes)
				} else {
					w.kill(nodes[3])
					w.awaitDown(nodes[:3], nodes[3])
				}
				wiped := w.config("d", abc)
				wiped.Self, wiped.Replace = nodeID("d, wiped"), true
				d := w.start(wiped, addrOf(5))
				poll.Eventually(w.t, time.Minute, "it has asked", func() bool {
					return slices.ContainsFunc(nodes[:3], func(c *Cluster) bool { return c.askedBy(d) })
				})
				w.mu.Lock()
				for _, x := range nodes[:3] {
					for _, y := range nodes[:3] {
						if x != y {
							w.cut[[2]*Cluster{x, y}] = true // gossip passes
						}
					}
				}
				w.mu.Unlock()
				time.Sleep(3 * time.Second) // the removal is proposed
				cfgs[3].Fresh = false
				back := w.start(cfgs[3], addrOf(4))
				poll.Eventually(w.t, 10*time.Second, "d is back", func() bool {
					return !slices.ContainsFunc(nodes[:3], func(c *Cluster) bool { return !c.Alive(back.cfg.Self) })
				})
				time.Sleep(3 * time.Second)
				w.together()
				for range 60 {
					time.Sleep(time.Second)
					for _, c := range nodes[:3] {
						if c.live().Newest().IsRemoved(back.cfg.Self) {
							t.Fatalf("%s has removed d, which answers: %v", c.cfg.Name, back.Ready())
						}
					}
				}
			})
		})
	}
}

// d leaves, and is down for a while. The others reach each other only after five seconds: then its leave is taken back.
func TestALeaveOfAMemberThatIsDownIsTakenBack(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.four()
		w.awaitVoters(nodes...)
		w.dieLeaving(nodes)
		w.mu.Lock()
		for _, c := range nodes[1:3] {
			w.cut[[2]*Cluster{nodes[0], c}] = true // gossip passes
		}
		w.mu.Unlock()
		time.AfterFunc(5*time.Second, w.together)
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionCancel})
		cfgs[3].Fresh = false
		w.awaitEpoch(time.Minute, 4, append(slices.Clone(nodes[:3]), w.start(cfgs[3], addrOf(4)))...)
	})
}

// A member is lost for good while it leaves, and the leave waits for it. A new node that takes its place has it removed at
// once, as it would any other lost member.
func TestALostMemberThatLeavesIsReplaced(t *testing.T) {
	for _, by := range []string{"by an operator", "by the setting of the new node"} {
		t.Run(by, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				_, nodes := w.four()
				w.dieLeaving(nodes)
				wiped := w.config("d", abc)
				wiped.Self, wiped.Replace = nodeID("d, wiped"), by != "by an operator"
				d := w.start(wiped, addrOf(4))
				if !wiped.Replace {
					w.awaitText(time.Minute, d, "dunlin replace d")
					apply(t, nodes[1], epochs.Request{Action: epochs.ActionReplace, Node: "d"})
				}
				w.awaitEpoch(5*time.Minute, 5, append(slices.Clone(nodes[:3]), d)...)
			})
		})
	}
}

// A member leaves and has said its last word. It takes a change of a user, which it alone knows. Then one peer refuses it as a copy, as an older
// copy of that peer may do until the operator stops it. The member has not handed over, so it must not say that it has left.
func TestALeaverThatIsRefusedHandsOverBeforeItIsGone(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(4)
		w.kill(nodes[3])
		var told atomic.Bool
		cfgs[3].HandedOver = func() error {
			if !told.Load() {
				return errors.New("no member that stays knows all users")
			}
			return nil
		}
		nodes[3] = w.start(cfgs[3], addrOf(4))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		w.awaitVoters(nodes...)
		d := nodes[3]
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
		w.awaitEpoch(time.Minute, 2, nodes[:3]...)
		time.Sleep(10 * time.Second)
		if d.Gone() {
			t.Fatal("it is gone before the refusal")
		}
		d.Refused(nodes[1].cfg.Self, RolledBack)
		time.Sleep(10 * time.Second)
		if d.Gone() {
			t.Error("it has not handed over, and is gone")
		}
		w.kill(d)
		d = w.start(cfgs[3], addrOf(4))
		time.Sleep(10 * time.Second)
		if d.Gone() {
			t.Errorf("after a restart it has not handed over, and says: %v", d.Ready())
		}
		told.Store(true)
		poll.Eventually(w.t, time.Minute, "it has left", d.Gone)
	})
}

// A member leaves, and alone knows a change of a bucket or a user, so it does not end with the others. Then a cancellation is decided, for which
// it prepares for some seconds. It must not say meanwhile that it has left: with --leave-on-stop it would exit with code 0.
func TestALeaverThatIsTakenBackIsNotGoneBeforeItHasHandedOver(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(4)
		w.kill(nodes[3])
		var prepared atomic.Bool
		cfgs[3].HandedOver = func() error { return errors.New("no member that stays knows all users") }
		cfgs[3].Prepare = func(_ context.Context, e *ring.Epochs) error {
			if e.At(3) != nil && !prepared.Load() {
				return errors.New("nobody tells the reap rounds")
			}
			return nil
		}
		nodes[3] = w.start(cfgs[3], addrOf(4))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		w.awaitVoters(nodes...)
		stay, d := nodes[:3], nodes[3]
		before := d.Ring().Layout()
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
		w.awaitEpoch(time.Minute, 2, stay...)
		time.Sleep(10 * time.Second)
		if d.Gone() {
			t.Fatal("it is gone before the cancellation")
		}
		back := func(newest ring.Layout, _ []ring.Layout) (ring.Layout, error) { return newest.Back(before) }
		if _, err := nodes[0].Change(t.Context(), "cancel", back); err != nil {
			t.Fatal(err)
		}
		poll.Eventually(w.t, time.Minute, "d hears of it", func() bool { return d.Heard() == 3 })
		time.Sleep(time.Second)
		if d.Gone() || strings.Contains(d.Ready().Error(), "empty directory") {
			t.Errorf("it knows that it is a member of epoch 3, has not handed over, and says: %v", d.Ready())
		}
		prepared.Store(true)
		w.awaitEpoch(time.Minute, 3, nodes...)
	})
}

// A member misses the end of its leave, and the next change. Then a cancellation of both is decided. The member must have ended its old epochs when it
// drops its copy, or it takes late writes by them.
func TestALeaverThatMissedAChangeEndsItsEpochsBeforeItComesBack(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(4)
		stay := nodes[:3]
		before := nodes[3].Ring().Layout()
		_, done := nodes[1].Begin() // which holds up the leave
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
		poll.Eventually(w.t, time.Minute, "d leaves", func() bool { return nodes[3].Epochs().Changing() })
		leaving := nodes[3].live()
		done()
		w.awaitEpoch(time.Minute, 2, stay...)
		w.kill(nodes[3])
		if err := cfgs[3].State.Save(keyEpochs, leaving.Encode()); err != nil { // as if it had been killed before it heard
			t.Fatal(err)
		}
		third := apply(t, nodes[0], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2})
		// What a member plans that has learnt the third epoch as an acceptor, before it heard that the first has ended.
		cancel, err := nodes[1].planner().Next(epochs.Request{Action: epochs.ActionCancel}, []ring.Layout{before, *leaving.Newest(), third})
		if err != nil {
			t.Fatal(err)
		}
		w.awaitEpoch(time.Minute, 3, stay...)
		if _, err := nodes[0].Change(t.Context(), "cancel", func(ring.Layout, []ring.Layout) (ring.Layout, error) { return cancel, nil }); err != nil {
			t.Fatal(err)
		}
		var d atomic.Pointer[Cluster]
		var kept atomic.Bool
		cfgs[3].Prepare = func(context.Context, *ring.Epochs) error {
			if d.Load().Epochs() != nil {
				kept.Store(true)
			}
			return nil
		}
		nodes[3] = w.startWith(cfgs[3], addrOf(4), func(c *Cluster) { d.Store(c); c.Connect(&caller{w, c}) })
		w.awaitEpoch(time.Minute, 4, nodes...)
		if kept.Load() {
			t.Error("it has prepared for epoch 4 while it still went by epochs 1 and 2")
		}
	})
}

// A member has left, and is taken back, but cannot prepare. The operator stops and removes it, since the change waits for it. When it is started
// again, it has to say that it needs an empty directory.
func TestALeaverThatIsTakenBackAndRemovedSaysSo(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(4)
		w.kill(nodes[3])
		cfgs[3].Prepare = func(_ context.Context, e *ring.Epochs) error {
			if e.At(3) != nil {
				return errors.New("nobody tells the reap rounds")
			}
			return nil
		}
		nodes[3] = w.start(cfgs[3], addrOf(4))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		w.awaitVoters(nodes...)
		stay, d := nodes[:3], nodes[3]
		before := d.Ring().Layout()
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
		w.awaitEpoch(time.Minute, 2, stay...)
		poll.Eventually(w.t, time.Minute, "d has left", d.Gone)
		back := func(newest ring.Layout, _ []ring.Layout) (ring.Layout, error) { return newest.Back(before) }
		if _, err := nodes[0].Change(t.Context(), "cancel", back); err != nil {
			t.Fatal(err)
		}
		poll.Eventually(w.t, time.Minute, "d hears of it", func() bool { return d.Heard() == 3 })
		w.kill(d)
		w.awaitDown(stay, d)
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionRemove, Node: "d"})
		w.awaitEpoch(time.Minute, 4, stay...)
		d = w.start(cfgs[3], addrOf(4))
		time.Sleep(5 * time.Minute)
		if err := d.Ready(); !d.Gone() || !strings.Contains(err.Error(), "empty directory") {
			t.Errorf("gone: %v; it says: %v", d.Gone(), err)
		}
	})
}

// A member leaves, and alone knows a change of a user. It is taken back, and cannot prepare yet. Then one peer refuses it as a copy, as an older copy
// of that peer may do until the operator stops it. The member has not handed over, so it must not say that it has left.
func TestALeaverThatIsTakenBackAndRefusedIsNotGone(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(4)
		w.kill(nodes[3])
		cfgs[3].HandedOver = func() error { return errors.New("no member that stays knows all users") }
		cfgs[3].Prepare = func(_ context.Context, e *ring.Epochs) error {
			if e.At(3) != nil {
				return errors.New("nobody tells the reap rounds")
			}
			return nil
		}
		nodes[3] = w.start(cfgs[3], addrOf(4))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		w.awaitVoters(nodes...)
		stay, d := nodes[:3], nodes[3]
		before := d.Ring().Layout()
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
		w.awaitEpoch(time.Minute, 2, stay...)
		back := func(newest ring.Layout, _ []ring.Layout) (ring.Layout, error) { return newest.Back(before) }
		if _, err := nodes[0].Change(t.Context(), "cancel", back); err != nil {
			t.Fatal(err)
		}
		poll.Eventually(w.t, time.Minute, "d hears of it", func() bool { return d.Heard() == 3 })
		time.Sleep(time.Second)
		if d.Gone() {
			t.Fatal("it is gone before the refusal")
		}
		d.Refused(nodes[1].cfg.Self, RolledBack)
		if d.Gone() {
			t.Errorf("it is a member of epoch 3, has not handed over, and is gone; it says: %v", d.Ready())
		}
	})
}

// guardedState calls a function before each Save, which fails with its error.
type guardedState struct {
	State
	before func(name string, data []byte) error
}

func (s guardedState) Save(name string, data []byte) error {
	if err := s.before(name, data); err != nil {
		return err
	}
	return s.State.Save(name, data)
}

// A member acts on the end of epoch 1 while it stores a cancellation that goes back to that epoch. From then on it may drop what it held in epoch 1,
// so it must prepare as a node that gains that again.
func TestAMemberPreparesForNoEpochThatHasEnded(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(3)
		w.kill(nodes[2])
		var late atomic.Bool
		var base atomic.Uint64
		cfgs[2].State = guardedState{cfgs[2].State, func(name string, data []byte) error {
			s, _ := epochs.Decode(data)
			switch {
			case name == keyEpochs && late.Load() && s.Layouts[0].Epoch > 1:
				return errors.New("the news is late")
			case name == keyHeard && s.Newest().Epoch == 3 && late.Swap(false):
				nodes[2].advance()
			}
			return nil
		}}
		var filled atomic.Bool
		cfgs[2].Incomplete = func(*ring.Epochs) error {
			if !filled.Load() {
				return errors.New("being filled")
			}
			return nil
		}
		cfgs[2].Prepare = func(_ context.Context, e *ring.Epochs) error {
			if e.At(3) != nil {
				base.CompareAndSwap(0, e.Base().Epoch())
			}
			return nil
		}
		nodes[2] = w.start(cfgs[2], addrOf(3))
		w.awaitVoters(nodes...)
		late.Store(true)
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2})
		time.Sleep(10 * time.Second) // so that it is the last to say sync, and the first to say sync_ack
		filled.Store(true)
		w.awaitEpoch(time.Minute, 2, nodes[:2]...)
		time.Sleep(10 * time.Second)
		apply(t, nodes[2], epochs.Request{Action: epochs.ActionCancel})
		w.awaitEpoch(time.Minute, 3, nodes...)
		if base.Load() != 2 {
			t.Errorf("it has prepared with epoch %d as the base, and adopted epoch 2", base.Load())
		}
	})
}
