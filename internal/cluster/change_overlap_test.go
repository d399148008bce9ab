package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

// slowly has a node say that it is being filled for an epoch until done is set.
func slowly(cfg *Config, epoch uint64, done *atomic.Bool) {
	cfg.Incomplete = func(e *ring.Epochs) error {
		if e.Newest().Epoch() == epoch && !done.Load() {
			return errors.New("being filled")
		}
		return nil
	}
}

// awaitFilling waits until all others hold what is theirs in the newest epoch, and only one member is waited for.
func (w *world) awaitFilling(c *Cluster, id ring.NodeID) {
	w.t.Helper()
	poll.Eventually(w.t, time.Minute, "one is waited for, alone", func() bool {
		s := c.live()
		return len(s.Layouts) > 1 && slices.Equal(s.Behind(epochs.Sync), []ring.NodeID{id})
	})
}

func (w *world) awaitDead(c *Cluster, id ring.NodeID) {
	w.t.Helper()
	poll.Eventually(w.t, time.Minute, "dead", func() bool { return !c.Alive(id) })
}

// A joining member is never filled, and is removed, or its join is taken back. The next epoch takes long to be filled, too.
// Until it is, the first one is the only one whose primaries hold everything.
func TestNobodyReadsByAnEpochThatWasNeverFilled(t *testing.T) {
	for name, removed := range map[string]bool{"the joining member is removed": true, "the join is taken back": false} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				var never, late atomic.Bool
				var nodes []*Cluster
				for i, name := range []string{"a", "b", "c"} {
					cfg := w.config(name, abc)
					if name == "a" {
						slowly(&cfg, 3, &late)
					}
					nodes = append(nodes, w.start(cfg, addrOf(i+1)))
				}
				w.awaitReady(time.Minute, nodes...)
				cfg := w.config("d", abc)
				slowly(&cfg, 2, &never)
				d := w.start(cfg, addrOf(4))
				w.awaitFilling(nodes[0], cfg.Self)
				if removed {
					w.kill(d)
					w.awaitDead(nodes[0], cfg.Self)
					apply(t, nodes[0], epochs.Request{Action: epochs.ActionRemove, Node: "d"})
				} else {
					apply(t, nodes[0], epochs.Request{Action: epochs.ActionCancel})
				}
				began := time.Now()
				poll.Eventually(w.t, time.Minute, "the next epoch is filled", func() bool {
					for _, c := range nodes {
						if e := c.Epochs(); e.Reading().Epoch() != 1 {
							t.Fatalf("%s reads by epoch %d of %v", c.cfg.Name, e.Reading().Epoch(), c.Progress().Live)
						}
					}
					return time.Since(began) > 30*time.Second
				})
				late.Store(true)
				w.awaitEpoch(time.Minute, 3, nodes...)
			})
		})
	}
}

// While a node joins, another change is asked for. Its operator hears why it is not made, everybody can see what waits, and it is
// made when the join has ended.
func TestAChangeWaitsForTheOneBefore(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		cfg := w.config("d", abc)
		var filled atomic.Bool
		slowly(&cfg, 2, &filled)
		nodes = append(nodes, w.start(cfg, addrOf(4)))
		w.awaitFilling(nodes[0], cfg.Self)

		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := nodes[1].Apply(ctx, epochs.Request{Action: epochs.ActionBucket, Bucket: "b", N: 2})
		if !errors.Is(err, epochs.ErrUnderWay) || !strings.Contains(err.Error(), "everything that is theirs: d") {
			t.Fatalf("a change in the middle of another one: %v", err)
		}

		e := w.start(w.config("e", abc), addrOf(5))
		waitsAt := func(what string) *Cluster {
			i := -1
			poll.Eventually(w.t, time.Minute, "the status names what waits", func() bool {
				i = slices.IndexFunc(nodes, func(c *Cluster) bool { return strings.Contains(strings.Join(c.Progress().Waiting, "; "), what) })
				return i >= 0
			})
			return nodes[i]
		}
		proposer := waitsAt("join e") // of both changes: two proposers could meet in one epoch, and one would get a conflict
		result := make(chan error, 1)
		go func() {
			_, err := proposer.Apply(t.Context(), epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2})
			result <- err
		}()
		waitsAt("update a")
		w.awaitText(time.Minute, e, "waits until the change under way (epoch 2) has ended")

		filled.Store(true)
		nodes = append(nodes, e)
		w.awaitEpoch(time.Minute, 4, nodes...)
		if err := <-result; err != nil {
			t.Error(err)
		}
		m, _ := nodes[0].Ring().Layout().Member(nodes[0].cfg.Self)
		if len(nodes[0].Ring().Members()) != 5 || m.Weight != 2 {
			t.Errorf("%+v", nodes[0].Ring().Members())
		}
		if waiting := nodes[0].Progress().Waiting; len(waiting) > 0 {
			t.Errorf("still waiting: %v", waiting)
		}
	})
}

// A member for which a change waits is lost for good. It is removed at once, whoever asks for that, and a new node takes its
// place.
func TestALostMemberIsRemovedWhileAChangeWaitsForIt(t *testing.T) {
	for _, by := range []string{"a removal", "an operator's replacement", "the setting of the new node"} {
		t.Run(by, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				cfgs, nodes := w.four()
				w.kill(nodes[3])
				w.awaitDead(nodes[0], cfgs[3].Self)
				apply(t, nodes[0], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2})
				poll.Eventually(w.t, time.Minute, "all know of it", func() bool { return nodes[1].Epochs().Changing() })
				now := nodes[:3]
				if by == "a removal" {
					apply(t, nodes[1], epochs.Request{Action: epochs.ActionRemove, Node: "d"})
					w.awaitEpoch(2*time.Minute, 4, now...)
					return
				}
				wiped := w.config("d", abc)
				wiped.Self, wiped.Replace = nodeID("d, wiped"), by != "an operator's replacement"
				d := w.start(wiped, addrOf(4))
				if !wiped.Replace {
					w.awaitText(time.Minute, d, "dunlin replace d")
					apply(t, nodes[1], epochs.Request{Action: epochs.ActionReplace, Node: "d"})
				}
				w.awaitEpoch(2*time.Minute, 5, append(slices.Clone(now), d)...)
			})
		})
	}
}

// A leave is taken back by a member that has not heard yet that it has ended.
func TestALeaveIsTakenBackWhenItHasJustEnded(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.four()
		before := nodes[0].Ring().Layout()
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
		w.awaitEpoch(time.Minute, 3, nodes[:3]...)
		w.awaitText(time.Minute, nodes[3], "has left the cluster")
		back := func(newest ring.Layout, _ []ring.Layout) (ring.Layout, error) { return newest.Back(before) }
		if _, err := nodes[0].Change(t.Context(), "cancel", back); err != nil {
			t.Fatal(err)
		}
		w.awaitEpoch(time.Minute, 4, nodes...)
		w.awaitReady(time.Minute, nodes...)
		apply(t, nodes[3], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2}) // it votes, too
		w.awaitEpoch(time.Minute, 5, nodes...)
	})
}

// A member that leaves may have missed the end of its leave, so another one takes the leave back.
func TestALeaveIsTakenBackByAMemberThatStays(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.four()
		_, done := nodes[1].Begin() // which holds up every change
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
		poll.Eventually(w.t, time.Minute, "d leaves", func() bool { return nodes[3].Epochs().Changing() })
		if _, err := nodes[3].Apply(t.Context(), epochs.Request{Action: epochs.ActionCancel}); !errors.Is(err, epochs.ErrRequest) || !strings.Contains(err.Error(), "ask one of a, b, c") {
			t.Errorf("d takes its own leave back: %v", err)
		}
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionCancel})
		done()
		w.awaitEpoch(time.Minute, 4, nodes...)
	})
}

// A member leaves, and is cut off before it hears that the leave has ended. The others may remove keys without it from then on. Then a
// cancellation is decided that had begun earlier, and the member learns that by asking for a change of its own. It must not go on as if
// the leave had never ended.
func TestALeaverThatIsTakenBackKnowsThatItHadLeft(t *testing.T) { leaverLearnsAChange(t, true) }

// The same with a join. The member must not tell others that the epoch with its old copy lives beside the new one: the joiner would be filled from it.
func TestALeaverRevivesNoEpoch(t *testing.T) { leaverLearnsAChange(t, false) }

func leaverLearnsAChange(t *testing.T, takenBack bool) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(4)
		w.kill(nodes[3])
		var kept atomic.Bool
		var leaver atomic.Pointer[Cluster]
		cfgs[3].Prepare = func(_ context.Context, e *ring.Epochs) error {
			if d := leaver.Load(); e.At(3) != nil && (e.At(1) != nil || takenBack && d.Epochs() != nil) {
				kept.Store(true)
			}
			return nil
		}
		nodes[3] = w.start(cfgs[3], addrOf(4))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		stay, d := nodes[:3], nodes[3]
		leaver.Store(d)
		before := d.Ring().Layout()
		_, done := nodes[1].Begin() // which holds up every change
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
		poll.Eventually(w.t, time.Minute, "d leaves", func() bool { return d.Epochs().Changing() })
		w.mu.Lock()
		for _, c := range stay { // gossip passes, and does not tell d that the leave has ended
			w.cut[[2]*Cluster{c, d}], w.cut[[2]*Cluster{d, c}] = true, true
		}
		w.mu.Unlock()
		done()
		w.awaitEpoch(time.Minute, 2, stay...)
		w.apart(stay, nodes[3:])
		if !d.Epochs().Changing() {
			t.Fatal("it has heard that the leave has ended")
		}
		plan := func(newest ring.Layout, _ []ring.Layout) (ring.Layout, error) {
			if takenBack {
				return newest.Back(before)
			}
			return newest.Next(ring.Change{Join: []ring.Member{{ID: nodeID("e"), Name: "e", Weight: 1}}})
		}
		if _, err := nodes[0].Change(t.Context(), "change", plan); err != nil {
			t.Fatal(err)
		}
		w.awaitDown([]*Cluster{d}, stay...)
		poll.Eventually(w.t, 10*time.Minute, "d asks nobody any more", func() bool { return len(d.asks) == 0 })
		w.mu.Lock()
		clear(w.cut) // calls arrive, and gossip does not yet
		w.mu.Unlock()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := d.Apply(ctx, epochs.Request{Action: epochs.ActionRemove, Node: "c"}); err == nil {
			t.Fatal("the removal was made")
		}
		if s := d.decidedState(); s.Layouts[0].Epoch == 1 && s.Newest().Epoch == 3 {
			t.Error("it tells others that epoch 1 lives beside epoch 3")
		}
		if w.together(); takenBack {
			w.awaitEpoch(time.Minute, 3, nodes...)
		}
		if kept.Load() {
			t.Error("it has prepared for epoch 3 as if epoch 1 still lived")
		}
	})
}

func TestNoChangeIsTakenBackAfterARemoval(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.four()
		_, done := nodes[1].Begin() // which holds up every change
		defer done()
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2})
		w.kill(nodes[3])
		w.awaitDead(nodes[0], cfgs[3].Self)
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionRemove, Node: "d"})
		if _, err := nodes[0].Apply(t.Context(), epochs.Request{Action: epochs.ActionCancel}); !errors.Is(err, epochs.ErrRequest) || !strings.Contains(err.Error(), "d was a member before the change and has been removed") {
			t.Errorf("%v", err)
		}
	})
}

func TestAChangeIsTakenBackOnce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.abc()
		_, done := nodes[1].Begin() // which holds up every change
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2})
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionCancel})
		if _, err := nodes[0].Apply(t.Context(), epochs.Request{Action: epochs.ActionCancel}); !errors.Is(err, epochs.ErrRequest) {
			t.Errorf("again: %v", err)
		}
		done()
		w.awaitEpoch(time.Minute, 3, nodes...)
	})
}

// Some members may have ended the oldest epoch that a new one hears of, and write to later ones alone.
func TestANewMemberReadsByTheLatestEpochThatAnybodyReadsBy(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.four()
		newest := nodes[0].Ring().Layout()
		next, err := newest.Next(ring.Change{Join: []ring.Member{{ID: nodeID("e"), Name: "e", Weight: 1}}})
		if err != nil {
			t.Fatal(err)
		}
		s := epochs.State{Layouts: []ring.Layout{newest, next}, Settled: 2, Table: epochs.Table{cfgs[1].Self: {Ack: 3, Sync: 3, SyncAck: 3}}}
		e, err := New(w.config("e", abc))
		if err != nil {
			t.Fatal(err)
		}
		if err := e.setAsked(joinAsked); err != nil {
			t.Fatal(err)
		}
		if err := e.prepareAndAdopt(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		if got := e.Ring().Epoch(); got != 3 {
			t.Errorf("it reads by epoch %d, and another member by 3", got)
		}
	})
}

// All have said sync_ack but e. Then d and e are cut off, and the others remove e. They must go on writing to the first epoch: e still reads by it, and d
// answers, since it has not heard of the removal.
func TestNoEpochEndsByARemovalThatAMemberHasNotHeardOf(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		w.kill(nodes[4])
		cfgs[4].State = guardedState{cfgs[4].State, func(name string, data []byte) error {
			if s, _ := epochs.Decode(data); name == keyEpochs && s.Table[cfgs[4].Self].SyncAck == 2 {
				return errors.New("the disk stalls")
			}
			return nil
		}}
		nodes[4] = w.start(cfgs[4], addrOf(5))
		w.awaitVoters(nodes...)
		_, done := nodes[0].Begin() // so that e is not the last to say sync
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2})
		time.Sleep(10 * time.Second)
		done()
		near, far := nodes[:3:3], nodes[3:]
		poll.Eventually(w.t, time.Minute, "e alone is waited for", func() bool {
			return slices.Equal(nodes[0].live().Behind(epochs.SyncAck), []ring.NodeID{cfgs[4].Self})
		})
		w.apart(near, far)
		w.awaitDown(near, far...)
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionRemove, Node: "e"})
		time.Sleep(time.Minute)
		if live := nodes[0].Progress().Live; live[0] != 1 {
			t.Errorf("the live epochs are %v", live)
		}
		w.together()
		w.awaitEpoch(2*time.Minute, 3, nodes[:4]...)
	})
}
