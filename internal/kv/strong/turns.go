package strong

import (
	"context"
	"sync"
	"sync/atomic"
)

// turns lets the requests of a key run one at a time, in the order of their arrival.
type turns struct {
	mu   sync.Mutex
	keys map[keyID]*turn // only keys with a request
}

// turn is the queue of one key.
type turn struct {
	requests int           // that run or wait; under turns.mu
	running  chan struct{} // holds one; senders are served in order
	begun    atomic.Uint64 // counts the requests that have begun

	// The latest read that was answered, by its number in begun. It also answers the reads that arrived before it began.
	answered uint64
	result   Result
}

// take waits for the key's turn. arrived is how many requests had begun before. It fails if the context ends first.
func (ts *turns) take(ctx context.Context, id keyID) (t *turn, arrived uint64, ok bool) {
	ts.mu.Lock()
	if t = ts.keys[id]; t == nil {
		if ts.keys == nil {
			ts.keys = make(map[keyID]*turn)
		}
		t = &turn{running: make(chan struct{}, 1)}
		ts.keys[id] = t
	}
	t.requests++
	ts.mu.Unlock()
	arrived = t.begun.Load()
	select {
	case t.running <- struct{}{}:
		if ctx.Err() == nil {
			return t, arrived, true
		}
		<-t.running
	case <-ctx.Done():
	}
	ts.leave(id, t)
	return nil, 0, false
}

// give ends a turn.
func (ts *turns) give(id keyID, t *turn) {
	<-t.running
	ts.leave(id, t)
}

func (ts *turns) leave(id keyID, t *turn) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if t.requests--; t.requests == 0 {
		delete(ts.keys, id)
	}
}
