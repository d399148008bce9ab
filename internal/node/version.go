package node

import (
	"runtime"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/internal/version"
)

// buildInfo is the metric whose labels describe the program.
func buildInfo() prometheus.Collector {
	v := version.Get()
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "dunlin_build_info", Help: "Always 1. The labels describe the program.",
		ConstLabels: prometheus.Labels{"version": v.Version, "commit": v.Commit, "modified": strconv.FormatBool(v.Modified), "go": runtime.Version()},
	}, func() float64 { return 1 })
}
