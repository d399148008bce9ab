package cluster

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/ring"
)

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
		w.await(time.Minute, "d hears of it", func() bool { return d.Heard() == 3 })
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
		w.await(time.Minute, "d leaves", func() bool { return nodes[3].Epochs().Changing() })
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
		w.await(time.Minute, "d has left", d.Gone)
		back := func(newest ring.Layout, _ []ring.Layout) (ring.Layout, error) { return newest.Back(before) }
		if _, err := nodes[0].Change(t.Context(), "cancel", back); err != nil {
			t.Fatal(err)
		}
		w.await(time.Minute, "d hears of it", func() bool { return d.Heard() == 3 })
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
		w.await(time.Minute, "d hears of it", func() bool { return d.Heard() == 3 })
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
