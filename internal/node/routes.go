package node

import (
	"cmp"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/internal/transport"
	"github.com/dunlindb/dunlin/ring"
)

// routes registers the metric of the bytes to each region, and returns the transport's Options.Route. A peer's route is known once the
// peer is a member. It never changes, because a member keeps its region for life.
func (n *Node) routes() func(ring.NodeID) (transport.Route, bool) {
	sent := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "dunlin_region_sent_bytes_total", Help: "Bytes of calls and answers sent to the members of a region, after compression.",
	}, []string{"region"})
	n.registry.MustRegister(sent)
	own := cmp.Or(n.cfg.Region, ring.DefaultRegion)
	sent.WithLabelValues(own)
	return func(peer ring.NodeID) (transport.Route, bool) {
		e := n.cluster.Epochs()
		if e == nil {
			return transport.Route{}, false
		}
		region := e.RegionOf(peer)
		if region == "" {
			return transport.Route{}, false
		}
		counter := sent.WithLabelValues(region)
		return transport.Route{Far: region != own, Sent: func(bytes int) { counter.Add(float64(bytes)) }}, true
	}
}
