package reaper

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

var errBack = errors.New("came back")

// run plays one schedule and returns what was broken, nil if nothing was.
func run(seed uint64, ru rules) (*world, error) {
	w := newWorld(seed, ru)
	return w, w.play()
}

func (w *world) play() error {
	for range 2 + w.rng.IntN(6) {
		w.dataEvent()
	}
	for range 10 + w.rng.IntN(30) {
		w.now++
		switch w.rng.IntN(6) {
		case 0:
			w.controlEvent(-1)
			w.provoke()
		case 1:
			k := w.rng.IntN(nKeys)
			w.converge(k)
			w.remove(k)
			w.converge(k)
			w.visit(w.drivers[w.rng.IntN(len(w.drivers))])
		default:
			w.dataEvent()
		}
	}
	for k := range nKeys {
		if w.chance(2) {
			w.converge(k)
			w.remove(k)
			w.converge(k)
			w.visit(0)
		}
	}
	w.calm = true
	for range 100 {
		w.change()
	}
	for i := range w.views { // also of a layout that not all have heard of
		w.views[i].learnt = max(w.views[0].learnt, w.views[1].learnt, w.views[2].learnt, w.views[3].learnt)
	}
	for i := range w.views {
		w.settleLayout(i)
	}
	w.now += 1000 // all that has an expiry expires
	if err := w.settle(); err != nil {
		return err
	}
	// Of what was ever sent, some arrives once more, and frozen coordinators wake up.
	some := 1 + w.rng.IntN(8)
	for range w.reads {
		w.endRepair()
	}
	for _, j := range w.rng.Perm(len(w.sent)) {
		if w.chance(some) {
			w.deliver(w.sent[j])
		}
	}
	for _, j := range w.rng.Perm(len(w.letters)) {
		if w.chance(some) {
			w.deliverLetter(context.Background(), w.letters[j])
		}
	}
	if err := w.settle(); err != nil {
		return err
	}
	if w.trouble != nil {
		return w.trouble
	}
	return w.check()
}

// settle lets everything that is under way end: hints, exchanges, reaping.
func (w *world) settle() error {
	for n := 0; n < 3 || n < 15 && w.settled() != nil; n++ {
		w.now += 10
		for i := range nodes {
			for k := range nKeys {
				w.replayHints(i, k)
				for j := range nodes - 1 {
					w.exchange(i%3, j, k)
				}
			}
			w.heal(i % 3)
		}
		for _, d := range w.drivers {
			w.visit(d)
		}
	}
	w.frames = nil
	return w.settled()
}

// settled checks that nothing is left to do. A node that was fenced holds it all up, as it must.
func (w *world) settled() error {
	for _, n := range w.nodes {
		if n.fenced {
			return nil
		}
	}
	for i, n := range w.nodes {
		if w.rules != (rules{}) {
			continue
		}
		for k := range nKeys {
			switch o := n.store.mem.recs[k].Object; {
			case n.store.mem.marks[k] != 0:
				return fmt.Errorf("node %d: key %d stays marked", i, k)
			case !o.IsZero() && dead(o, w.clock(i)):
				return fmt.Errorf("node %d: key %d is not reaped: %+v", i, k, o)
			case i < 3 && digest(k, o) != digest(k, w.nodes[0].store.mem.recs[k].Object):
				return fmt.Errorf("node %d: key %d differs", i, k)
			}
		}
		if n.store.mem.files != ([slots]string{}) {
			return fmt.Errorf("node %d: a round stays open: %+v", i, n.reaper.Status())
		}
		if n.store.mem.damaged && i < 3 {
			return fmt.Errorf("node %d: stays damaged", i)
		}
	}
	return nil
}

// check compares what the primaries show with what was written.
func (w *world) check() error {
	for k := range nKeys {
		shown := map[string]bool{}
		for i := range 3 {
			if w.nodes[i].fenced {
				continue
			}
			for _, s := range w.nodes[i].store.mem.recs[k].Siblings {
				if s.Live(w.clock(i)) {
					shown[s.Dot.String()] = true
				}
			}
		}
		for _, x := range w.writes {
			if x.k != k {
				continue
			}
			superseded, maybe := false, false
			for _, y := range w.writes {
				if y.k == k && y.seen.Covers(x.dot) {
					superseded, maybe = superseded || y.acked, true
				}
			}
			switch {
			case superseded && shown[x.dot.String()]:
				return fmt.Errorf("key %d: %v %w", k, x.dot, errBack)
			case x.acked && x.value && !maybe && !shown[x.dot.String()]:
				return fmt.Errorf("key %d: %v is lost", k, x.dot)
			}
		}
	}
	return nil
}

// schedules runs seeds from..from+n-1 on all processors, until one fails, and returns the first that did.
func schedules(from, n int, ru rules) (reaped, pruned int64, seed uint64, err error) {
	var next, sum, births atomic.Int64
	var mu sync.Mutex
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for {
				i := next.Add(1)
				mu.Lock()
				stop := err != nil
				mu.Unlock()
				if i > int64(n) || stop {
					return
				}
				i += int64(from) - 1
				w, e := run(uint64(i), ru)
				sum.Add(int64(w.reaped))
				births.Add(int64(w.pruned))
				mu.Lock()
				if ru != (rules{}) && !errors.Is(e, errBack) {
					e = nil
				}
				if e != nil && (err == nil || uint64(i) < seed) {
					seed, err = uint64(i), e
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return sum.Load(), births.Load(), seed, err
}

func TestModelKeepsDeletedKeysDeletedAndWritesWritten(t *testing.T) {
	n := tier.Share(5_000)
	reaped, pruned, seed, err := schedules(1+int(tier.Seed()), n, rules{})
	if err != nil {
		w := newWorld(seed, rules{})
		w.log = t.Logf
		w.play()
		t.Fatalf("seed %d: %v", seed, err)
	}
	t.Logf("%d schedules, %d records removed, %d births pruned", n, reaped, pruned)
	if reaped < int64(n) || pruned < int64(n)/4 {
		t.Errorf("only %d records removed and %d births pruned in %d schedules: the model tests little", reaped, pruned, n)
	}
}

func TestModelFindsTheHarmOfEachMissingRule(t *testing.T) {
	tier.Heavy(t)
	tier.SkipRace(t, "it plays thousands of schedules")
	// from is where the search begins: some harm is rare, and to look for it from 1 on takes a minute.
	for name, c := range map[string]struct {
		rules
		from int
	}{
		"no rounds":                       {rules{noRounds: true}, 1},
		"entering repeats no statement":   {rules{noRepeat: true}, 1},
		"hints are not looked at":         {rules{noHints: true}, 1},
		"a repair under its latest round": {rules{latestRound: true}, 1},
		"a rolled back node takes part":   {rules{noFence: true}, 29_000},
		"births are pruned without proof": {rules{pruneAlone: true}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			if _, _, seed, err := schedules(c.from, 60_000, c.rules); err == nil {
				t.Error("no harm found")
			} else {
				t.Logf("seed %d: %v", seed, err)
			}
		})
	}
}
