// Package vitals keeps the last hour of a node's main figures in a fixed amount of memory. The console draws them, so that an
// operator who comes after an alert sees the time before it. Longer histories are the task of Prometheus.
//
// The package knows nothing of what it counts. Run is its only goroutine, and the caller starts it.
package vitals

import (
	"context"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Step is the time between two samples.
	Step = 10 * time.Second
	// kept is the number of samples in an hour.
	kept = int(time.Hour / Step)
	// buckets count latencies: four for each doubling of the microseconds, up to two minutes.
	buckets = 4 * 27
)

// Levels are the figures that a node reads when it takes a sample.
type Levels struct {
	DiskFree  uint64 `json:"disk_free"`  // bytes
	DiskTotal uint64 `json:"disk_total"` // bytes
	Hints     int64  `json:"hints"`      // held for other nodes
}

// Sample describes one Step.
type Sample struct {
	Time     time.Time `json:"time"`     // the end of the step
	Requests float64   `json:"requests"` // a second
	Errors   float64   `json:"errors"`   // a second
	P99      float64   `json:"p99_ms"`   // rounded up by at most a quarter; 0 without requests
	Levels
}

// Recorder counts requests and keeps the samples. It is safe for concurrent use.
type Recorder struct {
	started   time.Time
	errors    atomic.Uint64
	latencies [buckets]atomic.Uint64

	mu      sync.Mutex
	samples []Sample // the oldest first
}

// New returns a recorder without samples.
func New() *Recorder { return &Recorder{started: time.Now().UTC()} }

// Started returns when the recorder was made.
func (r *Recorder) Started() time.Time { return r.started }

// Observe counts a request.
func (r *Recorder) Observe(took time.Duration, failed bool) {
	r.latencies[bucketOf(took)].Add(1)
	if failed {
		r.errors.Add(1)
	}
}

// bucketOf uses the position of the highest bit of the microseconds, and the two bits below it.
func bucketOf(d time.Duration) int {
	us := uint64(max(d.Microseconds(), 4))
	high := bits.Len64(us) - 1
	return min(4*high+int(us>>(high-2)&3), buckets-1)
}

// upperBound returns the milliseconds at which a bucket ends.
func upperBound(bucket int) float64 { return float64(uint64(5+bucket%4)<<(bucket/4)) / 4000 }

// Run takes a sample at once, and then one for each Step, until ctx ends.
func (r *Recorder) Run(ctx context.Context, levels func() Levels) {
	tick := time.NewTicker(Step)
	defer tick.Stop()
	for last := time.Now().Add(-Step); ; {
		now := time.Now()
		r.add(r.sample(now, now.Sub(last), levels()))
		last = now
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// sample resets the counters. span exceeds Step if the process was frozen.
func (r *Recorder) sample(now time.Time, span time.Duration, l Levels) Sample {
	var counts [buckets]uint64
	var total uint64
	for i := range counts {
		counts[i] = r.latencies[i].Swap(0)
		total += counts[i]
	}
	perSecond := func(n uint64) float64 { return float64(int64(float64(n)/span.Seconds()*100+0.5)) / 100 }
	s := Sample{Time: now.UTC().Truncate(time.Second), Requests: perSecond(total), Errors: perSecond(r.errors.Swap(0)), Levels: l}
	for i, slower := buckets-1, uint64(0); total > 0 && s.P99 == 0; i-- {
		if slower += counts[i]; slower > total/100 {
			s.P99 = upperBound(i)
		}
	}
	return s
}

func (r *Recorder) add(s Sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.samples) == kept {
		r.samples = append(r.samples[:0], r.samples[1:]...)
	}
	r.samples = append(r.samples, s)
}

// Latest returns the newest sample, or nil before the first.
func (r *Recorder) Latest() *Sample {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.samples) == 0 {
		return nil
	}
	return new(r.samples[len(r.samples)-1])
}

// History returns the samples of the last hour, the oldest first.
func (r *Recorder) History() []Sample {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]Sample{}, r.samples...)
}
