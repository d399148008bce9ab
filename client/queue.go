package client

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// usualMaxCalls lets a program make 10,000 calls a second when each takes 100 ms, as between regions.
const usualMaxCalls = 1024

// defaultMaxCalls leaves the program a quarter of its files. Calls, locks and idle connections may each take another quarter.
func defaultMaxCalls(openFiles uint64) int { return int(max(min(openFiles/4, usualMaxCalls), 1)) }

// lane says in which queue a request waits.
type lane int

const (
	callLane lane = iota
	lockLane      // for renewals and releases, which must not wait behind a backlog of calls
	takeLane      // for new locks, which must neither wait behind calls nor delay renewals
	openLane      // no queue: a watch or feed needs a connection of its own anyway
)

// queueOf returns the queue in which r waits, or nil.
func (c *Client) queueOf(r *request) *queue {
	switch {
	case c.opt.MaxCalls < 0 || r.lane == openLane || r.query.Has("wait"):
		return nil
	case r.lane == lockLane:
		return c.lockCalls
	case r.lane == takeLane:
		return c.takeCalls
	}
	return c.calls
}

// errStuck ends the wait in a queue. Without it, each queued call would spend its own deadline on a dead cluster, in turn.
var errStuck = fmt.Errorf("client: the call was not sent, because the calls before it have got no answer for %s: %w",
	defaultDeadline, context.DeadlineExceeded)

// errWithdrawn ends the wait of a caller whose ticket is withdrawn.
var errWithdrawn = errors.New("client: the call was not sent")

// queue gives out a fixed number of places, first come first served.
type queue struct {
	mu       sync.Mutex
	free     int
	waiters  list.List // of chan struct{}, which is closed when the waiter has its place
	answered time.Time // when a call with a place last got an answer
}

// ticket says how a caller waits for a place.
type ticket struct {
	returning bool            // it has had a place, and goes before the other waiters
	impatient bool            // it gives up with errStuck
	withdrawn <-chan struct{} // it gives up with errWithdrawn when this channel is closed
}

// enter waits for a place. Unless enter fails, the caller must call leave.
func (q *queue) enter(ctx context.Context, t ticket) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.free > 0 {
		q.free--
		return nil
	}
	placed := make(chan struct{})
	waiter := q.waiters.PushBack(placed)
	if t.returning {
		q.waiters.MoveToFront(waiter)
	}
	q.mu.Unlock()
	err := q.await(ctx, placed, t)
	q.mu.Lock()
	select {
	case <-placed: // perhaps just after the wait has ended
		return nil
	default:
		q.waiters.Remove(waiter)
		return err
	}
}

func (q *queue) await(ctx context.Context, placed <-chan struct{}, t ticket) error {
	for left := defaultDeadline; left > 0; {
		var check <-chan time.Time
		due := time.Now().Add(left)
		if t.impatient {
			check = time.After(left)
		}
		select {
		case <-placed:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-t.withdrawn:
			return errWithdrawn
		case <-check:
		}
		if left = time.Until(q.lastAnswer().Add(defaultDeadline)); overslept(due) {
			left = max(left, pauseLimit)
		}
	}
	return errStuck
}

// leave passes the caller's place to the first waiter.
func (q *queue) leave() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if first := q.waiters.Front(); first != nil {
		close(q.waiters.Remove(first).(chan struct{}))
	} else {
		q.free++
	}
}

func (q *queue) recordAnswer() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.answered = time.Now()
}

func (q *queue) lastAnswer() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.answered
}

// place is the place of one call in its queue.
type place struct {
	queue *queue // nil: the call needs no place
	held  bool
}

func (p *place) acquire(ctx context.Context, t ticket) error {
	if p.queue == nil {
		return nil
	}
	err := p.queue.enter(ctx, t)
	p.held = err == nil
	return err
}

func (p *place) release() {
	if p.held {
		p.held = false
		p.queue.leave()
	}
}

// recordResult shows the waiters that the cluster is alive, if a node has answered the attempt for good.
func (p *place) recordResult(err error) {
	if p.held && (err == nil || !mayPass(err)) {
		p.queue.recordAnswer()
	}
}
