package cluster

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
)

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
		w.await(time.Minute, "they vote", func() bool {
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
