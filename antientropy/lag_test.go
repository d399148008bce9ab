package antientropy

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// lagOf returns a node's lag to its only far region.
func lagOf(t *testing.T, n *testNode) RegionLag {
	t.Helper()
	lags := n.syncer().RegionLags()
	if len(lags) != 1 {
		t.Fatalf("lags of node %d: %+v", n.index, lags)
	}
	return lags[0]
}

// Each write reaches one near primary and nobody else. Meanwhile messages are lost, far disks are full, trees are not ready, and
// nodes restart.
func TestAFarRegionHoldsAllThatIsOlderThanTheLag(t *testing.T) {
	for seed := range tier.Seeds(4) {
		bubble(t, func(t *testing.T) {
			w := newRegions(t, worldOptions{partitions: 8, n: 2}, "nyc nyc nyc tokyo tokyo tokyo")
			rnd := rand.New(rand.NewPCG(seed, 1))
			var written []time.Time
			proven := 0
			for step := range 300 {
				k := w.key(step)
				w.nodes[w.ring.PrimariesIn(k.Partition, "nyc")[rnd.IntN(2)][0]-1].store.write(k, "v", true, false)
				written = append(written, time.Now())
				if step%20 == 0 {
					disturb(w, rnd)
				}
				time.Sleep(time.Duration(rnd.Int64N(int64(6 * time.Second))))
				lag, known := time.Duration(0), true
				for _, n := range w.nodes[:3] {
					l := lagOf(t, n)
					lag, known = max(lag, l.Lag), known && l.Known
				}
				for ; known && proven < len(written) && time.Since(written[proven]) > lag; proven++ {
					k := w.key(proven)
					for _, id := range w.ring.PrimariesIn(k.Partition, "tokyo") {
						if got, _ := w.nodes[id[0]-1].store.Get(k); got.Object.IsZero() {
							t.Fatalf("seed %d: the lag is %v, and node %d lacks a write of %v ago", seed, lag, id[0]-1, time.Since(written[proven]))
						}
					}
				}
			}
			if proven < 150 {
				t.Errorf("seed %d: the lag covered only %d writes", seed, proven)
			}
		})
	}
}

// disturb ends the last fault, and may begin another.
func disturb(w *world, rnd *rand.Rand) {
	kind, victim, p := rnd.IntN(6), w.nodes[rnd.IntN(len(w.nodes))], rnd.IntN(8)
	for _, n := range w.nodes {
		for q := range 8 {
			n.store.with(q, func(part *memPart) { part.unready = kind == 0 && n == victim && q == p })
		}
		n.store.with(p, func(*memPart) {
			if n.store.full = nil; kind == 1 && n == victim {
				n.store.full = errors.New("full")
			}
		})
	}
	w.setFault(func(from, to int, endpoint string) fault {
		lost := kind == 2 && to == victim.index && endpoint == EndpointObjects || kind == 3 && from/3 != to/3
		return fault{Delay: ocean, Lost: lost}
	})
	if kind == 4 {
		victim.s.Close()
		victim.boot(rnd.Uint64(), Options{})
		victim.s.Start()
	}
}

func TestTheLagIsUnknownThenSmallThenGrows(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newRegions(t, worldOptions{idle: true}, "nyc tokyo tokyo")
		registry := prometheus.NewRegistry()
		registry.MustRegister(lagCollector{w.nodes[0].s})
		metric := func() float64 {
			families, err := registry.Gather()
			if err != nil {
				t.Fatal(err)
			}
			return families[0].Metric[0].Gauge.GetValue()
		}
		if l := lagOf(t, w.nodes[0]); l.Known || l.Region != "tokyo" || !math.IsInf(metric(), 1) {
			t.Errorf("before any exchange: %+v, metric %v", l, metric())
		}
		w.start()
		for range 60 {
			time.Sleep(3 * time.Second)
			if l := lagOf(t, w.nodes[0]); !l.Known && time.Since(w.nodes[0].s.began) > 5*time.Second || l.Lag > 30*time.Second {
				t.Fatalf("in a healthy cluster: %+v", l)
			}
		}
		w.setDown(w.nodes[2], true)
		time.Sleep(6 * time.Minute)
		if l := lagOf(t, w.nodes[0]); l.Lag < 6*time.Minute || l.Peer != w.nodes[2].id || metric() != l.Lag.Seconds() {
			t.Errorf("six minutes after a far node went down: %+v, metric %v", l, metric())
		}
	})
}

func TestOneRegionHasNoLags(t *testing.T) {
	bubble(t, func(t *testing.T) {
		if lags := newWorld(t, worldOptions{nodes: 3, idle: true}).nodes[0].s.RegionLags(); lags != nil {
			t.Error(lags)
		}
	})
}

// An exchange that ends without an error may still have left an object behind.
func TestAnObjectThatStaysHereHoldsTheLag(t *testing.T) {
	for name, prepare := range map[string]func(w *world, k replica.Key){
		"too large to push": func(w *world, k replica.Key) { w.nodes[0].store.write(k, string(make([]byte, 2000)), true, false) },
		"of an earlier reap round": func(w *world, k replica.Key) {
			w.nodes[0].store.write(k, "v", true, false)
			w.nodes[0].store.behind = true
			w.nodes[1].store.with(k.Partition, func(p *memPart) { p.round++ })
		},
	} {
		bubble(t, func(t *testing.T) {
			w := newRegions(t, worldOptions{idle: true, opt: Options{MaxObject: 1000}}, "nyc tokyo")
			prepare(w, w.key(1))
			if _, err := w.once(0, 1); err != nil || lagOf(t, w.nodes[0]).Known {
				t.Errorf("%s: %+v, %v", name, lagOf(t, w.nodes[0]), err)
			}
		})
	}
}

// A write may be on stand-ins alone, and may reach its primaries after their exchanges.
func TestTheLagCoversHints(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newRegions(t, worldOptions{}, "nyc nyc nyc nyc tokyo")
		time.Sleep(time.Minute)
		holder, target := w.nodes[0], w.nodes[1]
		w.mu.Lock()
		holder.hints = []replica.HintTarget{{ID: target.id, Oldest: time.Now().Add(-time.Hour)}}
		w.mu.Unlock()
		if l := lagOf(t, holder); l.Lag != time.Hour {
			t.Errorf("with a hint for a live node: %+v", l)
		}
		w.setDown(target, true)
		if l := lagOf(t, holder); !l.Known || l.Lag > time.Minute {
			t.Errorf("with a hint for the only node that is down: %+v", l)
		}
		w.setDown(w.nodes[2], true)
		if l := lagOf(t, holder); l.Known {
			t.Errorf("with two near nodes down: %+v", l)
		}
		w.setDown(target, false)
		w.setDown(w.nodes[2], false)
		target.s.Hinted(w.ring.Owned(target.id)[0])
		if l := lagOf(t, target); l.Known {
			t.Errorf("after a hint has arrived: %+v", l)
		}
		poll.Eventually(w.t, 4*time.Second, "known again", func() bool { return lagOf(t, target).Known })
	})
}

// A joiner takes over old writes from near owners. Its earlier exchanges with the far region say nothing of those.
func TestTheLagThroughAChangeOfMembers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := joinInNYC(t, 50)
		c.start()
		poll.Eventually(c.t, time.Minute, "whole", func() bool { return len(c.filling(c.joiner)) == 0 })
		time.Sleep(30 * time.Second)
		if l := lagOf(t, c.nodes[0]); !l.Known || l.Lag > 30*time.Second {
			t.Errorf("an old owner during the change: %+v", l)
		}
		c.know(2, c.both()[1:], 0, 1, 2, 3, 4)
		if l := lagOf(t, c.joiner); l.Known {
			t.Errorf("the joiner, when reads have moved: %+v", l)
		}
		poll.Eventually(c.t, 5*time.Second, "known again", func() bool {
			return !slices.ContainsFunc(c.nodes, func(n *testNode) bool { return !lagOf(t, n).Known })
		})
	})
}

// A far node that has just started answers before its trees are built.
func TestTheLagIsKnownSoonAfterTreesAreReady(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newRegions(t, worldOptions{idle: true}, "nyc tokyo")
		w.nodes[1].store.with(0, func(p *memPart) { p.unready = true })
		w.start()
		time.Sleep(3 * time.Second)
		w.nodes[1].store.with(0, func(p *memPart) { p.unready = false })
		poll.Eventually(w.t, 8*time.Second, "known", func() bool { return lagOf(t, w.nodes[0]).Known })
	})
}
