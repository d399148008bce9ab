package peer

import (
	"context"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

const (
	pingTimeout    = 500 * time.Millisecond
	farPingTimeout = 2 * time.Second // between regions, a ping may wait behind large values
	pingPause      = 200 * time.Millisecond
	pingMaxPause   = 500 * time.Millisecond // a ping costs little, and each pause may keep requests refused
)

// suspicion holds the peers that do not answer. A peer is suspected if its connection cannot be made, or if it misses two
// pings and answers no other call meanwhile. It stays suspected until it answers, and requests do not wait for it meanwhile.
type suspicion struct {
	ping func(ctx context.Context, id ring.NodeID) error // has a time limit of its own
	run  func(func(ctx context.Context))                 // starts a goroutine that the owner waits for

	mu       sync.Mutex
	suspects map[ring.NodeID]bool
	watched  map[ring.NodeID]bool
	heard    map[ring.NodeID]bool      // watched peers that have answered a call since their last ping ended
	failed   map[ring.NodeID]time.Time // when a peer last gave a reason for suspicion
	changed  chan struct{}             // closed when a peer becomes suspected
}

func newSuspicion(ping func(context.Context, ring.NodeID) error, run func(func(context.Context))) *suspicion {
	return &suspicion{
		ping: ping, run: run, suspects: make(map[ring.NodeID]bool), watched: make(map[ring.NodeID]bool),
		heard: make(map[ring.NodeID]bool), failed: make(map[ring.NodeID]time.Time), changed: make(chan struct{}),
	}
}

func (s *suspicion) suspected(id ring.NodeID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.suspects[id]
}

func (s *suspicion) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

// clear ends the suspicion of a peer that has answered.
func (s *suspicion) clear(id ring.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.suspects, id)
	if s.watched[id] {
		s.heard[id] = true
	}
}

// takeHeard reports whether a peer has answered a call since takeHeard was last called.
func (s *suspicion) takeHeard(id ring.NodeID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	heard := s.heard[id]
	delete(s.heard, id)
	return heard
}

// suspect marks a peer that could not be reached, and pings it until it answers.
func (s *suspicion) suspect(id ring.NodeID) {
	s.mark(id)
	s.doubt(id)
}

func (s *suspicion) mark(id ring.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed[id] = time.Now()
	if !s.suspects[id] {
		s.suspects[id] = true
		s.announceLocked()
	}
}

// announce wakes those that wait for the next suspicion.
func (s *suspicion) announce() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.announceLocked()
}

func (s *suspicion) announceLocked() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// failedAgain records one more missed ping of a peer that was suspected.
func (s *suspicion) failedAgain(id ring.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed[id] = time.Now()
}

func (s *suspicion) failedWithin(id ring.NodeID, d time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	at, failed := s.failed[id]
	if failed && time.Since(at) >= d {
		delete(s.failed, id)
		return false
	}
	return failed
}

// doubt pings a peer until it answers, unless a goroutine does so already.
func (s *suspicion) doubt(id ring.NodeID) {
	s.mu.Lock()
	begin := !s.watched[id]
	s.watched[id] = true
	s.mu.Unlock()
	if begin {
		s.run(func(ctx context.Context) { s.watch(ctx, id) })
	}
}

func (s *suspicion) watch(ctx context.Context, id ring.NodeID) {
	pause := pingPause
	for failures := 0; ctx.Err() == nil; failures++ {
		if s.ping(ctx, id) == nil {
			break
		}
		if s.takeHeard(id) { // the peer is busy, and the ping waits behind other calls
			failures, pause = 0, pingPause
		}
		if failures == 1 {
			s.mark(id)
		} else if failures > 1 {
			s.failedAgain(id)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
		pause = min(pause*2, pingMaxPause)
	}
	// Both marks go in one step. A call to suspect between them would rely on this watch, which has ended.
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.watched, id)
	delete(s.heard, id)
	if ctx.Err() == nil {
		delete(s.suspects, id)
	}
}
