package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/workload"
)

// prompt is less than any wait for a sick node, and more than a request takes over the slowest calm links and disks.
const prompt = 900 * time.Millisecond

// drawSick draws one sick node at a time, and no other fault. So availability can be judged, and the checker allows no skew of clocks.
func (p *Plan) drawSick(*rand.Rand) {
	if len(p.Regions) > 0 || p.Frail != "" {
		return
	}
	p.only()
	p.OS, p.Skew, p.Spares, p.HintBytes = false, 0, 0, 0
	p.addFault("sick", 1)
}

// drawStalls draws disks that stall beside all other faults.
func (p *Plan) drawStalls(r *rand.Rand) {
	if p.strength["sick"] == 0 && p.Frail == "" {
		p.addFault("stalleddisk", 1+r.IntN(4))
	}
}

// drawCorrections lets the nodes correct their clocks by each other, although several may be wrong.
func (p *Plan) drawCorrections(*rand.Rand) { p.Uncorrected = false }

// hasWrongClocks reports whether any number of clocks may be wrong.
func (p *Plan) hasWrongClocks() bool { return p.Skew > 0 || p.strength["clock"] > 0 }

// examination returns one of the sick member.
func (w *world) examination(sick *member) workload.Examination {
	x := workload.Examination{Client: w.observer, Strong: true, Prompt: prompt, Label: fmt.Sprint("at", w.since().Milliseconds())}
	for i, m := range w.present() {
		if x.Nodes = append(x.Nodes, workload.Node{Name: m.name, URL: m.url}); m == sick {
			x.Sick = i
		}
	}
	return x
}

func (w *world) makeBucketsToExamine() error {
	buckets := w.examination(nil).Buckets()
	for _, name := range slices.Sorted(maps.Keys(buckets)) {
		if err := w.makeBucket(name, buckets[name]); err != nil {
			return err
		}
	}
	return nil
}

// sick gives one member one sickness, and judges what clients see.
func (s *strike) sick() {
	m := s.order[0]
	x := s.w.examination(m)
	switch by := time.Duration((0.1 + 100*s.dice[1]) * float64(time.Hour)); int(4 * s.dice[0]) {
	case 0:
		s.w.count("sick disk", "%s", m.name)
		s.w.breach(x.StalledDisk(m.stallDisk))
	case 1:
		s.w.count("sick link", "%s", m.name)
		s.w.breach(x.Flapping(s.w.cutter(s.around(m, false))))
		time.Sleep(time.Minute) // until the member is trusted again: two shaky members are more than one sickness
	case 2:
		by = -by
		fallthrough
	default:
		s.w.count("sick clock", "%s by %v", m.name, by)
		s.w.breach(x.WrongClock(by, m.setWrong))
	}
}

// cutter returns a function that cuts the links, or heals them.
func (w *world) cutter(ls []link) func(cut bool) {
	var heal func()
	return func(cut bool) {
		if cut {
			heal = w.cut(ls...)
		} else {
			heal()
		}
	}
}

func (s *strike) stalledDisk() {
	ms, free := s.claim(1)
	defer free()
	for _, m := range ms {
		s.w.count(s.name, "%s", m.name)
		m.stallDisk(true)
		s.wait(1, time.Second, 40*time.Second)
		m.stallDisk(false)
	}
}

// setWrong sets the clock wrong by so much. Unlike with jump, the checker is not told: the node must hide it.
func (m *member) setWrong(by time.Duration) { m.set(func() { m.wrong = by }) }

// stallDisk makes commits and probes wait, or lets them go on. The calls must alternate.
func (m *member) stallDisk(stalled bool) {
	m.set(func() {
		if stalled {
			m.resumed = make(chan struct{})
		} else {
			close(m.resumed)
			m.resumed = nil
		}
	})
}

// awaitDisk waits while the disk is stalled.
func (m *member) awaitDisk(gone <-chan struct{}) {
	var resumed chan struct{}
	if m.set(func() { resumed = m.resumed }); resumed != nil {
		select {
		case <-resumed:
		case <-gone:
		}
	}
}

// probe stands around the probes of an idle disk. It takes none of the faults that are aimed at a commit.
func (m *member) probe(gone <-chan struct{}, probe func() error) error {
	m.awaitDisk(gone)
	var wait time.Duration
	var fails bool
	m.set(func() { wait, fails = m.slow/2, m.broken > 0 })
	if sleep(wait, gone); fails {
		return errDisk
	}
	return probe()
}
