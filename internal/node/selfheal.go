package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/node/selfheal"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// joinSelfHealing connects the work of --heal-after.
func (n *Node) joinSelfHealing() (err error) {
	v := n.view() // Stop clears n.store
	self := ring.Member{ID: n.self(), Name: n.cfg.Name, Zone: n.cfg.Zone, Weight: n.cfg.Weight}
	if n.cfg.Region != ring.DefaultRegion {
		self.Region = n.cfg.Region
	}
	n.keeper, err = selfheal.New(selfheal.Deps{
		After: n.cfg.HealAfter, Self: self, Partitions: n.cfg.Partitions,
		Cluster: n.cluster, Syncer: n.syncer, Ready: v.Ready, Survey: n.surveyor.Take, Events: n.events, Log: n.log, Now: n.now,
		Records: spread.Deps{
			Self: n.self(), Store: n.meta(), Peers: n.toAllMembers(), Alive: n.livePeers, Members: n.otherMembers, Older: peer.Older, Log: n.log,
		},
		BadDisk: n.missesWrites,
		Hinted: func() []ring.NodeID {
			targets := v.store.DroppedTargets()
			for _, t := range v.store.HintTargets() {
				targets = append(targets, t.ID)
			}
			return targets
		},
	})
	if err != nil {
		return err
	}
	for endpoint, h := range n.keeper.Handlers() {
		n.transport.Handle(endpoint, n.gate.IfCurrent(h))
	}
	n.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "dunlin_cluster_last_healing_timestamp_seconds",
		Help: "When the cluster last gave up a member after --heal-after, in seconds since 1970. 0: never.",
	}, func() float64 {
		if last := n.keeper.Last(); last != nil {
			return float64(last.Time.Unix())
		}
		return 0
	}))
	return nil
}

var (
	healingHeldDesc = prometheus.NewDesc("dunlin_cluster_healing_held",
		"1 while a member is down, and a guard or a pause keeps --heal-after from giving it up.", nil, nil)
	healingPausedDesc = prometheus.NewDesc("dunlin_cluster_healing_paused", "1 while an operator has paused --heal-after.", nil, nil)
)

// healingGauges returns the values for healingHeldDesc and healingPausedDesc.
func healingGauges(s *client.HealStatus) (held, paused float64) {
	if s.State == client.HealPaused {
		paused = 1
	}
	if s.Member != "" && (s.State == client.HealPaused || s.State == client.HealHeld) {
		held = 1
	}
	return held, paused
}
