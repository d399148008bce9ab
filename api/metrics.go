package api

import (
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/internal/limits/admission"
	"github.com/dunlindb/dunlin/internal/limits/budget"
)

type metrics struct {
	requests  *prometheus.CounterVec
	seconds   *prometheus.HistogramVec
	refused   prometheus.Counter
	abandoned prometheus.Counter
	// anonymous requests pass only where no credentials are required.
	anonymous prometheus.Counter
	siblings  prometheus.Histogram
	batch     *prometheus.CounterVec
}

// newMetrics declares all metrics of this package.
func newMetrics(reg *prometheus.Registry, q *admission.Slots, turns *admission.Turns, b *budget.Budget) (*metrics, error) {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "dunlin_http_requests_total", Help: "Requests answered, by route, method and status (499: client gone).",
		}, []string{"route", "method", "code"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "dunlin_http_request_seconds", Help: "Time from a request's header to its answer, by route and method.",
			Buckets:                        []float64{.0005, .001, .0025, .005, .01, .025, .1, .5, 1, 5, 30},
			NativeHistogramBucketFactor:    1.1,
			NativeHistogramMaxBucketNumber: 100,
		}, []string{"route", "method"}),
		refused: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "dunlin_http_refused_total", Help: "Requests refused because too many waited for their turn, or because their own turn came too late.",
		}),
		abandoned: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "dunlin_http_abandoned_writes_total", Help: "Writes that were not done because their clients had left. Each write of a batch counts.",
		}),
		anonymous: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "dunlin_http_anonymous_total", Help: "Requests without credentials that --access required would refuse.",
		}),
		siblings: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "dunlin_http_siblings", Help: "Live siblings of the keys that were answered.",
			Buckets: []float64{0, 1, 2, 3, 5, 10, 25, 50, 100},
		}),
		batch: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "dunlin_http_batch_operations_total", Help: "Operations of batches, by kind and status.",
		}, []string{"op", "code"}),
	}
	inFlight := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "dunlin_http_in_flight", Help: "Requests worked on now.",
	}, func() float64 { return float64(q.Working()) })
	waiting := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "dunlin_http_waiting", Help: "Requests that wait for their turn.",
	}, func() float64 { return float64(q.Waiting() + turns.Waiting()) })
	limit := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "dunlin_http_in_flight_limit", Help: "How many requests are worked on at once: --max-in-flight.",
	}, func() float64 { return float64(q.Limit()) })
	all := []prometheus.Collector{m.requests, m.seconds, m.refused, m.abandoned, m.anonymous, m.siblings, m.batch, inFlight, waiting, limit}
	for _, c := range append(all, memoryMetrics(b)...) {
		if err := reg.Register(c); err != nil {
			return nil, fmt.Errorf("api: metrics: %w", err)
		}
	}
	return m, nil
}

func memoryMetrics(b *budget.Budget) []prometheus.Collector {
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "dunlin_http_memory_limit_bytes", Help: "The budget of memory for requests and answers.",
		}, func() float64 { return float64(b.Stats().Limit) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "dunlin_http_memory_used_bytes", Help: "What requests and answers hold of their budget.",
		}, func() float64 { return float64(b.Stats().Used) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "dunlin_http_memory_waiting", Help: "Requests that wait for memory now.",
		}, func() float64 { return float64(b.Stats().Waiting) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "dunlin_http_memory_waits_total", Help: "Times that a request had to wait for memory.",
		}, func() float64 { return float64(b.Stats().Waits) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "dunlin_http_stalled_closed_total", Help: "Stalled clients that were closed because other requests waited for memory.",
		}, func() float64 { return float64(b.Stats().Closed) }),
	}
}

// otherMethod stands for all methods that no route has, since clients can make up any number of them.
const otherMethod = "other"

// routeMetrics are the metrics of a path, by method.
type routeMetrics map[string]*methodMetrics

// methodMetrics are the metrics of one method of a path. Each metric is looked up by its labels once, when it is first used.
type methodMetrics struct {
	all           *metrics
	route, method string

	mu      sync.Mutex // held while a counter is added
	known   atomic.Pointer[map[int]prometheus.Counter]
	seconds atomic.Pointer[prometheus.Observer]
}

func (m *metrics) route(path string) routeMetrics {
	out := make(routeMetrics)
	for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodPut, http.MethodPost, http.MethodPatch, http.MethodDelete, otherMethod} {
		out[method] = &methodMetrics{all: m, route: path, method: method}
	}
	return out
}

func (r routeMetrics) of(method string) *methodMetrics {
	if m := r[method]; m != nil {
		return m
	}
	return r[otherMethod]
}

// observe counts an answer.
func (m *methodMetrics) observe(code int, took time.Duration) {
	known := m.known.Load()
	if known == nil || (*known)[code] == nil {
		known = m.add(code)
	}
	(*known)[code].Inc()
	(*m.seconds.Load()).Observe(took.Seconds())
}

func (m *methodMetrics) add(code int) *map[int]prometheus.Counter {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := make(map[int]prometheus.Counter)
	if known := m.known.Load(); known != nil {
		maps.Copy(next, *known)
	}
	next[code] = m.all.requests.WithLabelValues(m.route, m.method, strconv.Itoa(code))
	seconds := m.all.seconds.WithLabelValues(m.route, m.method)
	m.seconds.Store(&seconds)
	m.known.Store(&next)
	return &next
}
