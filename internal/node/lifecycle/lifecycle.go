package lifecycle

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/dunlindb/dunlin/antientropy"
	"github.com/dunlindb/dunlin/hinted"
	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/reaper"
	"github.com/dunlindb/dunlin/internal/storage"
	"github.com/dunlindb/dunlin/ring"
)

// Caller sends a request to another node and returns its answer.
type Caller interface {
	Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error)
}

// Deps are the parts of a node that a Manager directs. All are required.
type Deps struct {
	Self  ring.NodeID
	Fresh bool // this start created the data directory

	Gate    *Gate
	Cluster *cluster.Cluster
	Store   *storage.Store
	Peers   Caller
	Syncer  *antientropy.Syncer
	Reaper  *reaper.Reaper
	Handoff *hinted.Worker
	Buckets *buckets.Registry
	Access  *access.Registry
	Log     *slog.Logger

	// LivePeers lists the other members of all live epochs that answer now.
	LivePeers func() []ring.NodeID
	// Joining is called while this node prepares to become a member, with the old members that answer. After an error, the
	// node prepares again.
	Joining func(ctx context.Context, old []ring.NodeID) error
}

// Manager runs the protocols of one node. Its methods are safe for concurrent use after Connect.
type Manager struct {
	deps Deps

	dropping       chan struct{} // a lock, held while partitions are dropped
	sweepWanted    chan struct{}
	epochsChanged  chan struct{}
	handoverWanted chan struct{}
	handedOver     atomic.Pointer[settings] // what a member that stays is known to have

	stop    context.CancelFunc
	running sync.WaitGroup
}

// New returns a Manager without its parts, because those are built with its methods as callbacks.
func New() *Manager {
	return &Manager{
		dropping: make(chan struct{}, 1), sweepWanted: make(chan struct{}, 1), handoverWanted: make(chan struct{}, 1),
		epochsChanged: make(chan struct{}, 1),
	}
}

// Connect gives the Manager its parts. Call it once, before any of them is started.
func (m *Manager) Connect(deps Deps) { m.deps = deps }

// Start starts the background work. The parts must be running.
func (m *Manager) Start() {
	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	m.running.Go(func() { m.verify(ctx) })
	m.running.Go(func() { m.sweep(ctx) })
	m.running.Go(func() { m.makeRoom(ctx) })
	m.running.Go(func() { m.handOver(ctx) })
	m.running.Go(func() { m.followEpochs(ctx) })
}

// Close ends what Start has started, and waits for it.
func (m *Manager) Close() {
	m.stop()
	m.running.Wait()
}

// wake signals the goroutine that reads c, unless a signal is pending.
func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func isMember(r *ring.Ring, id ring.NodeID) bool {
	_, is := r.Member(id)
	return is
}
