package node

import (
	"context"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/singleflight"

	"github.com/dunlindb/dunlin/internal/observe/events"
	"github.com/dunlindb/dunlin/internal/observe/usage"
	"github.com/dunlindb/dunlin/internal/storage"
)

// largestBuckets is how many buckets have metrics.
const largestBuckets = 50

// bucketUsage holds the parts that measure buckets, and publishes their metrics.
type bucketUsage struct {
	*usage.Counter
	*usage.Quotas
	meter  *storage.Meter
	shared singleflight.Group // concurrent scrapes share one count
}

// joinUsage needs the surveyor.
func (n *Node) joinUsage() {
	meter := n.store.NewMeter()
	counter := &usage.Counter{Self: n.self(), Epochs: n.surveyor.Epochs, Alive: n.cluster.Alive, Call: n.surveyor.Call, Own: meter.Count}
	n.usage = &bucketUsage{Counter: counter, Quotas: usage.NewQuotas(), meter: meter}
	n.transport.Handle(usage.Endpoint, counter.Serve)
	n.registry.MustRegister(n.usage)
}

func (n *Node) startQuotas(context.Context) error {
	deps := usage.QuotaDeps{
		Count: n.usage.Count,
		Sample: func(ctx context.Context, buckets []string) {
			_ = n.usage.meter.Sample(ctx, buckets, n.now()) // expired values then count; the sweeper reports an unreadable index
		},
		Reached: func(bucket string) {
			n.events.Repeat(events.Quota, "",
				"Bucket "+bucket+" has reached its max_size, so it takes no new or larger values; delete keys, or raise max_size")
		},
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { n.usage.Run(ctx, deps) })
	n.onStop(func() {
		cancel()
		running.Wait()
	})
	return nil
}

func bucketDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help+" Only for the 50 buckets that are largest on this node.", []string{"bucket"}, nil)
}

var (
	bucketKeysDesc  = bucketDesc("dunlin_bucket_keys", "Keys of a bucket in the whole cluster.")
	bucketBytesDesc = bucketDesc("dunlin_bucket_bytes", "Bytes of one copy of a bucket's keys, values and versions.")
	bucketLimitDesc = bucketDesc("dunlin_bucket_max_bytes", "The max_size of a bucket, or 0.")
	fullBucketsDesc = prometheus.NewDesc("dunlin_buckets_full", "Buckets that have reached their max_size.", nil, nil)
)

// Describe implements prometheus.Collector.
func (u *bucketUsage) Describe(descs chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{bucketKeysDesc, bucketBytesDesc, bucketLimitDesc, fullBucketsDesc} {
		descs <- d
	}
}

// Collect implements prometheus.Collector.
func (u *bucketUsage) Collect(metrics chan<- prometheus.Metric) {
	shared, _, _ := u.shared.Do("", func() (any, error) { return u.gauges(), nil })
	for _, m := range shared.([]prometheus.Metric) {
		metrics <- m
	}
}

// gauges leaves out a bucket whose figure is incomplete.
func (u *bucketUsage) gauges() (all []prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value int64, labels ...string) {
		if m, err := prometheus.NewConstMetric(d, prometheus.GaugeValue, float64(value), labels...); err == nil {
			all = append(all, m)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), scrapeSurvey)
	defer cancel()
	names := u.meter.Largest(largestBuckets)
	for i, f := range u.Count(ctx, names) {
		if f.Complete() {
			gauge(bucketKeysDesc, f.Keys, names[i])
			gauge(bucketBytesDesc, f.Bytes, names[i])
			gauge(bucketLimitDesc, u.Limit(names[i]), names[i])
		}
	}
	gauge(fullBucketsDesc, int64(u.FullBuckets()))
	return all
}
