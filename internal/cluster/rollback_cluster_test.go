package cluster

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

// restoredBesideLater restores a, b and c to a moment before d joined and later was called. The host of d is started once before its directory is emptied,
// and its gossip tells of epochs that do not exist any more. When that is noticed, all are stopped, and a, b and c started again.
func (w *world) restoredBesideLater(later func(d *Cluster), b func(*ring.Epochs) error) []*Cluster {
	w.t.Helper()
	cfgs, nodes := w.journaled(3)
	stop := func(nodes ...*Cluster) {
		for _, n := range nodes {
			w.stop(n)
			w.markDead(n)
		}
		time.Sleep(time.Minute)
	}
	start := func() {
		for i := range nodes {
			nodes[i] = w.startJournaled(cfgs[i], addrOf(i+1))
		}
	}
	stop(nodes...)
	var backups []*memState
	for i := range cfgs {
		backups = append(backups, cfgs[i].State.(*memState).copy())
	}
	start()
	w.awaitReady(time.Minute, nodes...)
	w.awaitVoters(nodes...)
	cfg := w.config("d", abc)
	d := w.startJournaled(cfg, addrOf(4))
	w.awaitEpoch(time.Minute, 2, nodes[0], nodes[1], nodes[2], d)
	later(d)
	stop(nodes[0], nodes[1], nodes[2], d)

	for i := range cfgs {
		cfgs[i].State = backups[i]
	}
	cfgs[1].Incomplete = b
	start()
	cfg.Fresh = false
	d = w.startJournaled(cfg, addrOf(4))
	w.awaitText(time.Minute, nodes[0], RolledBack)
	time.Sleep(10 * time.Second)
	stop(nodes[0], nodes[1], nodes[2], d)
	start()
	w.awaitReady(time.Minute, nodes...)
	w.awaitVoters(nodes...)
	return nodes
}

// In the next change, b has still to be filled. If the others take what d has told for progress with that change, they drop what b lacks.
func TestALaterDirectoryEndsNoEpochOfARestoredCluster(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var filled atomic.Bool
		nodes := w.restoredBesideLater(func(*Cluster) {}, func(*ring.Epochs) error {
			if filled.Load() {
				return nil
			}
			return errors.New("a partition is being filled")
		})
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2})
		for range 60 {
			time.Sleep(time.Second)
			for _, n := range nodes {
				if !n.Epochs().Changing() {
					t.Fatalf("%s drops what b lacks: %+v", n.cfg.Name, n.live().Table)
				}
			}
		}
		filled.Store(true)
		w.awaitEpoch(time.Minute, 2, nodes...)
	})
}

// As the manual says, d starts with an empty directory after that, and joins. If what the old d has told counts, nobody ever holds exactly the epoch in
// which it joins, and the members can never be changed again.
func TestALaterDirectoryHoldsUpNoChangeOfARestoredCluster(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		nodes := w.restoredBesideLater(func(d *Cluster) {
			apply(t, d, epochs.Request{Action: epochs.ActionUpdate, Node: "d", Weight: 2})
			w.awaitEpoch(time.Minute, 3, d)
		}, nil)
		cfg := w.config("d", abc)
		cfg.Self = nodeID("the new d")
		d := w.start(cfg, addrOf(4))
		w.awaitEpoch(5*time.Minute, 2, append(nodes, d)...)
	})
}

// a was alone when its directory was copied. Since then b and c have joined. The copy is started by mistake, and decides some changes before the others
// refuse it. Then a is started with its latest directory again. The others must still wait for it in the next change.
func TestWhatACopyHasDecidedAloneIsNoProgress(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfg := w.config("a", "")
		a := w.startJournaled(cfg, addrOf(1))
		w.awaitReady(time.Minute, a)
		older := cfg
		older.State, older.Fresh = cfg.State.(*memState).copy(), false
		b, c := w.start(w.config("b", "a@"+addrOf(1)), addrOf(2)), w.start(w.config("c", "a@"+addrOf(1)), addrOf(3))
		w.awaitEpoch(time.Minute, 2, a, b, c)
		w.awaitVoters(a, b, c)
		time.Sleep(10 * time.Second) // b and c hear how far the journal of a is
		w.kill(a)
		w.awaitDown([]*Cluster{b, c}, a)

		a = w.startJournaled(older, addrOf(1))
		for weight := range 2 {
			apply(t, a, epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: weight + 2})
		}
		w.awaitText(time.Minute, a, RolledBack)
		time.Sleep(10 * time.Second)
		w.kill(a)
		w.awaitDown([]*Cluster{b, c}, a)

		cfg.Fresh = false
		cfg.Incomplete = func(*ring.Epochs) error { return errors.New("a partition is being filled") }
		a = w.startJournaled(cfg, addrOf(1))
		w.awaitReady(time.Minute, a, b, c)
		w.awaitVoters(a, b, c)
		apply(t, b, epochs.Request{Action: epochs.ActionUpdate, Node: "b", Weight: 2})
		for range 60 {
			time.Sleep(time.Second)
			if !b.Epochs().Changing() {
				t.Fatalf("b drops what a lacks: %+v", b.live().Table[a.cfg.Self])
			}
		}
	})
}

// A cluster of four is restored to a moment before the weight of a was changed, but the host of d is forgotten: it is down. The operator makes the same
// change again, which comes to the very same layout. The change waits for d, so d is started, with the directory that it has. What that tells of the
// change is of the first time. b has still to be filled in the second, and the others must not drop what b lacks.
func TestWhatALaterDirectoryTellsOfTheSameChangeIsNoProgress(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.journaled(4)
		for _, n := range nodes {
			w.stop(n)
			w.markDead(n)
		}
		time.Sleep(time.Minute)
		var backups []*memState
		for i := range cfgs {
			backups = append(backups, cfgs[i].State.(*memState).copy())
			nodes[i] = w.startJournaled(cfgs[i], addrOf(i+1))
		}
		w.awaitReady(time.Minute, nodes...)
		w.awaitVoters(nodes...)
		change := epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2}
		apply(t, nodes[0], change)
		w.awaitEpoch(time.Minute, 2, nodes...)
		for _, n := range nodes {
			w.stop(n)
			w.markDead(n)
		}
		time.Sleep(time.Minute)

		var filled atomic.Bool
		slowly(&cfgs[1], 2, &filled)
		for i := range cfgs[:3] {
			cfgs[i].State = backups[i]
			nodes[i] = w.startJournaled(cfgs[i], addrOf(i+1))
		}
		w.awaitReady(time.Minute, nodes[:3]...)
		poll.Eventually(w.t, time.Minute, "they vote", func() bool {
			return nodes[0].mayVote() == nil && nodes[1].mayVote() == nil && nodes[2].mayVote() == nil
		})
		apply(t, nodes[0], change)
		time.Sleep(10 * time.Second)
		for _, n := range nodes[:3] {
			if !n.Epochs().Changing() {
				t.Fatal("the change does not wait for d")
			}
		}
		w.startJournaled(cfgs[3], addrOf(4))
		for range 60 {
			time.Sleep(time.Second)
			for _, n := range nodes[:3] {
				if !n.Epochs().Changing() {
					t.Fatalf("%s drops what b lacks: %+v%s", n.cfg.Name, n.live().Table, w.dump())
				}
			}
		}
	})
}

// As above, but the copies were made while the change was under way, so that it goes on after the restore.
func TestWhatALaterDirectoryTellsOfAChangeThatGoesOnIsNoProgress(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.journaled(4)
		stop := func() {
			for _, n := range nodes {
				w.stop(n)
				w.markDead(n)
			}
			time.Sleep(time.Minute)
		}
		stop()
		var filled atomic.Bool
		slowly(&cfgs[1], 2, &filled)
		for i := range cfgs {
			nodes[i] = w.startJournaled(cfgs[i], addrOf(i+1))
		}
		w.awaitReady(time.Minute, nodes...)
		w.awaitVoters(nodes...)
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2})
		w.awaitFilling(nodes[0], cfgs[1].Self)
		stop()
		var backups []*memState
		for i := range cfgs {
			backups = append(backups, cfgs[i].State.(*memState).copy())
			nodes[i] = w.startJournaled(cfgs[i], addrOf(i+1))
		}
		filled.Store(true)
		w.awaitEpoch(time.Minute, 2, nodes...)
		stop()

		filled.Store(false)
		for i := range cfgs[:3] {
			cfgs[i].State = backups[i]
			nodes[i] = w.startJournaled(cfgs[i], addrOf(i+1))
		}
		w.awaitReady(time.Minute, nodes[:3]...)
		w.startJournaled(cfgs[3], addrOf(4))
		for range 60 {
			time.Sleep(time.Second)
			for _, n := range nodes[:3] {
				if !n.Epochs().Changing() {
					t.Fatalf("%s drops what b lacks: %+v", n.cfg.Name, n.live().Table)
				}
			}
		}
	})
}
