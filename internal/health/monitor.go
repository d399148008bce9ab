package health

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// settleLimit is how long a request waits for the members' clocks.
const settleLimit = time.Second

// Deps connect a Monitor to its node. All fields are required, and no function but Call may wait.
type Deps struct {
	Self  ring.NodeID
	Clock *Clock
	Disk  Disk
	// Epochs returns the live epochs, or nil while there is no layout.
	Epochs func() *ring.Epochs
	// Alive reports whether gossip holds a member for alive.
	Alive func(ring.NodeID) bool
	// Started reports whether the node has looked for the members after its start. Until then, Alive may miss some.
	Started func() bool
	Call    func(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error)
	// Shaky reports whether a member has lately failed to answer this node.
	Shaky func(ring.NodeID) bool
	// Changed receives the standings whenever they change.
	Changed func(Standings)
	// Recovered receives each sickness of this node that has ended.
	Recovered func(Sickness)
	Log       *slog.Logger
	// PassedBefore is a result of Clock.Passed from before this start, or the zero value.
	PassedBefore Past
}

// Monitor keeps a node's Verdict. It is safe for concurrent use.
type Monitor struct {
	deps    Deps
	verdict atomic.Pointer[Verdict]
	settled atomic.Pointer[settlement]
	accused atomic.Pointer[[]ring.NodeID] // by this node
	avoided atomic.Pointer[[]ring.NodeID] // of the standings
	wake    chan struct{}

	mu      sync.Mutex
	members map[ring.NodeID]*member

	// Only the loop uses these.
	disk      diskWatch
	ruling    ruling
	backing   backing
	standings Standings
	phase     phase
	asked     time.Time // when the last round of calls began

	probing atomic.Bool
	life    context.Context
	stop    context.CancelFunc
	work    sync.WaitGroup
}

// settlement says whether requests may use the Clock. It is immutable.
type settlement struct {
	done    bool
	jumps   uint64        // done holds until the next jump
	changed chan struct{} // closed when the next settlement replaces this one
}

// New returns a Monitor whose verdict is that all is well. Close it, also if it was not started.
func New(d Deps) *Monitor {
	m := &Monitor{deps: d, wake: make(chan struct{}, 1), members: map[ring.NodeID]*member{}}
	m.backing = backing{zero: d.PassedBefore.Time, wary: d.PassedBefore.Behind}
	m.life, m.stop = context.WithCancel(context.Background())
	m.verdict.Store(&Verdict{})
	m.accused.Store(new([]ring.NodeID))
	m.avoided.Store(new([]ring.NodeID))
	m.settled.Store(&settlement{changed: make(chan struct{})})
	return m
}

// Start begins to watch. Call it once.
func (m *Monitor) Start() { m.work.Go(m.run) }

// Close ends the watch. It waits for a probe of the disk that is under way.
func (m *Monitor) Close() {
	m.stop()
	m.work.Wait()
}

// Clock returns the clock that the monitor sets.
func (m *Monitor) Clock() *Clock { return m.deps.Clock }

// Verdict returns the latest verdict. It takes no lock. For a nil Monitor all is well.
func (m *Monitor) Verdict() Verdict {
	if m == nil {
		return Verdict{}
	}
	return *m.verdict.Load()
}

// Avoids reports whether requests go around a member's disk. A nil Monitor avoids none.
func (m *Monitor) Avoids(id ring.NodeID) bool {
	return m != nil && slices.Contains(*m.avoided.Load(), id)
}

// Settle returns once the members were asked about the clock. That takes a round trip after a start or a jump, and no time otherwise.
// Settle gives up after a second, so a silent member refuses no request. A nil Monitor does not wait.
func (m *Monitor) Settle() {
	var limit <-chan time.Time
	for m != nil {
		_, clock := m.deps.Clock.read()
		s := m.settled.Load()
		if s.done && s.jumps == clock.jumps {
			return
		}
		if limit == nil {
			limit = time.After(settleLimit)
			signal(m.wake)
		}
		select {
		case <-s.changed:
		case <-limit:
			return
		case <-m.life.Done():
			return
		}
	}
}

func (m *Monitor) run() {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		m.step()
		select {
		case <-ticker.C:
			m.watchDisk()
		case <-m.wake:
		case <-m.deps.Clock.jumped:
		case <-m.life.Done():
			return
		}
	}
}

func (m *Monitor) watchDisk() {
	if m.disk.observe(m.deps.Disk.Activity()) && m.probing.CompareAndSwap(false, true) {
		m.work.Go(func() {
			defer m.probing.Store(false)
			m.deps.Disk.Probe()
		})
	}
}

// step brings the verdict up to date, and begins the calls that are due.
func (m *Monitor) step() {
	_, clock := m.deps.Clock.align()
	now := phase{clock.jumps, m.deps.Started()}
	heard := m.hear(now)
	settled := m.judgeClock(clock, heard)
	before := m.Verdict()
	v := Verdict{Disk: m.disk.finding(), Clock: before.Clock, Hangs: m.disk.hangs()}
	if settled { // a laptop that wakes has no wrong clock, although it is corrected for a moment
		v.Clock = m.ruling.finding()
	}
	accused := m.accusations()
	news := !slices.Equal(accused, *m.accused.Swap(&accused)) || v.Disk.Sickness != before.Disk.Sickness
	standings := heard.standings(accused)
	v.Avoided = slices.Contains(standings.Avoided, m.deps.Self)
	if v != before {
		m.verdict.Store(&v)
	}
	if !slices.Equal(standings.Avoided, m.standings.Avoided) || !maps.Equal(standings.Ranks, m.standings.Ranks) {
		m.standings = standings
		m.avoided.Store(&standings.Avoided)
		m.deps.Changed(standings)
	}
	if s := m.settled.Load(); s.done != settled || s.jumps != clock.jumps {
		m.settled.Store(&settlement{settled, clock.jumps, make(chan struct{})})
		close(s.changed)
	}
	pause := askEvery
	if v.Clock.Sickness != "" || len(standings.Avoided)+len(standings.Ranks) > 0 || heard.failed && !m.ruling.decided {
		pause = askSoon
	}
	all := news || now != m.phase || time.Since(m.asked) >= pause
	if m.phase = now; all {
		m.asked = time.Now()
	}
	m.ask(now, all)
	m.logChange(before.Disk, v.Disk)
	m.logChange(before.Clock, v.Clock)
	m.logMembers(heard.news)
}

// judgeClock sets the clock by what was heard, and reports whether requests may use the clock.
func (m *Monitor) judgeClock(clock *clockState, h hearing) (settled bool) {
	v := vote{
		before: ruling{correction: clock.correction, standing: clock.standing}, readings: h.readings, voters: h.voters,
		alone: h.alone, within: Tolerance,
	}
	if m.Verdict().Clock.Sickness == ClockContradicted {
		v.within /= 2 // otherwise a clock at the limit would be corrected and set free in turn
	}
	r := v.count()
	if !m.deps.Clock.set(r, clock.jumps) {
		return false
	}
	m.ruling = r
	m.judgePassed(clock, h)
	s := m.settled.Load()
	stays := clock.standing != unchecked && s.done && s.jumps == clock.jumps
	borrowed := clock.standing == unchecked && r.standing == confirmed
	return r.decided || borrowed || stays || h.complete
}
