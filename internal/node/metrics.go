package node

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/observe/vitals"
	"github.com/dunlindb/dunlin/internal/transport"
)

// registerCluster publishes what the cluster counts, and whether this node is ready.
func registerCluster(r *prometheus.Registry, c *cluster.Cluster, ready func() error) {
	gauge := func(name, help string, f func() float64) {
		r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Namespace: "dunlin", Subsystem: "cluster", Name: name, Help: help}, f))
	}
	counter := func(name, help string, f func(cluster.Stats) uint64) {
		r.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Namespace: "dunlin", Subsystem: "cluster", Name: name, Help: help},
			func() float64 { return float64(f(c.Stats())) }))
	}
	gauge("members", "Members of the layout.", func() float64 {
		if ring := c.Ring(); ring != nil {
			return float64(len(ring.Members()))
		}
		return 0
	})
	gauge("members_alive", "Members of the layout that answer now.", func() float64 {
		n := 0
		if ring := c.Ring(); ring != nil {
			for _, m := range ring.Members() {
				if c.Alive(m.ID) {
					n++
				}
			}
		}
		return float64(n)
	})
	gauge("members_older", "Members whose programs are older than this node's, as far as it knows.", func() float64 {
		return float64(len(c.Lacking(cluster.AllCapabilities &^ cluster.CapStrong))) // CapStrong depends on a setting, too
	})
	gauge("epoch", "Epoch of the layout; 0 while there is none.", func() float64 {
		if ring := c.Ring(); ring != nil {
			return float64(ring.Epoch())
		}
		return 0
	})
	gauge("ready", "1 when this node may serve.", func() float64 {
		if ready() != nil {
			return 0
		}
		return 1
	})
	counter("conflicts_total", "Times a live node's id appeared at a second address.", func(s cluster.Stats) uint64 { return s.Conflicts })
	counter("foreign_total", "Alive messages of another cluster of the same name.", func(s cluster.Stats) uint64 { return s.Foreign })
	counter("malformed_total", "Unreadable gossip.", func(s cluster.Stats) uint64 { return s.Malformed })
	counter("rejoins_total", "Attempts to reach a lost peer or a seed.", func(s cluster.Stats) uint64 { return s.Rejoins })
}

func registerLinks(r *prometheus.Registry, t *transport.Transport) {
	r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "dunlin", Subsystem: "cluster", Name: "weak_links",
		Help: "Nodes that are connected without encryption, although this node has a secret, or that use the secret of --secret-accept.",
	}, func() float64 { return float64(t.WeakLinks()) }))
}

// registerClock publishes the machine's wall clock. Prometheus can compare it with the time of the scrape.
func registerClock(r *prometheus.Registry, now func() time.Time) {
	r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "dunlin_clock_seconds", Help: "This node's wall clock, in seconds since 1970."},
		func() float64 { return float64(now().UnixMilli()) / 1000 }))
}

// sampleVitals keeps the last hour of the figures that the console draws.
func (n *Node) sampleVitals(context.Context) error {
	ctx, stop := context.WithCancel(context.Background())
	var sampling sync.WaitGroup
	sampling.Go(func() {
		n.vitals.Run(ctx, func() vitals.Levels {
			disk := n.store.Status()
			levels := vitals.Levels{DiskFree: disk.Free, DiskTotal: disk.Total}
			for _, t := range n.store.HintTargets() {
				levels.Hints += int64(t.Hints)
			}
			return levels
		})
	})
	n.onStop(func() { stop(); sampling.Wait() })
	return nil
}
