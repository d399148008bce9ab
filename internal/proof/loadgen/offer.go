package loadgen

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Offer is an open loop of clients with a deadline. A request takes an idle connection to its node, or opens one.
// At the deadline its client closes the connection. No client retries, or waits for Retry-After.
type Offer struct {
	Spec     Spec          // needs a Rate; Connections sets no limit, and Verify has no effect
	Deadline time.Duration // counts from the moment when a request is due
	Nodes    int           // requests go to the nodes in turn
	Dial     Dialer        // gets the number of a node; the end of its context must interrupt the connection
	PIDs     []int         // processes whose CPU and memory are measured, warm-up included
}

// Outcome is what became of the requests that were due after the warm-up. Each request is in one of the five counts.
type Outcome struct {
	Done       int64 `json:"done"`       // succeeded within the deadline
	Refused    int64 `json:"refused"`    // got 503 or 429 within the deadline
	Failed     int64 `json:"failed"`     // got another error within the deadline
	Unanswered int64 `json:"unanswered"` // met the deadline, or lost the connection
	Unsent     int64 `json:"unsent"`     // the generator had no time, file or port for them

	Latency  Latency           `json:"latency"`            // a request that was not done counts with the whole deadline
	Lag      Latency           `json:"lag"`                // how late the generator began the requests
	Failures map[string]string `json:"failures,omitempty"` // the first text for each reason
	Servers  *Servers          `json:"servers,omitempty"`
	Machine  *Machine          `json:"machine,omitempty"`
}

// Offered is the number of all requests.
func (o Outcome) Offered() int64 { return o.Done + o.Refused + o.Failed + o.Unanswered + o.Unsent }

const reasonUnsent = "unsent"

// Run offers the load, and waits for the last request. About Rate times Deadline requests are under way at most, each in a goroutine.
// Run fails if a setting is invalid, ctx ends, or a process of PIDs is gone.
func (o Offer) Run(ctx context.Context) (Outcome, error) { return o.run(ctx, time.After) }

func (o Offer) run(ctx context.Context, after func(time.Duration) <-chan time.Time) (Outcome, error) {
	if err := o.Spec.Validate(); err != nil {
		return Outcome{}, err
	}
	if o.Spec.Rate == 0 || o.Deadline <= 0 || o.Nodes < 1 {
		return Outcome{}, errors.New("an offer needs a rate, a deadline and a node")
	}
	before, err := sample(o.PIDs)
	if err != nil {
		return Outcome{}, err
	}
	var z zipf
	if o.Spec.Dist != Uniform {
		z = newZipf(o.Spec.Keys, o.Spec.Theta)
	}
	draw, plan := newDrawer(&o.Spec, z, new(atomic.Int64), 0), newSchedule(&o.Spec, time.Now())
	conns := &connPool{dial: o.Dial, idle: make([][]pooledConn, o.Nodes)}
	defer conns.close()
	counts := &outcomeCounter{deadline: o.Deadline, latency: newHistogram(), lag: newHistogram(), out: Outcome{Failures: map[string]string{}}}
	var requests sync.WaitGroup
	n := 0
	for ; ctx.Err() == nil; n++ {
		at, ok := plan.next(plan.start) // with the present time, the schedule would drop what a late generator still owes
		if !ok {
			break
		}
		if early := time.Until(at.due); early > 0 {
			select {
			case <-after(early):
			case <-ctx.Done():
			}
		}
		op, node := new(Op), n%o.Nodes
		draw.next(op)
		requests.Go(func() {
			lag := time.Since(at.due)
			if a := conns.do(ctx, node, op, o.Deadline-lag); at.measured {
				counts.add(a, lag, time.Since(at.due))
			}
		})
	}
	requests.Wait()
	used, err := sample(o.PIDs)
	if err := errors.Join(err, context.Cause(ctx)); err != nil {
		return Outcome{}, err
	}
	out := counts.out
	out.Latency, out.Lag = summarize(counts.latency), summarize(counts.lag)
	out.Servers, out.Machine = used.since(before, o.PIDs, int64(n))
	return out, nil
}

// outcomeCounter sorts answers into an Outcome. Safe for concurrent use.
type outcomeCounter struct {
	deadline time.Duration

	mu           sync.Mutex // guards the rest
	out          Outcome
	latency, lag *hdrhistogram.Histogram
}

func (c *outcomeCounter) add(a Answer, lag, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	latency := c.deadline
	switch {
	case a.Reason == reasonUnsent:
		c.out.Unsent++
	case a.Class == Broken || took > c.deadline:
		c.out.Unanswered++
	case a.Class != Failed:
		c.out.Done++
		latency = took
	case a.Reason == "503" || a.Reason == "429":
		c.out.Refused++
	default:
		c.out.Failed++
	}
	if a.Detail != "" && c.out.Failures[a.Reason] == "" {
		c.out.Failures[a.Reason] = a.Detail
	}
	_ = c.latency.RecordValue(int64(min(max(latency, leastLatency), mostLatency))) // in range
	_ = c.lag.RecordValue(int64(min(max(lag, leastLatency), mostLatency)))
}
