package reaper

import (
	"container/heap"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

const (
	maxAsked   = 16          // members asked at once
	maxPutOff  = 1024        // keys of a partition
	firstRetry = time.Second // the pause after a member did not answer; it doubles
	maxRetry   = 30 * time.Second
	wakeEvery  = 5 * time.Second // to see a new layout
	lockCount  = 64
	hurry      = 20 * time.Second // bounds every pause, and MinAge, while the disk is short
)

// Reaper reaps the partitions that this node is the first primary of, and answers the drivers of the others.
type Reaper struct {
	deps     Deps
	opt      Options
	watch    *watch
	handlers map[string]peer.Handler
	locks    [lockCount]chan struct{}

	mu         sync.Mutex
	statements map[int]statement // by partition

	// Of the driver's loop alone.
	open    map[int]*openRound
	used    [slots]bool
	off     map[int]map[replica.Key]time.Time // keys put off, and until when
	backlog map[int]bool                      // the last batch of a partition may have left candidates
	leads   func(*ring.Ring, int) bool
	each    func([]ring.NodeID, func(ring.NodeID))

	start, stop sync.Once
	cancel      context.CancelFunc
	ctx         context.Context
	done        chan struct{}
}

// New reads the journal and prepares a reaper; it starts nothing. It fails if the journal cannot be read.
func New(d Deps, opt Options) (*Reaper, error) {
	if err := d.validate(); err != nil {
		return nil, err
	}
	r := &Reaper{
		deps:       d,
		opt:        opt.withDefaults(),
		watch:      newWatch(d.Registry),
		statements: map[int]statement{},
		open:       map[int]*openRound{},
		off:        map[int]map[replica.Key]time.Time{},
		backlog:    map[int]bool{},
		leads:      func(rg *ring.Ring, p int) bool { return rg.Primaries(p)[0] == d.Self },
		each:       inParallel,
		done:       make(chan struct{}),
	}
	for i := range r.locks {
		r.locks[i] = make(chan struct{}, 1)
	}
	r.handlers = r.Handlers()
	r.ctx, r.cancel = context.WithCancel(context.Background())
	if err := r.load(); err != nil {
		r.cancel()
		return nil, err
	}
	return r, nil
}

// Start starts the driver. It may be called once.
func (r *Reaper) Start() {
	r.start.Do(func() { go r.run() })
}

// Close stops the driver and waits until it has stopped. Open rounds are carried on after the next start.
func (r *Reaper) Close() {
	r.stop.Do(func() {
		r.cancel()
		r.start.Do(func() { close(r.done) })
	})
	<-r.done
}

func (r *Reaper) run() {
	defer close(r.done)
	s := schedule{pause: map[int]time.Duration{}}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-timer.C:
		}
		if rg := r.deps.View.Ring(); rg != nil && s.epoch != rg.Epoch() {
			r.plan(&s, rg)
		}
		r.takeMarksOff(&s)
		r.advanceIfShort(&s)
		if len(s.queue) > 0 && !time.Now().Before(s.queue[0].due) {
			d := &s.queue[0]
			v := r.visit(r.ctx, d.partition)
			d.due = time.Now().Add(r.hurried(r.pause(&s, d.partition, v)))
			heap.Fix(&s.queue, 0)
		}
		wait := wakeEvery
		if len(s.queue) > 0 {
			wait = min(wait, max(0, time.Until(s.queue[0].due)))
		}
		timer.Reset(wait)
	}
}

// schedule is when each partition is visited next.
type schedule struct {
	epoch  uint64
	marked time.Time // when marks of earlier rounds are looked for; zero: there are none
	short  bool      // the disk was short at the last look
	queue  dueQueue
	pause  map[int]time.Duration // how long the last wait was
}

type due struct {
	partition int
	due       time.Time
}

type dueQueue []due

func (q dueQueue) Len() int           { return len(q) }
func (q dueQueue) Less(i, j int) bool { return q[i].due.Before(q[j].due) }
func (q dueQueue) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }
func (q *dueQueue) Push(x any)        { *q = append(*q, x.(due)) }
func (q *dueQueue) Pop() any          { panic("reaper: partitions are never taken off the schedule") }

// plan makes the schedule for a layout: the partitions that this node drives, spread over ScanEvery, and at once
// those with an open round.
func (r *Reaper) plan(s *schedule, rg *ring.Ring) {
	now := time.Now()
	s.epoch, s.marked, s.queue = rg.Epoch(), now, s.queue[:0]
	s.short = false
	clear(s.pause)
	clear(r.off)
	for p := range rg.Partitions() {
		switch {
		case r.open[p] != nil:
			s.queue = append(s.queue, due{p, now})
		case r.leads(rg, p):
			s.queue = append(s.queue, due{p, now.Add(time.Duration(r.deps.Rand.Int64N(int64(r.opt.ScanEvery))))})
		}
	}
	heap.Init(&s.queue)
	r.watch.planned(func(p int) bool { return r.open[p] != nil || r.leads(rg, p) })
}

// takeMarksOff does what unmarkAll does, again and again while the disk is full.
func (r *Reaper) takeMarksOff(s *schedule) {
	rg := r.deps.View.Ring()
	if rg == nil || s.marked.IsZero() || time.Now().Before(s.marked) {
		return
	}
	s.marked = time.Time{}
	if err := r.unmarkAll(r.ctx, rg); err != nil {
		s.marked = time.Now().Add(maxRetry)
		r.deps.Log.Warn("cannot clear the marks of earlier reap rounds, so their tombstones stay for now; check the disk",
			"op", "unmark", "err", err)
	}
}

// unmarkAll takes off the marks that rounds of an earlier layout, or of before a restart, left here: their driver may be
// gone for good. It is safe at any time, since marks only keep exchanges from spreading tombstones that are going, and
// needed, since keys with a mark are not reaped, and are exchanged only when they were written again.
func (r *Reaper) unmarkAll(ctx context.Context, rg *ring.Ring) error {
	for p := range rg.Partitions() {
		for ks := range slices.Chunk(r.deps.Store.Removing(p), maxBatch) {
			if err := r.deps.Store.Unmark(ctx, p, r.deps.Store.Round(p), ks); err != nil {
				return fmt.Errorf("partition %d: %w", p, err)
			}
		}
	}
	return nil
}

// pause says when to come back to p: after a while, or, while something holds it up, at doubling intervals. An open
// round is retried sooner, since between its members some objects are refused.
func (r *Reaper) pause(s *schedule, p int, v verdict) time.Duration {
	switch v {
	case idle:
		delete(s.pause, p)
		return r.opt.ScanEvery - time.Duration(r.deps.Rand.Int64N(int64(r.opt.ScanEvery/8+1)))
	case worked:
		delete(s.pause, p)
		if r.backlog[p] {
			return r.opt.PassEvery
		}
		return max(r.opt.PassEvery, r.opt.ScanEvery/2) // candidates gather meanwhile, and share a round
	}
	limit := r.opt.ScanEvery
	if r.open[p] != nil {
		limit = min(limit, maxRetry)
	}
	s.pause[p] = min(limit, max(firstRetry, 2*s.pause[p]))
	return s.pause[p]
}

// hurried shortens a time while the disk is short.
func (r *Reaper) hurried(d time.Duration) time.Duration {
	if d > hurry && r.deps.Short() {
		return hurry
	}
	return d
}

// advanceIfShort brings all visits forward when the disk has become short.
func (r *Reaper) advanceIfShort(s *schedule) {
	was := s.short
	if s.short = r.deps.Short(); was || !s.short {
		return
	}
	latest := time.Now().Add(hurry)
	for i := range s.queue { // this keeps the order of the heap
		if d := &s.queue[i]; d.due.After(latest) {
			d.due = latest
		}
	}
}
