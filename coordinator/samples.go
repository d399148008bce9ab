package coordinator

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/internal/model/staleness"
	"github.com/dunlindb/dunlin/vclock"
)

const (
	maxSamples  = 512
	sampleEvery = 500 * time.Millisecond
	maxAnswered = 4096
	maxChecks   = 2048
)

// samples are what this node measures for the prediction of staleness, and remembers of the writes that it answered.
type samples struct {
	began     time.Time
	nextWrite atomic.Int64 // nanoseconds since began: no write is sampled before
	nextCheck atomic.Int64

	mu       sync.Mutex
	writes   latest[staleness.Write]
	checks   latest[staleness.Check]
	answered latest[answeredWrite]
}

// answeredWrite is a write whose client got its answer from this node.
type answeredWrite struct {
	dot vclock.Dot
	at  time.Time
	w   int
}

// latest keeps the last few of many things.
type latest[T any] struct {
	kept []T
	next int // to be replaced
}

func (l *latest[T]) add(x T, most int) {
	if len(l.kept) < most {
		l.kept = append(l.kept, x)
		return
	}
	l.kept[l.next] = x
	l.next = (l.next + 1) % most
}

// due reports whether it is time for the next sample of a sort.
func (s *samples) due(next *atomic.Int64, every time.Duration) bool {
	now, at := int64(time.Since(s.began)), next.Load()
	return now >= at && next.CompareAndSwap(at, now+int64(every))
}

// Measured returns what this node has measured lately about writes, reads and the other nodes.
func (c *Coordinator) Measured() staleness.Report {
	r := staleness.Report{Ways: c.peers.Latency.Last()}
	s := &c.samples
	s.mu.Lock()
	defer s.mu.Unlock()
	r.Writes = append(r.Writes, s.writes.kept...)
	r.Checks = append(r.Checks, s.checks.kept...)
	return r
}

// writeSample notes when each replica of a write acknowledged it.
type writeSample struct {
	sent, answered time.Time
	acks           map[destination]time.Duration
}

// sampled begins a sample of the write, if it is time for one. A write with two layouts is none that others are like.
func (s *putShell) sampled() *writeSample {
	if len(s.core.groups) > 1 || !s.c.samples.due(&s.c.samples.nextWrite, sampleEvery) {
		return nil
	}
	return &writeSample{sent: time.Now(), acks: make(map[destination]time.Duration)}
}

func (x *writeSample) take(at destination) {
	if x != nil {
		x.acks[at] = time.Since(x.sent)
	}
}

// keepSample keeps the sample when nothing of the write is under way any more.
func (s *putShell) keepSample() {
	x := s.sample
	if x == nil || x.answered.IsZero() || len(s.core.groups) > 1 {
		return
	}
	group := &s.core.groups[0]
	w := staleness.Write{Coordinator: s.c.deps.Self, W: group.w()}
	for i := range group.slots {
		slot := &group.slots[i]
		r := staleness.Replica{Node: slot.primary.node}
		at := destination{node: slot.primary.node}
		if slot.primary.state != acked && slot.standIn.state == acked {
			at, r.Down = destination{slot.standIn.node, slot.primary.node}, true
		}
		acked, noted := x.acks[at] // of one that never acknowledged: when it was given up
		if !noted {
			return // it was down before the write began, and nobody stood in
		}
		r.Acked = acked
		w.Replicas = append(w.Replicas, r)
	}
	s.c.metrics.lag.Observe(time.Since(x.answered).Seconds())
	s.c.samples.mu.Lock()
	defer s.c.samples.mu.Unlock()
	s.c.samples.writes.add(w, maxSamples)
}

// noteAnswered remembers a new write whose client gets its answer.
func (s *putShell) noteAnswered() {
	if s.minted == (vclock.Dot{}) {
		return
	}
	now, known := time.Now(), &s.c.samples
	if s.sample != nil {
		s.sample.answered = now
	}
	known.mu.Lock()
	defer known.mu.Unlock()
	known.answered.add(answeredWrite{s.minted, now, s.core.groups[0].w()}, maxAnswered)
}

// age is how long ago this node answered a write that it had minted. One that it has forgotten was answered at about the time of its
// stamp, which is of the same clock.
func (s *samples) age(dot vclock.Dot, stamp vclock.Stamp, now time.Time) (age time.Duration, w int, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	oldest := now
	for i := range s.answered.kept {
		x := &s.answered.kept[i]
		if x.dot == dot {
			return time.Since(x.at), x.w, true
		}
		if x.at.Before(oldest) {
			oldest = x.at
		}
	}
	if minted := stamp.Time(); len(s.answered.kept) == maxAnswered && minted.Before(oldest) {
		return max(now.Sub(minted), 0), s.answered.kept[0].w, true // most writes ask for the same
	}
	return 0, 0, false
}
