package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/workload"
)

// drawHaste draws a careless operator. It leaves schedules with special machines or clients alone.
func (p *Plan) drawHaste(r *rand.Rand) {
	if len(p.Regions) == 0 && p.Frail == "" && !p.NoHints && p.Skew < time.Hour {
		p.hasty([]string{"restart first", "unmounted", "snapshot", "refound"}[r.IntN(4)])
	}
}

// hasty makes one mistake the only change of the plan.
func (p *Plan) hasty(mistake string) {
	p.only()
	p.Nodes, p.Spares, p.Zones, p.LeastW, p.Least, p.R, p.W, p.OS = 5, 0, 1, 2, false, 2, 2, false
	p.Parts = 64 // so that any two members share a partition
	switch mistake {
	case "restart first":
		p.Nodes, p.Losses = 3, 1
	case "snapshot":
		p.Nodes, p.Frail = 3, "n1"
	}
	p.changes, p.ChangeGap, p.Operators = map[string]int{}, 2*time.Second, 1
	p.addChange(mistake, 1)
}

// restartFirst loses the disk of one of three members, and restarts one or both survivors. Only then does the operator replace or
// remove the member, without force.
func (s *strike) restartFirst() {
	s.wait(0, 5*time.Second, 20*time.Second)
	m := s.order[0]
	if !m.hold() {
		return
	}
	if !s.w.countLoss() {
		m.release()
		return
	}
	path := "replace/" + m.name
	if s.coin(1) {
		path = "remove/" + m.id()
	}
	s.w.count(s.name, "%s", path)
	s.w.breach(m.crash(s.coin(2)))
	s.w.noteLostDisk(m)
	m.wipe()
	m.set(func() { m.waits, m.adopt = true, s.coin(3) })
	survivors := s.serving()
	for _, o := range survivors[:1+int(2*s.dice[4])] {
		s.quick(o)
	}
	s.w.breach(m.start(false))
	m.release()
	via := survivors[int(2*s.dice[5])]
	s.during(func() {
		if !s.w.soon(2*time.Minute, func() bool { return s.w.ask(via, 15*time.Second, path) > 0 || s.w.readiness(m) == "" }) {
			s.w.breach(fmt.Errorf("%s fails after the restart of a survivor", path))
		}
	}, s.order...)
}

// unmounted boots two members with --replace and without their volumes, which alone hold acknowledged writes. The operator then mounts
// one volume after the other. No disk is lost, so the checker excuses nothing.
func (s *strike) unmounted() {
	s.wait(0, 5*time.Second, 10*time.Second)
	pair, free := s.claim(2)
	defer free()
	if len(pair) < 2 {
		return
	}
	heal := s.w.writeOnlyTo(pair)
	s.w.count(s.name, "%v", names(pair))
	for _, m := range pair {
		s.w.breach(m.crash(false))
	}
	heal()
	for i, m := range pair {
		m.wipe()
		m.set(func() { m.waits, m.adopt = true, true })
		s.w.breach(m.start(false))
		s.wait(1+i, 0, 10*time.Second)
	}
	for i, m := range pair {
		s.wait(3+i, 30*time.Second, 40*time.Second)
		s.w.breach(m.stop())
		m.mount()
		s.w.breach(m.start(false))
	}
	s.w.breach(s.w.ready())
}

// mount takes the latest wipe of a stopped machine back.
func (m *member) mount() {
	m.set(func() {
		last := len(m.attic) - 1
		m.disk, m.attic[last], m.waits = m.attic[last], m.disk, false
	})
}

// writeOnlyTo cuts two members off until heal is called, and writes a key into some of the partitions that they share.
func (w *world) writeOnlyTo(pair []*member) (heal func()) {
	var apart []link
	for _, o := range w.present() {
		for _, m := range pair {
			if !slices.Contains(pair, o) {
				apart = append(apart, link{m.name, o.name}, link{o.name, m.name})
			}
		}
	}
	heal = w.cutStreams(apart...)
	t := w.base(pair[0])
	if t == nil {
		return heal
	}
	var keys []string
	for p := range t.Partitions {
		if len(keys) < 4 && t.ownsOf(p, pair[0].id()) && t.ownsOf(p, pair[1].id()) {
			keys = append(keys, w.workload.Guest().Key(bucketSiblings, func(key string) bool { return t.partition(bucketSiblings, key) == p }))
		}
	}
	w.writeAll(workload.Wish{At: pair[0].asNode(), W: 2, Strict: true, Timeout: time.Second}, keys)
	return heal
}
