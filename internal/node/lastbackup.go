package node

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/internal/catalog/lastbackup"
	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/peer"
)

// joinLastBackup loads the time of the last backup, and publishes it as a metric.
func (n *Node) joinLastBackup(now func() time.Time) (err error) {
	n.backups, err = lastbackup.New(spread.Deps{
		Self: n.self(), Store: n.meta(), Peers: n.toAllMembers(), Alive: n.livePeers, Older: peer.Older, Log: n.log,
	}, now)
	if err != nil {
		return err
	}
	for endpoint, h := range n.backups.Handlers() {
		n.transport.Handle(endpoint, n.gate.IfCurrent(h))
	}
	n.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "dunlin_cluster_last_backup_timestamp_seconds",
		Help: "When the last complete and verified backup began, in seconds since 1970. 0: the cluster has had none.",
	}, func() float64 { return float64(max(n.backups.Begun().Unix(), 0)) }))
	return nil
}
