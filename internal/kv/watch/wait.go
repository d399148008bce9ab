package watch

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/limits/admission"
)

// ErrFull refuses a request because Deps.MaxWaiters others wait.
var ErrFull = errors.New("too many requests wait for a change")

// State is the result of a read, or its failure. Waiters share it, and must not change it.
type State interface {
	// Expiry returns when the state changes without a write, in Unix milliseconds; 0: never.
	Expiry() int64
}

// Request is what one waiter waits for.
type Request struct {
	Key Key
	// Variant is a comparable value that names how the key is read. Waiters with the same Key and Variant share the Replicas and
	// the Read of one of them.
	Variant any
	// Replicas is how many replicas Read hears.
	Replicas int
	// Read reads the key. It runs on another goroutine, perhaps after Wait has returned.
	Read func(context.Context) State
	// News reports whether a state ends the wait. It runs on another goroutine, but not after Wait has returned. It must not block.
	News func(State) bool
}

// waiter is one call of Wait. The mutex of its group guards it.
type waiter struct {
	news  func(State) bool
	after int           // reads of the group that had begun when the waiter came
	state State         // of the latest read that it may see
	done  chan struct{} // closed when state is news
}

// group is the waiters that share a read.
type group struct {
	req    Request       // without News
	wake   chan struct{} // holds one if the next read is due
	cancel context.CancelFunc
	size   int // calls of Wait that have not returned; Service.mu guards it

	mu      sync.Mutex
	begun   int // reads
	waiters map[*waiter]struct{}
}

// Wait reads a key whenever it may have changed, until the state is news, ctx ends or the service is closed. It returns the latest
// state, or nil if no read has ended. The only error is ErrFull.
func (s *Service) Wait(ctx context.Context, req Request) (State, error) {
	g, err := s.join(req)
	if g == nil {
		return nil, err
	}
	defer s.leave(g)
	w := &waiter{news: req.News, done: make(chan struct{})}
	g.mu.Lock()
	w.after, g.waiters[w] = g.begun, struct{}{}
	g.mu.Unlock()
	g.signal()
	select {
	case <-w.done:
	case <-ctx.Done():
	case <-s.life.Done():
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.waiters, w)
	return w.state, nil
}

// join returns the group of a request, and starts it if it is new. It returns no group once the service is closed.
func (s *Service) join(req Request) (*group, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.life.Err() != nil {
		return nil, nil
	}
	if !admission.Fits(s.byBucket[req.Key.Bucket], s.waiters, s.deps.MaxWaiters) {
		s.refused.Inc()
		return nil, ErrFull
	}
	g := s.groups[req.Key][req.Variant]
	if g == nil {
		req.News = nil
		ctx, cancel := context.WithCancel(s.life)
		g = &group{req: req, wake: make(chan struct{}, 1), cancel: cancel, waiters: make(map[*waiter]struct{})}
		if s.groups[req.Key] == nil {
			s.groups[req.Key] = make(map[any]*group)
		}
		s.groups[req.Key][req.Variant] = g
		s.running.Go(func() { s.follow(ctx, g) })
	}
	s.waiters++
	s.byBucket[req.Key.Bucket]++
	g.size++
	return g, nil
}

// leave undoes join. The last waiter ends the group.
func (s *Service) leave(g *group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiters--
	if s.byBucket[g.req.Key.Bucket]--; s.byBucket[g.req.Key.Bucket] == 0 {
		delete(s.byBucket, g.req.Key.Bucket)
	}
	if g.size--; g.size > 0 {
		return
	}
	g.cancel()
	if delete(s.groups[g.req.Key], g.req.Variant); len(s.groups[g.req.Key]) == 0 {
		delete(s.groups, g.req.Key)
	}
}

// wake makes all groups of a key read again.
func (s *Service) wake(k Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.groups[k] {
		g.signal()
	}
}

// wakeFollowers makes the groups of all prefixes of a bucket's log read again.
func (s *Service) wakeFollowers(bucket string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, groups := range s.groups {
		if k.Bucket == bucket && k.Key == "" {
			for _, g := range groups {
				g.signal()
			}
		}
	}
}

func (g *group) signal() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// follow reads for a group until ctx ends.
func (s *Service) follow(ctx context.Context, g *group) {
	for next := longestSleep; ; { // the first waiter signals
		select {
		case <-g.wake:
		case <-time.After(next):
		case <-ctx.Done():
			return
		}
		state := s.read(ctx, g)
		if ctx.Err() != nil { // the read may have failed for this reason
			return
		}
		g.deliver(state)
		select {
		case <-time.After(shortestSleep):
		case <-ctx.Done():
			return
		}
		next = longestSleep - shortestSleep
		if at := state.Expiry(); at != 0 {
			next = min(next, time.UnixMilli(at).Sub(s.deps.Now()))
		}
	}
}

// read waits for the group's turn, renews the watches, and then reads. It returns nil if ctx ends before the turn.
func (s *Service) read(ctx context.Context, g *group) State {
	select {
	case s.turns <- struct{}{}:
		defer func() { <-s.turns }()
	case <-ctx.Done():
		return nil
	}
	select {
	case <-g.wake: // this read answers it. A later wake has used up a watch, and must stay
	default:
	}
	s.subscribe(g.req.Key, g.req.Replicas)
	g.mu.Lock()
	g.begun++
	g.mu.Unlock()
	s.reads.Inc()
	return g.req.Read(ctx)
}

// subscribe asks the key's live primaries for a wake. It returns when need of them have agreed, or when all calls have ended.
func (s *Service) subscribe(k Key, need int) {
	e := s.deps.Epochs()
	if e == nil || k.Key == "" { // the scans of a log leave their own watches
		return
	}
	primaries, body := e.Holders(e.Partition(k.Bucket, k.Key)), encodeKey(k)
	answers, asked := make(chan error, len(primaries)), 0
	for _, id := range primaries {
		switch {
		case id == s.deps.Self:
			answers <- s.watchers.add(k, id)
		case s.deps.Alive(id) && !e.Removed(id):
			s.deps.Peers.CallAsync(id, endpointAdd, body, callLimit, func(_ []byte, err error) { answers <- err })
		default:
			continue
		}
		asked++
	}
	for ; asked > 0 && need > 0; asked-- {
		if <-answers == nil {
			need--
		}
	}
}

// deliver gives the result of the latest read to the waiters that came before it began.
func (g *group) deliver(state State) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for w := range g.waiters {
		if w.after == g.begun {
			continue
		}
		if w.state = state; w.news(state) {
			delete(g.waiters, w)
			close(w.done)
		}
	}
}
