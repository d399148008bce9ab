package strong

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/peer"
)

type metrics struct {
	answered, failed, indeterminate prometheus.Counter
	phases                          [register.Accepting + 1]prometheus.Counter
	forwards                        prometheus.Counter
}

func newMetrics(r prometheus.Registerer) metrics {
	opts := func(name, help string) prometheus.CounterOpts {
		return prometheus.CounterOpts{Namespace: "dunlin", Subsystem: "strong", Name: name, Help: help}
	}
	requests := prometheus.NewCounterVec(opts("requests_total", "Requests of clients for keys of strong buckets, by result."), []string{"result"})
	phases := prometheus.NewCounterVec(opts("phases_total", "Round trips to the primaries of strong keys, by phase."), []string{"phase"})
	m := metrics{
		answered: requests.WithLabelValues("answered"), failed: requests.WithLabelValues("failed"), indeterminate: requests.WithLabelValues("indeterminate"),
		forwards: prometheus.NewCounter(opts("forwards_total", "Requests for strong keys that were handed to their coordinator.")),
	}
	for phase := range m.phases {
		m.phases[phase] = phases.WithLabelValues(register.Phase(phase).String())
	}
	if r != nil {
		r.MustRegister(requests, phases, m.forwards)
	}
	return m
}

func (m *metrics) done(failure *peer.QuorumError) {
	switch {
	case failure == nil:
		m.answered.Inc()
	case failure.Outcome == peer.Indeterminate:
		m.indeterminate.Inc()
	default:
		m.failed.Inc()
	}
}
