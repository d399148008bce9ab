package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/gossipnet"
)

// regionalConfigs returns the settings of founders called a, b and so on, one for each of the regions.
func (w *world) regionalConfigs(regions ...string) (cfgs []Config) {
	var seeds []string
	for i := range regions {
		seeds = append(seeds, fmt.Sprintf("%c@%s", 'a'+i, addrOf(i+1)))
	}
	for i, region := range regions {
		cfgs = append(cfgs, w.config(string(rune('a'+i)), strings.Join(seeds, ",")))
		cfgs[i].Region = region
	}
	return cfgs
}

func (w *world) startAll(cfgs []Config) (nodes []*Cluster) {
	for i, cfg := range cfgs {
		nodes = append(nodes, w.start(cfg, addrOf(i+1)))
	}
	return nodes
}

// newcomer starts a node that joins through a.
func (w *world) newcomer(name, region string, addr int) *Cluster {
	cfg := w.config(name, addrOf(1))
	cfg.Region = region
	return w.start(cfg, addrOf(addr))
}

func wantHolding(t *testing.T, c *Cluster, regions ...string) {
	t.Helper()
	if got := c.Ring().Regions(); !slices.Equal(got, regions) {
		t.Fatalf("%v hold copies, want %v", got, regions)
	}
}

func TestRegionsComeAndGo(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		n := w.startAll(w.regionalConfigs("nyc", "nyc", "default"))
		w.awaitEpoch(time.Minute, 1, n...)
		wantHolding(t, n[0], "default", "nyc")

		n = append(n, w.newcomer("d", "tokyo", 4))
		w.awaitEpoch(time.Minute, 2, n...)
		wantHolding(t, n[3], "default", "nyc")
		apply(t, n[3], epochs.Request{Action: epochs.ActionAddRegion, Region: "tokyo"})
		w.awaitEpoch(time.Minute, 3, n...)
		apply(t, n[0], epochs.Request{Action: epochs.ActionDropRegion, Region: "default"})
		w.awaitEpoch(time.Minute, 4, n...)
		wantHolding(t, n[2], "nyc", "tokyo")

		w.lose(n[2:], n[:2]...)
		apply(t, n[3], epochs.Request{Action: epochs.ActionRemove, Node: "a,b", Force: true})
		w.awaitEpoch(time.Minute, 5, n[2:]...)
		wantHolding(t, n[2], "tokyo")
	})
}

func TestANodeWithARegionWaitsForOlderMembers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, n := w.abc()
		n[2] = w.restart(&cfgs[2], n[2], addrOf(3), true)
		d := w.newcomer("d", "tokyo", 4)
		w.awaitText(time.Minute, d, "update or start c first")
		w.lose([]*Cluster{n[0], n[1], d}, n[2]) // now only the members know its program
		w.awaitText(time.Minute, d, "says", "update or start c first")

		n[2] = w.restart(&cfgs[2], n[2], addrOf(3), false)
		w.awaitEpoch(time.Minute, 2, append(n, d)...)
	})
}

func TestFoundersWithRegionsWaitForAnOlderOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs := w.regionalConfigs("nyc", "")
		cfgs[1].Hide = AllCapabilities
		a := w.start(cfgs[0], addrOf(1))
		b := w.start(cfgs[1], addrOf(2))
		w.awaitText(time.Minute, a, "update or start b first")
		if m := a.metaNow(); !m.Vote.zero() || m.Founding == founding(&cfgs[1]) {
			t.Error("a has voted, or an older program would vote with it")
		}
		w.awaitEpoch(time.Minute, 1, a, w.restart(&cfgs[1], b, addrOf(2), false))
	})
}

func TestAWrongRegionChangesNothing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs := w.regionalConfigs("nyc", "nyc", "london")
		n := w.startAll(cfgs)
		w.awaitEpoch(time.Minute, 1, n...)
		w.awaitText(time.Minute, w.newcomer("d", "NYC", 4), `spells region "NYC" as "nyc"`)
		w.awaitText(time.Minute, w.newcomer("e", "", 5), "no --region", "london, nyc")

		w.lose(n[:2], n[2])
		for _, region := range []string{"", "nyc"} {
			cfg := cfgs[2]
			cfg.Region = region
			if _, err := New(cfg); err == nil || !strings.Contains(err.Error(), "start it with --region london") {
				t.Errorf("a start in region %q: %v", region, err)
			}
		}
		heir := w.config("c", addrOf(1))
		heir.Self, heir.Region, heir.Replace = nodeID("heir"), "nyc", true
		w.awaitText(time.Minute, w.start(heir, addrOf(6)), "start the new node with --region london")
		w.awaitEpoch(time.Second, 1, n[:2]...)
	})
}

func TestGossipSuspectsNoFarMember(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs := w.regionalConfigs("x", "x", "y", "y", "z", "z")
		distances := map[[2]string]time.Duration{}
		for i := range cfgs {
			for j := range cfgs {
				if cfgs[i].Region != cfgs[j].Region {
					distances[[2]string{addrOf(i + 1), addrOf(j + 1)}] = 150 * time.Millisecond // each way
				}
			}
		}
		w.net.SetDistances(distances)
		w.net.SetFaults(gossipnet.Faults{MinLatency: time.Millisecond, MaxLatency: 20 * time.Millisecond, Loss: 0.01})
		n := w.startAll(cfgs)
		w.awaitReady(time.Minute, n...)
		w.awaitWhole(time.Minute, n...)
		var deaths atomic.Int32
		for _, c := range n {
			c.Subscribe(func(e Event) {
				if e.Kind == EventDead {
					deaths.Add(1)
				}
			})
		}
		time.Sleep(5 * time.Minute)
		if deaths.Load() > 0 {
			t.Errorf("members were declared dead %d times", deaths.Load())
		}
	})
}

// Each seed beyond a cut takes the stream timeout.
func TestSilentSeedsAreDialledTogether(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfg := w.config("a", "")
		for i := range 3 * dialsAtOnce {
			cfg.Seeds = append(cfg.Seeds, Seed{Addr: addrOf(i + 2)})
			w.net.Cut(addrOf(1), addrOf(i+2))
		}
		a := w.start(cfg, addrOf(1))
		time.Sleep(streamTimeout / 2)
		for round := 1; round <= 3; round++ {
			if got := a.Stats().Rejoins; got != uint64(round*dialsAtOnce) {
				t.Fatalf("%d dials in round %d", got, round)
			}
			time.Sleep(streamTimeout)
		}
	})
}
