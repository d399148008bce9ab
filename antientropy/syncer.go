package antientropy

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// Syncer keeps this node's partitions the same as its peers'. Its methods are safe for concurrent use.
type Syncer struct {
	deps      Deps
	opt       Options
	log       *slog.Logger
	metrics   *metrics
	pace      *pacer
	courtesy  *clientPriority
	began     time.Time
	marks     *tracker
	fills     *fillTracker
	heals     *healQueue
	repairs   *repairs
	agreed    agreements
	delivered deliveries
	compared  comparisons

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wake   chan struct{} // has the scheduler look again
	wg     sync.WaitGroup

	seenMarks map[int]uint64 // the scheduler's own

	// mu guards what follows. No lock is held across a call, a wait or a method of deps.
	mu        sync.Mutex
	peers     map[ring.NodeID]*peerState
	places    map[string]chan struct{} // by far region, "" for the own: one for each exchange that may run at once
	sharing   []ring.NodeID            // peers that share a partition with this node; nil: the scheduler has not looked yet
	recounted map[int]time.Time        // when exchanges last had a partition recounted
	marked    int
	notReady  int
	scrub     ScrubStatus
}

// New makes a Syncer. It serves its peers through Handlers at once, and begins nothing itself before Start.
func New(deps Deps, opt Options) (*Syncer, error) {
	if err := deps.fill(); err != nil {
		return nil, err
	}
	if err := opt.fill(); err != nil {
		return nil, err
	}
	s := &Syncer{
		deps: deps, opt: opt, log: deps.Log, metrics: newMetrics(deps.Registry), began: time.Now(),
		pace: &pacer{perSecond: opt.BytesPerSecond}, courtesy: newClientPriority(deps.Load), marks: newTracker(), fills: newFillTracker(), heals: newHealQueue(), repairs: newRepairs(),
		places: make(map[string]chan struct{}), wake: make(chan struct{}, 1),
		seenMarks: make(map[int]uint64), peers: make(map[ring.NodeID]*peerState), recounted: make(map[int]time.Time),
	}
	s.scrub.Checked = s.began
	if deps.Registry != nil {
		deps.Registry.MustRegister(lagCollector{s}, scrubAgeMetric(s.scrubAge))
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// Start begins the background work. Call it once.
func (s *Syncer) Start() {
	s.wg.Go(s.scheduleLoop)
	s.wg.Go(s.healLoop)
	s.wg.Go(s.repairLoop)
	if s.opt.ScrubEvery > 0 {
		s.wg.Go(s.scrubLoop)
	}
}

// Close ends the background work, exchanges under way included, and waits for it. The Handlers go on.
func (s *Syncer) Close() {
	s.cancel()
	s.wg.Wait()
}

// call sends one message within the budget.
func (s *Syncer) call(ctx context.Context, peer ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	if err := s.pace.wait(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.opt.CallTimeout)
	defer cancel()
	began := time.Now()
	reply, err := s.deps.Peers.Call(ctx, peer, endpoint, body)
	s.charge(len(body)+len(reply), began)
	s.metrics.bytes.WithLabelValues("out").Add(float64(len(body)))
	s.metrics.bytes.WithLabelValues("in").Add(float64(len(reply)))
	return reply, err
}

// exchange runs one exchange with a peer, once it is this peer's turn and a place is free. only: nil for all shared
// partitions; full: see exchange.
func (s *Syncer) exchange(ctx context.Context, st *peerState, only []int, full bool) (*exchange, error) {
	release, err := s.turn(ctx, st)
	if err != nil {
		return nil, err
	}
	defer release()
	e := s.deps.View.Epochs()
	if e == nil {
		return nil, ErrNoLayout
	}
	x := &exchange{s: s, e: e, peer: st.id, far: s.isFar(e, st.id), size: smallMessages, only: only, full: full, began: time.Now()}
	x.ends = x.began.Add(s.opt.Turn)
	if x.far && !st.congested {
		x.size = largeMessages
	}
	defer s.fills.release(x)
	err = x.run(ctx)
	st.congested = x.timedOut
	s.metrics.done(x, resultOf(x, err), time.Since(x.began))
	return x, err
}

// turn waits until no other exchange runs with the peer and one of the places is free.
func (s *Syncer) turn(ctx context.Context, st *peerState) (release func(), err error) {
	places := s.placesFor(st.id)
	for i, c := range []chan struct{}{st.busy, places} {
		select {
		case c <- struct{}{}:
		case <-ctx.Done():
			if i > 0 {
				<-st.busy
			}
			return nil, ctx.Err()
		}
	}
	return func() { <-places; <-st.busy }, nil
}

// The results of an exchange, as metrics and Status name them.
const (
	resultSame    = "same"    // nothing differed
	resultSynced  = "synced"  // all differences were moved
	resultPartial = "partial" // some keys or partitions were left for later
	resultRefused = "refused" // the peer refused
	resultFailed  = "failed"
)

func resultOf(x *exchange, err error) string {
	switch {
	case err == errTurnOver, err == nil && x.moved.Left > 0:
		return resultPartial
	case refused(err):
		return resultRefused
	case err != nil:
		return resultFailed
	case x.moved.Sent+x.moved.Received > 0:
		return resultSynced
	}
	return resultSame
}

// shuffle puts partitions in random order.
func (s *Syncer) shuffle(p []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deps.Rand.Shuffle(len(p), func(i, j int) { p[i], p[j] = p[j], p[i] })
}

// mayRecount reports whether p was not recounted for an exchange a moment ago.
func (s *Syncer) mayRecount(p int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	at, ok := s.recounted[p]
	return !ok || time.Since(at) >= recountGap
}

// countAgain has the store recount a partition.
func (s *Syncer) countAgain(ctx context.Context, p int, cause string) (int, error) {
	if cause == "exchange" {
		s.mu.Lock()
		s.recounted[p] = time.Now()
		s.mu.Unlock()
	}
	n, err := s.deps.Local.Recount(ctx, p)
	if err == nil {
		s.metrics.recounted(cause, n)
	}
	return n, err
}
