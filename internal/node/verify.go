package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/antientropy"
	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/ring"
)

const (
	verifyLimit = 5 * time.Second // after which a node that meets nobody serves alone
	verifyPause = 50 * time.Millisecond
	// verifyRest is how long a node that has met most members waits for the others that are alive. Perhaps only one of these
	// knows that the directory is an older copy.
	verifyRest = time.Second
)

// errVerifying is what a node says that is not ready because it has not met its peers yet.
var errVerifying = errors.New("asking the other nodes whether this data directory is the latest one; ready in a few seconds")

var errStopped = errors.New("this node is out of service until it is restarted")

var errInDoubt = errors.New("this node takes others for older copies, and most do not answer. If the cluster was restored, and this node was not, stop it and empty its directory. If not, stop those copies, and restart this node")

// verification holds a node back that has a past, until most of the members have met it, and the others that are alive, if they
// answer soon: a peer that knows a later start of this node refuses it, and a directory that was restored or copied must not
// conduct a write, or count in a read, before that. A node that meets nobody serves alone after verifyLimit, since it must be
// writable when all others are down.
type verification struct {
	met  atomic.Bool // enough members have met it
	done atomic.Bool // and it is in their reap rounds

	stopped func() bool // the cluster has stopped this process for good; nil: never
	inDoubt func() bool // this node takes members for copies, and may be the one that is to be emptied; nil: never
	// lostRounds: the store may be in earlier reap rounds than it had entered; nil: never.
	lostRounds func() bool
}

func (v *verification) err() error {
	if err := v.outOfService(); err != nil {
		return err
	}
	if !v.done.Load() {
		return errVerifying
	}
	return nil
}

// outOfService returns an error if this directory is an older copy, or a second one, or may be of before the cluster was restored. Peers that do not
// know that still ask for its objects, and have it store theirs.
func (v *verification) outOfService() error {
	if v.stopped != nil && v.stopped() {
		return errStopped
	}
	if !v.met.Load() && !v.done.Load() && v.inDoubt != nil && v.inDoubt() {
		return errInDoubt
	}
	return nil
}

// refusal is why this node takes no write: it is out of service, and what it holds is to be wiped. Or it has
// just started with a damaged journal, and would take what was read before a reap round.
func (v *verification) refusal() error {
	if err := v.outOfService(); err != nil {
		return fmt.Errorf("%w: %v", coordinator.ErrCorrupt, err)
	}
	if !v.done.Load() && v.lostRounds != nil && v.lostRounds() {
		return fmt.Errorf("%w: the reap rounds that the journal may have lost are not known yet", coordinator.ErrCorrupt)
	}
	return nil
}

// mayBeOlder is nil once the other members have shown that the directory is the latest one.
func (v *verification) mayBeOlder() error {
	if err := v.outOfService(); err != nil {
		return err
	}
	if !v.met.Load() && !v.done.Load() {
		return errVerifying
	}
	return nil
}

// verify runs until the node may serve, and is in the reap rounds that its journal may have lost, or ctx ends.
func (n *Node) verify(ctx context.Context) {
	life := ctx
	defer func() {
		if life.Err() == nil { // a node in doubt stays out of service while it stops
			n.verified.done.Store(true)
		}
	}()
	r := n.cluster.Ring()
	if n.dir.Identity().Fresh || r == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, verifyLimit)
	defer cancel()
	n.meet(ctx, r)
	for n.cluster.InDoubt() && life.Err() == nil { // this directory is older than the others, or newer, if these were restored
		again, cancel := context.WithTimeout(life, verifyLimit)
		n.meet(again, r)
		cancel()
	}
	if life.Err() != nil {
		return
	}
	n.verified.met.Store(true) // before this node asks: others that have just started ask, too
	for _, id := range n.livePeers() {
		n.syncer.Kick(id) // exchanges of keys were refused until now
	}
	n.learn(life) // the time to meet others may be over, although some of them answer
	pause := verifyPause
	for err := n.enterLostRounds(life); err != nil && life.Err() == nil; err = n.enterLostRounds(life) { // others have just been started, too
		if ctx.Err() != nil && pause == verifyPause {
			n.log.Warn("the journal is damaged, and the reap rounds that it may have lost are not known yet", "op", "open", "err", err)
			n.verified.done.Store(true)
			pause = time.Second
		}
		select {
		case <-time.After(pause):
		case <-life.Done():
		}
	}
}

// meet returns when this node has met enough others.
func (n *Node) meet(ctx context.Context, r *ring.Ring) {
	met := map[ring.NodeID]bool{n.self(): true}
	var most time.Time // when most of the members had been met
	tick := time.NewTicker(verifyPause)
	defer tick.Stop()
	for {
		if len(met) > len(r.Members())/2 {
			if most.IsZero() {
				most = time.Now()
			}
			if time.Since(most) >= verifyRest || !unmet(r.Members(), met, n.cluster.Alive) {
				return
			}
		}
		for _, m := range r.Members() {
			if met[m.ID] {
				continue
			}
			call, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
			// It must be alive for gossip too, or the first requests would be refused for want of replicas.
			if _, err := n.transport.Call(call, m.ID, coordinator.EndpointPing, nil); err == nil && n.cluster.Alive(m.ID) {
				met[m.ID] = true
			}
			cancel()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// unmet reports whether there are live members that have not been met.
func unmet(members []ring.Member, met map[ring.NodeID]bool, alive func(ring.NodeID) bool) bool {
	return slices.ContainsFunc(members, func(m ring.Member) bool { return !met[m.ID] && alive(m.ID) })
}

// unlessOlderCaller is unlessOlder for calls.
type unlessOlderCaller struct {
	peers    antientropy.Caller
	verified *verification
}

func (c unlessOlderCaller) Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	if err := c.verified.mayBeOlder(); err != nil {
		return nil, err
	}
	return c.peers.Call(ctx, to, endpoint, body)
}
