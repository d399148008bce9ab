package sim

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// drawHealing gives all nodes so short a --heal-after that ordinary faults outlast it. It keeps the faults that write nothing with w=1.
func (p *Plan) drawHealing(r *rand.Rand) {
	if p.Frail != "" || p.NoHints || p.strength["sick"] > 0 || len(p.Faults) == 0 {
		return
	}
	p.Faults = slices.DeleteFunc(p.Faults, func(name string) bool {
		if slices.Contains([]string{"grow", "overtake", "hiccup", "belated", "standins", "strand", "stray"}, name) {
			delete(p.strength, name)
		}
		return p.strength[name] == 0
	})
	p.HealAfter = time.Duration(1+r.IntN(12)) * time.Second
	p.Losses, p.LeastW, p.Least, p.R, p.W, p.OS = 1, 2, false, 2, 2, false
	// A healing needs all other members, so the faults leave pauses.
	p.Length, p.Gap = 3*time.Minute, max(p.Gap, time.Duration(5+r.IntN(20))*time.Second)
	p.Changes, p.changes, p.ChangeGap, p.Operators = nil, map[string]int{}, 10*time.Second, 1+r.IntN(2)
	p.addChange("outage", 4)
	if len(p.Regions) == 0 {
		p.Spares = 2
	}
	for _, name := range []string{"join", "leave", "update", "cancel"} {
		if r.IntN(100) < 30 && len(p.Regions) == 0 {
			p.addChange(name, 1)
		}
	}
}

// outage takes a member away until the others have given it up, or for a minute. An autoscaler may start a machine meanwhile.
// The member then returns with its disk, so only a healing can lose a write.
func (s *strike) outage() {
	ms, free := s.claim(1)
	defer free()
	for _, m := range ms {
		s.w.count(s.name, "%s, cut off %v", m.name, s.coin(0))
		if s.coin(0) {
			defer s.w.cut(s.around(m, false)...)()
		} else {
			s.w.breach(m.crash(s.coin(1)))
			defer func() { s.w.breach(m.start(false)) }()
		}
		s.wait(2, 0, 10*time.Second)
		if i := slices.IndexFunc(s.order, func(o *member) bool { return s.dice[3] < 0.7 && o.region == m.region && o.enlist() }); i >= 0 {
			s.w.breach(s.order[i].start(false))
			s.order[i].release()
		}
		s.w.soon(time.Minute, func() bool { return s.w.isRemoved(m) })
		s.wait(4, 0, 15*time.Second)
	}
}

// isRemoved reports whether any node knows a layout that removes the member.
func (w *world) isRemoved(m *member) bool {
	id := m.nodeID()
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.removed[id]
}

// wasGivenUp reports whether a node says that a healing has removed it.
func (w *world) wasGivenUp(readiness string) bool {
	return w.plan.HealAfter > 0 && strings.Contains(readiness, "removed from the cluster")
}

// scrap makes a spare of a machine that was given up. The loss counts no node, so the checker excuses no acknowledged write.
// As with any lost disk, a write that failed may have been read there.
func (w *world) scrap(m *member) {
	w.count("given up", "%s", m.name)
	w.breach(m.crash(false))
	w.history.Lose(checker.Loss{At: w.workload.Since()})
	m.clear()
}
