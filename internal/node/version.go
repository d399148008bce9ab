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
	info := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "dunlin_build_info", Help: "Always 1. The labels describe the program."},
		[]string{"commit", "go", "modified", "version"})
	info.WithLabelValues(v.Commit, runtime.Version(), strconv.FormatBool(v.Modified), v.Version).Set(1)
	return info
}
