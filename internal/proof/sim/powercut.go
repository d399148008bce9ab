package sim

import (
	"math/rand/v2"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// sync makes one disk durable now and then, as an operating system does.
func (w *world) sync(stop <-chan struct{}) {
	rnd := rand.New(rand.NewPCG(w.plan.Seed, 3))
	for {
		select {
		case <-time.After(time.Duration(1+rnd.IntN(5000)) * time.Millisecond):
			m, now := w.members[rnd.IntN(len(w.members))], w.workload.Since()
			m.sync()
			w.mu.Lock()
			w.synced[m.name] = now
			w.mu.Unlock()
		case <-stop:
			return
		}
	}
}

// notePowerCut records for the checker that a machine has lost what it had not synced. The checker treats the remaining data as durable.
func (w *world) notePowerCut(m *member) {
	if !w.plan.OS || w.workload == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	now, copies := w.workload.Since(), 1
	if w.fallen {
		copies = 3 // one member may be left, whose disk then makes every quorum
	}
	w.history.Lose(checker.Loss{At: now, Nodes: copies, PowerCut: m.name, Synced: w.synced[m.name]})
	w.synced[m.name] = now
	w.endCursors(now, "%s loses its power", m.name)
}
