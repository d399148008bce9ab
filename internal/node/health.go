package node

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/health"
	"github.com/dunlindb/dunlin/internal/kv/strong"
	"github.com/dunlindb/dunlin/internal/observe/events"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// setClock chooses the time that all parts of the node use.
func (n *Node) setClock() {
	n.clock = health.NewClock(n.deps.Now)
	if n.now = n.clock.Now; n.deps.Uncorrected {
		n.now = n.clock.Machine
	}
}

func (n *Node) sessionNow() time.Time {
	if n.deps.SessionNow != nil {
		return n.deps.SessionNow()
	}
	return n.now()
}

// skew returns by how much the times of the members may differ.
func (n *Node) skew() time.Duration {
	if n.deps.Uncorrected || n.health.Verdict().Clock.Sickness == health.ClockDisputed {
		return math.MaxInt64
	}
	return 5 * health.Tolerance // two clocks that agree with a third one, each over a slow link
}

// joinHealth builds the monitor of this node's disk and clock, and registers its endpoint and its metric.
func (n *Node) joinHealth() {
	n.health = health.New(health.Deps{
		Self: n.self(), Clock: n.clock, Disk: n.store, Epochs: n.cluster.Epochs, Alive: n.cluster.Alive, Started: n.gate.Opened,
		Call: n.transport.Call, Shaky: n.peers.Shaky, Log: n.log, PassedBefore: n.passedBefore(),
		Changed: func(s health.Standings) { n.peers.SetStandings(s.Avoided, s.Ranks) },
		Recovered: func(s health.Sickness) {
			what := strings.ReplaceAll(string(s), "_", " ")
			n.events.Repeat(events.Recovered, n.cfg.Name, fmt.Sprintf("%s no longer reports: %s", n.cfg.Name, what))
		},
	})
	n.onStop(n.health.Close)
	registerClock(n.registry, n.clock.Machine)
	n.transport.Handle(health.Endpoint, n.health.Serve)
	n.transport.Handle(health.EndpointStores, n.health.ServeStores)
	n.registry.MustRegister(prometheus.CollectorFunc(func(metrics chan<- prometheus.Metric) {
		v := n.health.Verdict()
		for _, s := range health.Sicknesses {
			value := 0.0
			if v.Disk.Sickness == s || v.Clock.Sickness == s {
				value = 1
			}
			metrics <- prometheus.MustNewConstMetric(sickDesc, prometheus.GaugeValue, value, string(s))
		}
	}))
}

var sickDesc = prometheus.NewDesc("dunlin_node_sick", "1 while this node has the sickness.", []string{"sickness"}, nil)

// coordinating are the endpoints at which this node coordinates a request that another node has forwarded.
var coordinating = []string{coordinator.EndpointPut, coordinator.EndpointPuts, coordinator.EndpointChange, strong.EndpointConduct}

// withSettledClock makes a forwarded request wait for the check of the clock, as a client's request does.
func (n *Node) withSettledClock(endpoint string, h peer.Handler) peer.Handler {
	if !slices.Contains(coordinating, endpoint) {
		return h
	}
	return func(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
		n.health.Settle()
		return h(ctx, from, body)
	}
}
