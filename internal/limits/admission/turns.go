package admission

import (
	"context"
	"runtime"
	"time"
)

// restAfter is how long the resting width must have sufficed before the timer stops.
const restAfter = time.Second

// Work is one read, write or page, or a group of them. While it has its turn, it must wait neither for a client nor for another turn.
type Work struct {
	Lane
	Cost int  // at least 1, which is the cost of a small read or write
	Far  bool // the work may wait for another region
}

func (w Work) weight() int {
	if w.Far {
		return w.Cost
	}
	return w.Cost * unit
}

// quick reports whether the work ends within about the horizon, unless it is stuck.
func (w Work) quick() bool { return w.Cost == 1 && !w.Far }

// Turns bounds the work that a node has begun. It is safe for concurrent use.
type Turns struct {
	queue
	// yield returns when the goroutines that were ready have run. A timer's goroutine would run before them.
	yield func()

	width  width
	young  young
	probed time.Time // when the timer was set; zero: it does not run
	needed time.Time // when the node last needed more than the resting width
}

// NewTurns returns turns for a node with so many slots.
func NewTurns(slots int) *Turns {
	t := &Turns{yield: runtime.Gosched, width: width{most: max(2*slots, 2048) * unit}}
	t.width.rest()
	t.init(t.fits)
	return t
}

// fits lets a lane exceed the width until it has its equal share, unless that share is less than one request.
func (t *Turns) fits(own int) bool {
	width, lanes := t.width.now, len(t.usedBy)
	return t.used < width || own*lanes < width && unit*lanes < width
}

// TryBegin gives the work its turn if that is possible without waiting.
func (t *Turns) TryBegin(w Work) (Turn, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.tryTake(w.Lane, w.weight()) {
		return Turn{}, false
	}
	return t.newTurn(w), true
}

// Begin waits for the turn of the work. It fails with ErrShed, ErrGone or the context's error. The caller bounds the number of waiters.
func (t *Turns) Begin(ctx context.Context, w Work, c Client) (Turn, error) {
	t.mu.Lock()
	if t.tryTake(w.Lane, w.weight()) {
		defer t.mu.Unlock()
		return t.newTurn(w), nil
	}
	waiter := t.join(w.Lane, w.weight())
	if t.needed = waiter.came; t.probed.IsZero() {
		t.width.rest()
		t.setTimer(waiter.came)
	}
	t.mu.Unlock()
	if err := t.wait(ctx, waiter, c); err != nil {
		return Turn{}, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.newTurn(w), nil
}

// Turn is work that has begun. The caller ends it once.
type Turn struct {
	turns  *Turns
	work   Work
	period int // in which the work began
}

// newTurn needs mu.
func (t *Turns) newTurn(w Work) Turn {
	if w.quick() {
		t.young.add(w.Lane)
	}
	return Turn{t, w, t.young.period}
}

// End ends the turn.
func (turn Turn) End() {
	t, w := turn.turns, turn.work
	t.mu.Lock()
	defer t.mu.Unlock()
	t.width.finished += w.Cost * unit
	if !w.quick() || t.young.remove(w.Lane, turn.period) {
		t.finish(w.Lane, w.weight())
	}
}

func (t *Turns) setTimer(now time.Time) {
	t.probed = now
	time.AfterFunc(probeEvery, t.probe)
}

func (t *Turns) probe() {
	t.yield()
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.width.adapt(now.Sub(t.probed), t.waiting > 0)
	for lane, stuck := range t.young.expire(now) {
		t.release(lane, stuck*unit)
	}
	if t.waiting > 0 || t.used > restingWidth {
		t.needed = now
	}
	if now.Sub(t.needed) < restAfter {
		t.setTimer(now)
	} else {
		t.width.rest()
		t.probed = time.Time{}
	}
	t.dispatch()
}
