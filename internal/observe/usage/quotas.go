package usage

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Two counts are countEvery apart, and pausePerQuota more for each quota.
	countEvery    = time.Second
	pausePerQuota = 2 * time.Millisecond
	// sampleRest is how many times as long as its last sample the sampler rests.
	sampleRest = 20
)

// QuotaDeps is what Quotas needs of its node. All fields are required.
type QuotaDeps struct {
	// Count is the method of Counter.
	Count func(ctx context.Context, buckets []string) []Figure
	// Sample makes this node's counters leave out the expired values of these buckets, and of no others.
	Sample func(ctx context.Context, buckets []string)
	// Reached is called when a bucket has reached its limit.
	Reached func(bucket string)
}

// Quotas follows the size of the buckets that have a limit. It is safe for concurrent use.
type Quotas struct {
	limits  atomic.Pointer[map[string]int64]
	full    atomic.Pointer[map[string]int64] // the bytes of the buckets that have reached their limit
	changed chan struct{}
}

// NewQuotas returns Quotas without limits. It starts nothing.
func NewQuotas() *Quotas {
	q := &Quotas{changed: make(chan struct{}, 1)}
	q.limits.Store(new(map[string]int64))
	q.full.Store(new(map[string]int64))
	return q
}

// SetLimits replaces the limits of all buckets, in bytes. It keeps the map, and does not block.
func (q *Quotas) SetLimits(limits map[string]int64) {
	q.limits.Store(&limits)
	select {
	case q.changed <- struct{}{}:
	default:
	}
}

// Limit returns the limit of a bucket, or 0.
func (q *Quotas) Limit(bucket string) int64 { return (*q.limits.Load())[bucket] }

// Full reports whether a bucket's last count has reached its present limit, and returns the bytes if so. It takes no lock.
func (q *Quotas) Full(bucket string) (bytes int64, full bool) {
	bytes, limit := (*q.full.Load())[bucket], q.Limit(bucket)
	return bytes, limit > 0 && bytes >= limit
}

// FullBuckets returns the number of buckets that were full at the last count.
func (q *Quotas) FullBuckets() int { return len(*q.full.Load()) }

// Run counts until ctx ends. It sets no timer while no bucket has a limit. Call it once.
func (q *Quotas) Run(ctx context.Context, d QuotaDeps) {
	toSample := make(chan []string, 1)
	var sampler sync.WaitGroup
	defer sampler.Wait()
	sampler.Go(func() { runSampler(ctx, d, toSample) })
	for {
		limits := *q.limits.Load()
		near := q.refresh(ctx, d, limits)
		select {
		case <-toSample: // the sampler has not begun the older list
		default:
		}
		toSample <- near
		var next <-chan time.Time
		changed := q.changed
		if len(limits) > 0 { // a flood of changes must not cause a flood of counts
			next, changed = time.After(countEvery+time.Duration(len(limits))*pausePerQuota), nil
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-next:
		}
	}
}

// refresh decides which buckets are full. It returns those that store half of their limit, with the expired values.
func (q *Quotas) refresh(ctx context.Context, d QuotaDeps, limits map[string]int64) (near []string) {
	names, full := slices.Sorted(maps.Keys(limits)), map[string]int64{}
	for i, f := range d.Count(ctx, names) {
		bucket, bytes := names[i], f.Bytes
		before, wasFull := q.Full(bucket)
		switch { // a guess may keep a bucket full, but never makes it full
		case wasFull && f.Coverage == 0:
			bytes = before
		case wasFull:
			_, bytes = f.Estimate()
		}
		if bytes >= limits[bucket] {
			if full[bucket] = bytes; !wasFull {
				d.Reached(bucket)
			}
		}
		if bytes+f.Expired >= limits[bucket]/2 {
			near = append(near, bucket)
		}
	}
	q.full.Store(&full)
	return near
}

// runSampler is apart from the counts, so that a slow disk does not delay them.
func runSampler(ctx context.Context, d QuotaDeps, toSample <-chan []string) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case buckets := <-toSample:
			began := time.Now()
			d.Sample(ctx, buckets)
			select {
			case <-ctx.Done():
			case <-time.After(min(sampleRest*time.Since(began), time.Minute)):
			}
		}
	}
}
