package torture

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/internal/dev/ailment"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/workload"
)

// ailmentsPause is how often a node reads the file of its ailments.
const ailmentsPause = 50 * time.Millisecond

// FollowAilments is for the process of a node. It gives the machine the state in the file, at once and whenever the file changes.
// When ctx ends, the disk works for good.
func FollowAilments(ctx context.Context, path string, m *ailment.Machine) {
	read := func() {
		var s ailment.State
		if b, err := os.ReadFile(path); err == nil && json.Unmarshal(b, &s) == nil { // there is no file before the first ailment
			m.Set(s)
		}
	}
	read()
	go func() {
		defer m.EndStalls()
		for pause(ctx, ailmentsPause) {
			read()
		}
	}()
}

func (m *member) ailmentsFile() string { return m.Data + ".ailments" }

// afflict sets what ails the member's machine. That outlasts a restart of the node.
func (m *member) afflict(s ailment.State) error {
	b, err := json.Marshal(s)
	if err != nil {
		return err
	}
	m.stalled = s.Stalled
	next := m.ailmentsFile() + ".new"
	return errors.Join(os.WriteFile(next, b, 0o600), os.Rename(next, m.ailmentsFile()))
}

// stall stalls a disk for a while, beside all other faults.
func (f *faults) stall() {
	m := f.members[f.stalls.IntN(len(f.members))]
	length := f.between(f.stalls, 500, 6000)
	f.in(f.between(f.stalls, 3000, 15000), f.stall)
	if m.stalled {
		return
	}
	f.count("stalled disk")
	f.note("the disk of %s stalls for %v", m.Name, length.Round(time.Millisecond))
	f.must(m.afflict(ailment.State{Stalled: true}))
	f.in(length, func() { f.must(m.afflict(ailment.State{})) })
}

// examine makes one node of the calm cluster sick in several ways, one at a time. Only then can it be judged whether requests fail.
// The error is one of the machine.
func (r *run) examine(ctx context.Context) (err error) {
	trusted := time.Now().Add(peer.Probation)
	rnd := rand.New(rand.NewPCG(r.opt.Seed, 1<<35))
	x := workload.Examination{Client: r.observer, Nodes: r.reachable(), Sick: rnd.IntN(len(r.members)), Strong: r.opt.Durability != "os"}
	for name, properties := range x.Buckets() {
		if err := r.makeBucket(context.WithoutCancel(ctx), name, properties); err != nil {
			return err
		}
	}
	m := r.members[x.Sick]
	afflict := func(s ailment.State) {
		err = errors.Join(err, m.afflict(s))
		time.Sleep(2 * ailmentsPause)
	}
	wrongClock := func(by time.Duration) func() error {
		return func() error { return x.WrongClock(by, func(by time.Duration) { afflict(ailment.State{Clock: by}) }) }
	}
	signals := map[bool]syscall.Signal{true: syscall.SIGSTOP, false: syscall.SIGCONT}
	for i, sickness := range []struct {
		name string
		run  func() error
	}{
		{"fast clock", wrongClock(40 * time.Minute)},
		{"slow clock", wrongClock(-40 * time.Minute)},
		{"stalled disk", func() error { return x.StalledDisk(func(stalled bool) { afflict(ailment.State{Stalled: stalled}) }) }},
		{"flapping node", func() error {
			// The earlier faults have put the other nodes on probation, too: see TestAFlappingNodeIsAvoidedOnlyBesideTrustedOnes in sim.
			if !pause(ctx, time.Until(trusted)) {
				return nil
			}
			return x.Flapping(func(away bool) { err = errors.Join(err, m.Signal(signals[away])) })
		}},
	} {
		if ctx.Err() != nil || err != nil {
			break
		}
		r.say("one sick node: %s, %s", m.Name, sickness.name)
		r.count(sickness.name)
		x.Label = fmt.Sprint("x", i)
		if broken := sickness.run(); broken != nil {
			r.breach("%s at %s: %v", sickness.name, m.Name, broken)
		}
	}
	return err
}
