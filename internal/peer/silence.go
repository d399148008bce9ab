package peer

import (
	"sync"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// SlowCall is how long a peer with open calls may be silent before it is pinged.
const SlowCall = 300 * time.Millisecond

// unansweredCalls finds peers that have open calls and answer none. It needs one timer for each such peer, and none for a call.
type unansweredCalls struct {
	doubt func(ring.NodeID) // called after each SlowCall of silence

	mu    sync.Mutex
	peers map[ring.NodeID]*silence // each has a running timer
}

type silence struct {
	calls int       // the number of open calls
	since time.Time // the last answer, or the begin of the first open call
}

// called records the begin of a call.
func (s *unansweredCalls) called(id ring.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peers[id]
	if p == nil {
		p = &silence{}
		s.peers[id] = p
		time.AfterFunc(SlowCall, func() { s.check(id, p) })
	}
	if p.calls++; p.calls == 1 {
		p.since = time.Now()
	}
}

// ended records the end of a call. A call that was given up, or never sent, does not end the peer's silence.
func (s *unansweredCalls) ended(id ring.NodeID, err error) {
	now, heard := time.Now(), !Expired(err) && !NotSent(err)
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peers[id]
	p.calls--
	if heard {
		p.since = now
	}
}

// check runs when a peer's timer fires. It restarts the timer if the peer has open calls.
func (s *unansweredCalls) check(id ring.NodeID, p *silence) {
	s.mu.Lock()
	if p.calls == 0 {
		delete(s.peers, id)
		s.mu.Unlock()
		return
	}
	left := SlowCall - time.Since(p.since)
	silent := left <= 0
	if silent {
		left = SlowCall
	}
	s.mu.Unlock()
	if silent {
		s.doubt(id)
	}
	time.AfterFunc(left, func() { s.check(id, p) })
}
