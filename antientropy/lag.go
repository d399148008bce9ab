package antientropy

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/ring"
)

// RegionLag is how far another region may be behind this node. The region's primaries hold every write that this node has held
// for longer than Lag. The highest lag among a region's live members covers every write that was acknowledged there with w=local.
type RegionLag struct {
	Region string
	Lag    time.Duration // 0 unless Known
	Known  bool          // false: there is no bound, as after a start
	Peer   ring.NodeID   // the member of Region that is furthest behind; zero if this node shares no partition with any
}

// deliveries records when far peers last held all that this node held of a partition. It lives in memory.
type deliveries struct {
	mu     sync.Mutex
	epoch  uint64                  // the ring that reads used when the exchanges began
	began  map[agreement]time.Time // of the latest exchange that delivered everything
	hinted map[int]time.Time       // by partition: the arrival of the latest hint
	stale  bool                    // a hint has arrived since the scheduler looked
}

// note records an exchange. Another epoch forgets all earlier ones: this node may have taken over old writes from former owners.
func (d *deliveries) note(epoch uint64, with agreement, began time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if epoch > d.epoch {
		d.epoch, d.began = epoch, make(map[agreement]time.Time)
	}
	if epoch == d.epoch {
		d.began[with] = began
	}
}

// since returns the beginning of the latest exchange that still counts, or the zero time.
func (d *deliveries) since(epoch uint64, with agreement) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if began := d.began[with]; epoch == d.epoch && began.After(d.hinted[with.partition]) {
		return began
	}
	return time.Time{}
}

// takeStale reports whether a hint has arrived since the last call.
func (d *deliveries) takeStale() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	stale := d.stale
	d.stale = false
	return stale
}

// Hinted records that a hint was merged into partition p. The write may be older than this node's exchanges so far, so they
// no longer bound the lag. Call it after the merge, and before the hint's holder is answered.
func (s *Syncer) Hinted(p int) {
	d := &s.delivered
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hinted == nil {
		d.hinted = make(map[int]time.Time)
	}
	d.hinted[p], d.stale = time.Now(), true
}

// noteDelivered records that a far peer holds all that this node held of a partition when the exchange began.
func (x *exchange) noteDelivered(pt *part) {
	if x.far && !x.withheld[pt.id] && x.s.numberedAs(x.e) == nil {
		x.s.delivered.note(x.e.Reading().Epoch(), agreement{pt.id, x.peer}, x.began)
	}
}

// withhold counts an object that the peer lacks and did not get.
func (x *exchange) withhold(p int) {
	x.withheld[p] = true
	x.moved.Left++
}

// RegionLags returns the lag of each other region that holds copies, in the order of their names. A region that is being added
// is listed once it is filled. The result is nil if this node's own region holds no copies. It looks at every partition.
func (s *Syncer) RegionLags() []RegionLag {
	e := s.deps.View.Epochs()
	if e == nil || !e.Regional() {
		return nil
	}
	own, reading := e.RegionOf(s.deps.Self), e.Reading()
	// A former owner answers for a partition until its epoch has ended. By then every new owner does.
	rings := e.Rings()[:slices.Index(e.Rings(), reading)+1]
	if !slices.ContainsFunc(rings, func(r *ring.Ring) bool { return slices.Contains(r.Regions(), own) }) {
		return nil
	}
	held := filter(e.Partitions(), func(p int) bool {
		return slices.ContainsFunc(rings, func(r *ring.Ring) bool { return r.IsPrimary(p, s.deps.Self) })
	})
	now := time.Now()
	hints, bounded := s.oldestNearHint(e, now)
	var out []RegionLag
	for _, region := range reading.Regions() {
		if region == own {
			continue
		}
		since, peer := s.oldestDelivery(reading, region, held, now)
		lag := RegionLag{Region: region, Known: bounded && !since.IsZero(), Peer: peer}
		if lag.Known {
			lag.Lag = max(now.Sub(since), now.Sub(hints))
		}
		out = append(out, lag)
	}
	return out
}

// oldestDelivery returns the time of which a region's primaries hold all that this node held, and the primary that sets it.
// The time is zero if one of them has completed no exchange.
func (s *Syncer) oldestDelivery(r *ring.Ring, region string, partitions []int, now time.Time) (oldest time.Time, peer ring.NodeID) {
	oldest = now
	for _, p := range partitions {
		for _, id := range r.PrimariesIn(p, region) {
			if at := s.delivered.since(r.Epoch(), agreement{p, id}); peer.IsZero() || at.Before(oldest) {
				oldest, peer = at, id
			}
		}
	}
	return oldest, peer
}

// oldestNearHint bounds the local writes that no live primary holds yet. A local write has a majority of the near primaries, or of
// their stand-ins. While fewer members than such a majority are down, a live primary holds it, or a live member holds a hint of
// it for a live primary. So it returns the time of the oldest hint for a live member, or now. With more down, there is no bound.
func (s *Syncer) oldestNearHint(e *ring.Epochs, now time.Time) (oldest time.Time, bounded bool) {
	own, down := e.RegionOf(s.deps.Self), 0
	for _, m := range e.Members() {
		if m.RegionName() == own && m.ID != s.deps.Self && !e.Removed(m.ID) && !s.deps.View.Alive(m.ID) {
			down++
		}
	}
	for p := 0; p < e.Partitions(); p += e.Q() { // one partition for each n
		if near := len(e.Reading().PrimariesIn(p, own)); near > 0 && down > near/2 {
			return now, false
		}
	}
	oldest = now
	for _, t := range s.deps.Hints() {
		if t.Oldest.Before(oldest) && s.deps.View.Alive(t.ID) {
			oldest = t.Oldest
		}
	}
	return oldest, !oldest.IsZero()
}

var lagMetric = prometheus.NewDesc("dunlin_region_lag_seconds",
	"The region holds every write that this node has held for longer than this. +Inf while that is not known.", []string{"region"}, nil)

// lagCollector publishes RegionLags as of each scrape.
type lagCollector struct{ s *Syncer }

// Describe implements prometheus.Collector.
func (lagCollector) Describe(out chan<- *prometheus.Desc) { out <- lagMetric }

// Collect implements prometheus.Collector.
func (c lagCollector) Collect(out chan<- prometheus.Metric) {
	for _, l := range c.s.RegionLags() {
		seconds := math.Inf(1)
		if l.Known {
			seconds = l.Lag.Seconds()
		}
		out <- prometheus.MustNewConstMetric(lagMetric, prometheus.GaugeValue, seconds, l.Region)
	}
}
