// Package watch lets requests wait until a key changes. DESIGN.md has the protocol.
//
// A Service has two roles. For its own node's clients, it repeats a read whenever a primary reports a change (wait.go). As a
// primary, it notes which nodes watch a key, and wakes them (watchers.go).
//
// The package must not know HTTP, the kinds of bucket, or what a read returns.
//
// Invariant: a waiter gets only the results of reads that began after it came. Messages decide when a read is made, never what it
// shows.
//
// Goroutines: one for each group of waiters that share a read. Close waits for them.
package watch

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

const (
	// watchLife is how long a primary remembers a watch. It outlasts longestSleep and the read before it.
	watchLife = 10 * time.Second
	// longestSleep bounds the delay that a lost message causes.
	longestSleep = 5 * time.Second
	// shortestSleep bounds the reads of a key that changes all the time.
	shortestSleep = 50 * time.Millisecond
	// callLimit is the time for one message.
	callLimit = time.Second
	// maxReads is how many groups read at once. The rest of the node is left to other requests.
	maxReads = 64
	// maxWatched bounds the keys for which a primary keeps watches.
	maxWatched = 1 << 17
)

// Key names a key. The empty key stands for the entries with Prefix in the log of the bucket's changes.
type Key struct{ Bucket, Key, Prefix string }

// Peers sends messages to other nodes; see peer.Caller.
type Peers interface {
	CallAsync(to ring.NodeID, endpoint string, body []byte, limit time.Duration, done func([]byte, error)) (cancel func())
}

// Deps connect a Service to its node. All but Now are required.
type Deps struct {
	Self  ring.NodeID
	Peers Peers
	// Epochs returns the live epochs, or nil if none is known.
	Epochs func() *ring.Epochs
	// Alive reports whether another node is worth a message.
	Alive func(ring.NodeID) bool
	// MaxWaiters is how many requests may wait at once, apart from a reserve for buckets that have few waiters.
	MaxWaiters int
	Registry   prometheus.Registerer
	// Now is the clock by which values expire; nil is time.Now.
	Now func() time.Time
}

// Service is one node's part in waiting. It is safe for concurrent use.
type Service struct {
	deps     Deps
	watchers watchers
	turns    chan struct{} // holds one for each group that reads

	life    context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex
	groups   map[Key]map[any]*group // by Request.Variant
	waiters  int
	byBucket map[string]int // the waiters

	reads, wakes, refused prometheus.Counter
}

// New returns a Service. It fails if the registry has metrics of the same names.
func New(d Deps) (*Service, error) {
	if d.Now == nil {
		d.Now = time.Now
	}
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	s := &Service{
		deps: d, turns: make(chan struct{}, maxReads), groups: make(map[Key]map[any]*group), byBucket: make(map[string]int),
		reads:   counter("dunlin_watch_reads_total", "Reads made for requests that wait for a change."),
		wakes:   counter("dunlin_watch_wakes_total", "Changes of a key that this node reported to a node that watched it."),
		refused: counter("dunlin_watch_refused_total", "Requests refused because too many waited for a change."),
	}
	waiters := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "dunlin_watch_waiters", Help: "Requests that wait for a change now.",
	}, func() float64 { return float64(s.Waiters()) })
	for _, c := range []prometheus.Collector{s.reads, s.wakes, s.refused, waiters} {
		if err := d.Registry.Register(c); err != nil {
			return nil, fmt.Errorf("watch: metrics: %w", err)
		}
	}
	s.life, s.stop = context.WithCancel(context.Background())
	return s, nil
}

// Close ends all waits, also later ones. The service goes on waking other nodes.
func (s *Service) Close() {
	s.mu.Lock() // no group starts after this
	s.stop()
	s.mu.Unlock()
	s.running.Wait()
}

// Closed reports whether Close was called.
func (s *Service) Closed() bool { return s.life.Err() != nil }

// Add notes that a node wants a wake at the next change of k. If too many keys are watched, the node gets none, and reads later.
func (s *Service) Add(k Key, node ring.NodeID) { _ = s.watchers.add(k, node) }

// Waiters returns how many requests wait now.
func (s *Service) Waiters() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waiters
}

// Handlers returns the handlers of other nodes' calls, by endpoint.
func (s *Service) Handlers() map[string]peer.Handler {
	return map[string]peer.Handler{
		endpointAdd: func(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
			k, _, err := decodeKey(body)
			if err == nil {
				err = s.watchers.add(k, from)
			}
			return nil, err
		},
		endpointWake: func(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
			k, anyPrefix, err := decodeKey(body)
			switch {
			case err != nil:
			case anyPrefix:
				s.wakeFollowers(k.Bucket)
			default:
				s.wake(k)
			}
			return nil, err
		},
	}
}

// Changed wakes the nodes that watch a key. The store calls it once reads show the change. It does not block, and costs one atomic
// load while no key is watched.
func (s *Service) Changed(k Key) {
	for _, w := range s.watchers.take(k) {
		s.wakes.Inc()
		if w.node == s.deps.Self {
			s.wake(k)
		} else {
			s.deps.Peers.CallAsync(w.node, endpointWake, encodeKey(k), callLimit, func([]byte, error) {}) // if it is lost, the node reads later
		}
	}
}

// Logged is Changed for a new entry in a bucket's log. It wakes the followers of each prefix of the entry's key. The empty key stands
// for a change of the log itself, and wakes all followers of the bucket.
func (s *Service) Logged(bucket, key string) {
	for _, k := range s.watchers.prefixesOf(bucket, key) {
		s.Changed(k)
	}
}
