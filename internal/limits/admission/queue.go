package admission

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"
)

// The refusals of a request that waits.
var (
	ErrFull = errors.New("too many requests are waiting")
	ErrShed = errors.New("the lane is overloaded")
	ErrGone = errors.New("the client has left")
)

// Lane names the requests that wait together.
type Lane struct {
	Bucket string
	Read   bool // so reads do not wait behind the writes of their bucket
	Bulk   bool // the requests are large, or parts of a long job; they keep their order, and never get ErrShed
}

// Client is the sender of a request that waits. The zero value never leaves.
type Client struct {
	Closed <-chan struct{} // ready when the client has closed its connection, or only its sending side
	Grace  time.Duration   // how long the request waits even so
	Hasty  bool            // the client has chosen a shorter timeout than the node's
}

// queue shares some room between lanes. The lane that uses least goes first. The unexported methods but wait need mu.
type queue struct {
	hasRoom func(own int) bool // reports whether a lane that uses so much may take more

	mu      sync.Mutex
	used    int
	usedBy  map[Lane]int // without zeros
	waiting int
	lines   map[Lane]*line // an empty line stays for a moment if it is overloaded
}

// line holds the waiters of one lane.
type line struct {
	waiters  list.List // the oldest first
	moved    time.Time // when the line formed, or last had a waiter admitted
	shrunk   time.Time // when the line last lost a waiter, in any way
	overload overload
}

type waiter struct {
	lane      Lane
	weight    int
	came      time.Time
	shedAfter time.Duration // 0: never
	admitted  chan struct{}
	place     *list.Element // nil: the wait is over
}

func (q *queue) init(hasRoom func(own int) bool) {
	q.hasRoom, q.usedBy, q.lines = hasRoom, map[Lane]int{}, map[Lane]*line{}
}

// Waiting is how many requests wait now.
func (q *queue) Waiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.waiting
}

// Left records that a client has left after a wait. The caller reports only a client of which that shows after its admission.
func (q *queue) Left(lane Lane, wait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if l := q.lines[lane]; l != nil {
		l.overload.leave(wait)
	}
}

// Lost records that a request has waited in vain: its client left during the work, or the timeout of a Hasty client ended then.
func (q *queue) Lost(lane Lane, wait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if l := q.lines[lane]; l != nil {
		l.overload.lose(wait, true)
	}
}

// Sheds reports whether a new request is to be refused at once: its lane is overloaded, and has enough waiters to stay busy.
func (q *queue) Sheds(lane Lane) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	l := q.lines[lane]
	if l == nil || l.waiters.Len() == 0 || l.waiters.Len()*l.waiters.Back().Value.(*waiter).weight < q.usedBy[lane]/2 {
		return false
	}
	return l.overload.shedNow(time.Now())
}

// tryTake overtakes nobody: if the lane has room, dispatch has emptied its line.
func (q *queue) tryTake(lane Lane, weight int) bool {
	own := q.usedBy[lane]
	if !q.hasRoom(own) {
		return false
	}
	q.used += weight
	q.usedBy[lane] = own + weight
	return true
}

// finish is release for work that has ended.
func (q *queue) finish(lane Lane, weight int) {
	if l := q.lines[lane]; l != nil {
		l.overload.progressed = true
	}
	q.release(lane, weight)
}

func (q *queue) release(lane Lane, weight int) {
	if q.used -= weight; q.usedBy[lane] == weight {
		delete(q.usedBy, lane)
	} else {
		q.usedBy[lane] -= weight
	}
	q.dispatch()
}

// join appends a waiter to the line of its lane.
func (q *queue) join(lane Lane, weight int) *waiter {
	now, l := time.Now(), q.lines[lane]
	if l == nil || l.over(now) {
		l = &line{moved: now, overload: overload{began: now}}
		q.lines[lane] = l
	}
	w := &waiter{lane: lane, weight: weight, came: now, admitted: make(chan struct{})}
	w.place = l.waiters.PushBack(w)
	q.waiting++
	if !lane.Bulk {
		l.overload.arrive(now, l.waiters.Len())
		w.shedAfter = l.overload.shedAfter(now)
	}
	return w
}

// wait ends when the waiter is admitted, refused, or ctx ends.
func (q *queue) wait(ctx context.Context, w *waiter, c Client) error {
	var shed, gone <-chan time.Time
	if w.shedAfter > 0 {
		shed = time.After(w.shedAfter)
	}
	var err error
	for err == nil {
		select {
		case <-w.admitted:
			return nil
		case <-c.Closed:
			q.Left(w.lane, time.Since(w.came))
			c.Closed, gone = nil, time.After(c.Grace-time.Since(w.came))
		case <-gone:
			err = ErrGone
		case <-shed:
			err = ErrShed
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.place == nil {
		return nil // admitted meanwhile
	}
	if errors.Is(err, context.DeadlineExceeded) {
		q.lines[w.lane].overload.lose(time.Since(w.came), c.Hasty)
	}
	q.remove(w, time.Now())
	return err
}

func (q *queue) remove(w *waiter, now time.Time) {
	l := q.lines[w.lane]
	l.waiters.Remove(w.place)
	q.waiting--
	if w.place, l.shrunk = nil, now; l.over(now) {
		delete(q.lines, w.lane)
	}
}

// dispatch admits waiters while there is room.
func (q *queue) dispatch() {
	for q.waiting > 0 {
		now := time.Now()
		l := q.neediest(now)
		w := l.next(now)
		if !q.tryTake(w.lane, w.weight) {
			return
		}
		l.moved = now
		l.overload.admit()
		q.remove(w, now)
		close(w.admitted)
	}
}

// neediest returns the line whose lane uses least. Among equals, it returns the line that has stood longest.
func (q *queue) neediest(now time.Time) (first *line) {
	least := 0
	for lane, l := range q.lines {
		switch own := q.usedBy[lane]; {
		case l.over(now):
			delete(q.lines, lane)
		case l.waiters.Len() == 0:
		case first == nil || own < least || own == least && l.moved.Before(first.moved):
			first, least = l, own
		}
	}
	return first
}

// over reports whether the line can be forgotten.
func (l *line) over(now time.Time) bool {
	return l.waiters.Len() == 0 && (!l.overload.active(now) || now.Sub(l.shrunk) > calm)
}

// next returns the oldest waiter or, during an overload, the newest.
func (l *line) next(now time.Time) *waiter {
	if l.overload.active(now) {
		return l.waiters.Back().Value.(*waiter)
	}
	return l.waiters.Front().Value.(*waiter)
}

// overflow counts a request for which the line has no room. If the line moves fast, that is no reason to change its order.
func (l *line) overflow(now time.Time) {
	if oldest := l.waiters.Front(); oldest != nil && now.Sub(oldest.Value.(*waiter).came) > longWait {
		l.overload.lose(now.Sub(oldest.Value.(*waiter).came), false)
	}
	l.overload.arrive(now, l.waiters.Len())
}
