// Package usage says how many keys and bytes each bucket has in the cluster, and which buckets have reached their quota.
//
// Invariant: a figure includes each partition at most once. The package knows neither disk nor gossip, and refuses no write itself.
// DESIGN.md has the reasons.
//
// Goroutines: the calls of Counter.Count, and the sampler of Quotas.Run. Both methods wait for theirs.
package usage

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
)

// callTimeout is how long a member may take before another primary is asked.
const callTimeout = 1500 * time.Millisecond

// Figure is the usage of a bucket in the partitions that some primary has counted.
type Figure struct {
	replica.Usage
	Coverage float64 // the share of the bucket's partitions that were counted, from 0 to 1
}

// Complete reports whether all partitions of the bucket were counted.
func (f Figure) Complete() bool { return f.Coverage == 1 }

// Estimate returns the keys and bytes of the whole bucket. It takes the uncounted partitions to be like the others.
func (f Figure) Estimate() (keys, bytes int64) {
	if f.Coverage == 0 {
		return 0, 0
	}
	return int64(float64(f.Keys) / f.Coverage), int64(float64(f.Bytes) / f.Coverage)
}

// Counter adds up the counters of the members. All fields are required. It is safe for concurrent use.
type Counter struct {
	Self   ring.NodeID
	Epochs func() *ring.Epochs // nil while this node is not ready
	Alive  func(ring.NodeID) bool
	Call   func(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error)
	// Own is the method Count of storage.Meter.
	Own func(buckets []string, partitions []int, ringSize int) (sums []replica.Usage, counted []int)
}

// Count returns a figure for each of the distinct buckets, in their order.
func (c *Counter) Count(ctx context.Context, buckets []string) (figures []Figure) {
	e := c.Epochs()
	if e == nil {
		return make([]Figure, len(buckets))
	}
	run := counting{Counter: c, ring: e.Reading(), region: e.RegionOf(c.Self), failed: map[ring.NodeID]bool{}}
	for page := range slices.Chunk(buckets, maxBuckets) {
		figures = append(figures, run.countPage(ctx, page)...)
	}
	return figures
}

// counting is one call of Count.
type counting struct {
	*Counter
	ring   *ring.Ring
	region string               // of this node
	failed map[ring.NodeID]bool // members that gave no answer, such as those of release 0.4
}

func (c *counting) countPage(ctx context.Context, buckets []string) []Figure {
	open := map[int][]ring.NodeID{} // the uncounted partitions, with the primaries that were not asked yet
	for _, bucket := range buckets {
		first, end := c.ring.PartitionsOf(bucket)
		for p := first; p < end && open[p] == nil; p++ {
			open[p] = c.nearestFirst(p)
		}
	}
	figures := make([]Figure, len(buckets))
	for tasks := c.assign(open); len(tasks) > 0 && ctx.Err() == nil; tasks = c.assign(open) {
		var mu sync.Mutex
		var asking sync.WaitGroup
		for member, partitions := range tasks {
			asking.Go(func() {
				a, err := c.ask(ctx, member, question{buckets, partitions, c.ring.Partitions()})
				mu.Lock()
				defer mu.Unlock()
				c.failed[member] = err != nil
				for i, sum := range a.sums {
					figures[i].Usage = figures[i].Add(sum)
				}
				for _, p := range a.counted {
					delete(open, p)
				}
			})
		}
		asking.Wait()
	}
	q, uncounted := c.ring.Q(), map[int]int{} // by the first partition of a bucket
	for p := range open {
		uncounted[p-p%q]++
	}
	for i, bucket := range buckets {
		first, _ := c.ring.PartitionsOf(bucket)
		figures[i].Coverage = float64(q-uncounted[first]) / float64(q)
	}
	return figures
}

// nearestFirst returns the primaries of a partition: this node, then those of its region, then the others.
func (c *counting) nearestFirst(p int) []ring.NodeID {
	distance := func(id ring.NodeID) int {
		switch {
		case id == c.Self:
			return 0
		case c.ring.RegionOf(id) == c.region:
			return 1
		}
		return 2
	}
	return slices.SortedStableFunc(slices.Values(c.ring.Primaries(p)), func(a, b ring.NodeID) int { return distance(a) - distance(b) })
}

// assign gives each open partition to its next primary that may answer.
func (c *counting) assign(open map[int][]ring.NodeID) map[ring.NodeID][]int {
	tasks := map[ring.NodeID][]int{}
	for p, primaries := range open {
		if i := slices.IndexFunc(primaries, func(id ring.NodeID) bool { return id == c.Self || !c.failed[id] && c.Alive(id) }); i >= 0 {
			tasks[primaries[i]], open[p] = append(tasks[primaries[i]], p), primaries[i+1:]
		}
	}
	return tasks
}

func (c *Counter) ask(ctx context.Context, member ring.NodeID, q question) (answer, error) {
	if member == c.Self {
		return c.countOwn(q), nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	body, err := c.Call(ctx, member, Endpoint, q.encode())
	if err != nil {
		return answer{}, err
	}
	return decodeAnswer(body, len(q.buckets))
}

// Serve is the handler of Endpoint.
func (c *Counter) Serve(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	q, err := decodeQuestion(body)
	if err != nil {
		return nil, err
	}
	return c.countOwn(q).encode(), nil
}

// countOwn leaves out the partitions that this node has given up. The caller may use an older layout.
func (c *Counter) countOwn(q question) (a answer) {
	e := c.Epochs()
	held := slices.DeleteFunc(q.partitions, func(p int) bool { return e == nil || p >= e.Partitions() || !e.Holds(p, c.Self) })
	a.sums, a.counted = c.Own(q.buckets, held, q.ringSize)
	return a
}
