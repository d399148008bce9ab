package coordinator

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/limits/budget"
	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/model/recall"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// Coordinator serves clients' reads and writes, and other nodes' replica requests. Safe for concurrent use.
type Coordinator struct {
	deps     Deps
	opt      Options
	log      *slog.Logger
	now      func() time.Time
	metrics  *metrics
	repairs  *repairQueue
	peers    *peer.Client
	fence    peer.Fence
	load     load
	receipts crdt.Memory // of the typed writes that this node has applied
	attempts recall.Attempts
	samples  samples
	owners   owners
	turns    readTurns

	// A listing's read may wait for a peer's, so the two have separate budgets.
	forPeers, forListings *budget.Budget

	closing context.Context // ends background work
	stop    context.CancelFunc
	work    sync.WaitGroup
}

// New returns a coordinator and starts its repair workers, which Close stops.
func New(d Deps, o Options) (*Coordinator, error) {
	if err := d.validate(); err != nil {
		return nil, err
	}
	c := &Coordinator{deps: d, opt: o.withDefaults(), log: d.Log, now: d.Now}
	c.samples.began = time.Now()
	c.turns, c.forPeers, c.forListings = newReadTurns(c.opt.Memory), budget.New(c.opt.Memory/4), budget.New(c.opt.Memory/8)
	if c.log == nil {
		c.log = slog.New(slog.DiscardHandler)
	}
	if c.now == nil {
		c.now = time.Now
	}
	c.metrics = newMetrics(d.Registry)
	c.closing, c.stop = context.WithCancel(context.Background())
	c.repairs = newRepairQueue(repairsQueued, c.opt.Memory/8)
	c.peers = d.Peers.NewClient(func(endpoint string) { c.metrics.replicas[endpoint].Inc() })
	c.fence = peer.Fence{Self: d.Self, View: d.View, Log: c.log, Go: c.work.Go}
	for range repairWorkers {
		c.work.Go(c.repairWorker)
	}
	return c, nil
}

// Close stops the background work and waits for it. Close the transport first, which ends what was sent.
func (c *Coordinator) Close() {
	c.stop()
	c.repairs.close()
	c.work.Wait()
}

func (c *Coordinator) name(e *ring.Epochs) func(ring.NodeID) string {
	return func(id ring.NodeID) string {
		m, _ := e.Member(id)
		return m.Name
	}
}

func (c *Coordinator) scope(e *ring.Epochs, bucket, key string) vclock.Scope {
	return vclock.Scope{Cluster: e.Base().Layout().ClusterID, Bucket: bucket, Key: key}
}
