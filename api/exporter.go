package api

import (
	"net/http"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/access"
)

// exporters answer /metrics.
type exporters struct {
	all            http.Handler
	withoutBuckets http.Handler // leaves out the metrics that name a bucket
}

func newExporters(reg prometheus.Gatherer) exporters {
	opts := promhttp.HandlerOpts{MaxRequestsInFlight: 4}
	withoutBuckets := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := reg.Gather()
		return slices.DeleteFunc(families, namesBuckets), err
	})
	return exporters{all: promhttp.HandlerFor(reg, opts), withoutBuckets: promhttp.HandlerFor(withoutBuckets, opts)}
}

func namesBuckets(family *dto.MetricFamily) bool {
	for _, metric := range family.GetMetric() {
		for _, label := range metric.GetLabel() {
			if label.GetName() == "bucket" {
				return true
			}
		}
	}
	return false
}

// showMetrics answers every user, but names buckets only to a user who may read all of them.
func (a *api) showMetrics(w http.ResponseWriter, r *http.Request, _ web.Query) *web.Problem {
	exporter := a.exporters.all
	if a.judge(r, access.Read, access.Everything) != nil {
		exporter = a.exporters.withoutBuckets
	}
	exporter.ServeHTTP(w, r)
	return nil
}
