package node

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/singleflight"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/health"
	"github.com/dunlindb/dunlin/internal/observe/survey"
	"github.com/dunlindb/dunlin/ring"
)

// scrapeSurvey is how long a scrape waits for the other members.
const scrapeSurvey = 2 * time.Second

// joinSurvey lets this node answer surveys, and take one for each scrape.
func (n *Node) joinSurvey() {
	v := n.view() // Stop clears n.store
	n.surveyor = &survey.Surveyor{
		Self: n.self(), Alive: n.cluster.Alive, Call: n.toAllMembers().Call, Ping: coordinator.EndpointPing,
		Own: func() survey.Report { return n.ownReport(v) }, Waiting: n.waitingNodes,
		Epochs: func() *ring.Epochs {
			if v.Ready() != nil { // other members may refuse its calls, although they are well
				return nil
			}
			return v.Epochs()
		},
	}
	n.transport.Handle(survey.Endpoint, n.surveyor.Serve)
	healing := func(found survey.Result) *client.HealStatus { return n.keeper.Status(found) }
	n.registry.MustRegister(&surveyCollector{surveyor: n.surveyor, view: v, healing: healing})
}

// missesWrites reports whether the disk is stalled, failing, or too full for other nodes' writes.
func (n *Node) missesWrites() bool {
	return n.health.Verdict().Disk.Sickness != "" || n.store.Status().FullReplica
}

// ownReport lists the partitions that this node has a reason to doubt.
func (n *Node) ownReport(v view) (r survey.Report) {
	if c, known := v.store.Contents(); known {
		r.Contents = new(survey.Contents{Keys: c.Keys, Bytes: c.Bytes})
	}
	r.Disk = diskReport(v.store, v.Epochs(), n.self())
	r.Healing, r.NoFsync = n.keeper.Report(), n.cfg.Durability == config.DurabilityOS
	e := v.Epochs()
	if e == nil {
		r.Doubts = map[survey.Reason][]int{survey.NotReady: nil}
		return r
	}
	reading, gaps := e.Reading(), n.syncer.Gaps()
	r.Doubts = map[survey.Reason][]int{survey.Filling: gaps.Filling, survey.Damaged: gaps.Damaged, survey.Uncompared: gaps.Uncompared}
	r.Changing = e.Changing()
	r.WrongClock = n.health.Verdict().Clock.Sickness == health.ClockContradicted
	if v.Ready() != nil {
		r.Doubts[survey.NotReady] = e.Held(n.self())
	}
	switch n.health.Verdict().Disk.Sickness {
	case health.DiskStalled:
		r.Doubts[survey.DiskStalled] = e.Held(n.self())
	case health.DiskFailing:
		r.Doubts[survey.DiskFailing] = e.Held(n.self())
	}
	if v.store.Status().FullReplica {
		r.Doubts[survey.DiskFull] = e.Held(n.self())
	}
	hinted := func(target ring.NodeID, p int) {
		if p < reading.Partitions() && reading.IsPrimary(p, target) {
			r.Doubts[survey.Hints] = append(r.Doubts[survey.Hints], p)
		}
	}
	for _, t := range v.store.HintTargets() {
		for _, p := range t.Partitions {
			hinted(t.ID, p)
		}
	}
	for _, target := range v.store.DroppedTargets() {
		for _, d := range v.store.Dropped(target) {
			hinted(target, d.Partition)
		}
	}
	return r
}

var (
	underReplicatedDesc = prometheus.NewDesc("dunlin_cluster_underreplicated_partitions",
		"Partitions of the whole cluster that have a replica which is down or may lack writes. 0: all data is on all its replicas.", nil, nil)
	roundTripDesc  = prometheus.NewDesc("dunlin_peer_rtt_seconds", "Round trip to another member, measured during the scrape.", []string{"peer"}, nil)
	keysDesc       = prometheus.NewDesc("dunlin_storage_keys", "Keys with a value on this node.", nil, nil)
	tombstonesDesc = prometheus.NewDesc("dunlin_storage_tombstones", "Deleted and swept keys on this node that wait to be reaped.", nil, nil)
	dataBytesDesc  = prometheus.NewDesc("dunlin_storage_data_bytes", "Bytes of this node's keys, values and versions, before compression.", nil, nil)
)

// surveyCollector leaves out a figure that is not known, where a gauge would show 0.
type surveyCollector struct {
	surveyor *survey.Surveyor
	view     view
	healing  func(survey.Result) *client.HealStatus
	shared   singleflight.Group // concurrent scrapes share one survey
}

// Describe implements prometheus.Collector.
func (c *surveyCollector) Describe(descs chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		underReplicatedDesc, roundTripDesc, keysDesc, tombstonesDesc, dataBytesDesc, healingHeldDesc, healingPausedDesc,
	} {
		descs <- d
	}
}

// Collect implements prometheus.Collector.
func (c *surveyCollector) Collect(metrics chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		if m, err := prometheus.NewConstMetric(d, prometheus.GaugeValue, value, labels...); err == nil {
			metrics <- m
		}
	}
	if held, known := c.view.store.Contents(); known {
		gauge(keysDesc, float64(held.Keys))
		gauge(tombstonesDesc, float64(held.Tombstones))
		gauge(dataBytesDesc, float64(held.Bytes))
	}
	shared, _, _ := c.shared.Do("", func() (any, error) {
		ctx, cancel := context.WithTimeout(context.Background(), scrapeSurvey)
		defer cancel()
		return c.surveyor.Take(ctx), nil
	})
	result := shared.(survey.Result)
	if r := result.Replication; r != nil && r.UnderReplicated != nil {
		gauge(underReplicatedDesc, float64(*r.UnderReplicated))
	}
	if s := c.healing(result); s != nil {
		held, paused := healingGauges(s)
		gauge(healingHeldDesc, held)
		gauge(healingPausedDesc, paused)
	}
	roundTrips := make(map[string]time.Duration) // a node and its replacement may have one name
	for _, m := range result.Members {
		if m.RoundTrip > 0 {
			roundTrips[m.Name] = max(roundTrips[m.Name], m.RoundTrip)
		}
	}
	for name, d := range roundTrips {
		gauge(roundTripDesc, d.Seconds(), name)
	}
}
