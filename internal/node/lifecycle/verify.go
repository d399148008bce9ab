package lifecycle

import (
	"context"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/ring"
)

const (
	// VerifyLimit is how long a node that meets no other member waits before it serves alone. It must accept writes when all
	// others are down.
	VerifyLimit = 5 * time.Second
	verifyPause = 50 * time.Millisecond
	// verifyRest is how long a node that has met most members waits for the other live ones. Perhaps only one of those
	// knows that the directory is an older copy.
	verifyRest = time.Second
	// learnLimit is how long a live peer that does not answer may delay a node's start.
	learnLimit = 2 * time.Second
)

// verify opens the gate when enough members have accepted this start, and the node has entered the reap rounds that its
// journal may have lost. A peer that knows a later start of this node refuses the connection.
func (m *Manager) verify(ctx context.Context) {
	life := ctx
	defer func() {
		if life.Err() == nil { // a node in doubt stays out of service while it stops
			m.deps.Gate.Open()
		}
	}()
	r := m.deps.Cluster.Ring()
	if m.deps.Fresh || r == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, VerifyLimit)
	defer cancel()
	m.meet(ctx, r)
	for m.deps.Cluster.InDoubt() && life.Err() == nil { // either this directory or the others were restored
		again, cancel := context.WithTimeout(life, VerifyLimit)
		m.meet(again, r)
		cancel()
	}
	if life.Err() != nil {
		return
	}
	m.deps.Gate.met.Store(true) // first, because peers that have just started ask this node the same questions
	for _, id := range m.deps.LivePeers() {
		m.deps.Syncer.Kick(id) // exchanges of keys were refused until now
	}
	m.learn(life) // not ctx, which may have ended although some peers answer
	pause := verifyPause
	for err := m.enterLostRounds(life); err != nil && life.Err() == nil; err = m.enterLostRounds(life) { // the peers may be starting, too
		if ctx.Err() != nil && pause == verifyPause {
			m.deps.Log.Warn("the journal is damaged, so this node needs the reap rounds of its peers before its data counts again; "+
				"start the members that are down", "op", "open", "err", err)
			m.deps.Gate.Open()
			pause = time.Second
		}
		select {
		case <-time.After(pause):
		case <-life.Done():
		}
	}
}

// meet waits until enough members of r have accepted this start, or ctx ends.
func (m *Manager) meet(ctx context.Context, r *ring.Ring) {
	meeting{self: m.deps.Self, ring: r, alive: m.deps.Cluster.Alive, ping: func(ctx context.Context, id ring.NodeID) error {
		_, err := m.deps.Peers.Call(ctx, id, coordinator.EndpointPing, nil)
		return err
	}}.run(ctx)
}

// learn asks all live peers for the bucket properties and users that changed while this node was down. The node does so
// before it serves, because a token may have been revoked.
func (m *Manager) learn(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, learnLimit)
	defer cancel()
	var both sync.WaitGroup
	for _, ask := range []func(context.Context) int{m.deps.Buckets.Sync, m.deps.Access.Sync} {
		both.Go(func() {
			for ask(ctx) < len(m.deps.LivePeers()) && ctx.Err() == nil { // a peer that has just started may refuse for a moment
				select {
				case <-time.After(verifyPause):
				case <-ctx.Done():
				}
			}
		})
	}
	both.Wait()
}
