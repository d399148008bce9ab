package peer

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// latencyHalf is the half-life of a latency without a new measurement. So a node that was slow is tried again.
const latencyHalf = 5 * time.Second

// Latencies holds a moving average of each node's answer times. It is safe for concurrent use.
type Latencies struct {
	began time.Time
	m     sync.Map // ring.NodeID → *latency
}

// latency is the average of one node. Concurrent updates may overwrite each other, which does an average no harm.
type latency struct {
	average atomic.Int64 // nanoseconds, at the last measurement
	at      atomic.Int64 // of that measurement, in nanoseconds since Latencies.began
}

func (x *latency) of(now time.Duration) time.Duration {
	age := now - time.Duration(x.at.Load())
	average := float64(x.average.Load())
	if age > latencyHalf/16 {
		average *= math.Exp2(-float64(age) / float64(latencyHalf))
	}
	return time.Duration(average)
}

// Of returns a node's latency. It is 0 for a node that was never measured, so that node is asked soon.
func (l *Latencies) Of(id ring.NodeID) time.Duration {
	if v, ok := l.m.Load(id); ok {
		return v.(*latency).of(time.Since(l.began))
	}
	return 0
}

// Last returns each node's average at its last measurement.
func (l *Latencies) Last() map[ring.NodeID]time.Duration {
	out := map[ring.NodeID]time.Duration{}
	l.m.Range(func(id, x any) bool {
		out[id.(ring.NodeID)] = time.Duration(x.(*latency).average.Load())
		return true
	})
	return out
}

// Add records how long an answer took.
func (l *Latencies) Add(id ring.NodeID, d time.Duration) {
	l.update(id, func(old time.Duration) time.Duration {
		if old == 0 {
			return d
		}
		return old + (d-old)/4
	})
}

// AtLeast records a call that was cancelled after d without an answer.
func (l *Latencies) AtLeast(id ring.NodeID, d time.Duration) {
	l.update(id, func(old time.Duration) time.Duration { return max(old, d) })
}

func (l *Latencies) update(id ring.NodeID, next func(old time.Duration) time.Duration) {
	v, ok := l.m.Load(id)
	if !ok {
		v, _ = l.m.LoadOrStore(id, new(latency))
	}
	x, now := v.(*latency), time.Since(l.began)
	x.average.Store(int64(next(x.of(now))))
	x.at.Store(int64(now))
}
