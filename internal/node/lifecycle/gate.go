package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

var (
	errVerifying = errors.New("asking the other nodes whether this data directory is the latest one; ready in a few seconds")
	errStopped   = errors.New("this node is out of service until it is restarted")
	errInDoubt   = errors.New("other nodes seem to run on older copies of their directories, and most members do not answer. " +
		`Keep all directories, and follow "Directory copies" in the manual`)
)

// Gate says what a node may do with its data directory. A directory that was restored or copied must not coordinate a write
// or count in a read, and only other members can recognise one. So the gate is closed after a start, until the Manager has
// met them.
//
// The methods are safe for concurrent use, and take no lock while the gate is open. Set the fields before the first call; a nil
// function counts as false.
type Gate struct {
	// Stopped reports whether the cluster has stopped this process for good.
	Stopped func() bool
	// InDoubt reports whether this node refuses members as copies, and may itself be the node that has to be emptied.
	InDoubt func() bool
	// LostRounds reports whether damage may have put the store back into earlier reap rounds.
	LostRounds func() bool

	met  atomic.Bool // enough members have accepted this start
	open atomic.Bool // the node has also entered their reap rounds
}

// Open ends the wait after a start. A node that the cluster has stopped stays out of service.
func (g *Gate) Open() { g.open.Store(true) }

// Opened reports whether the wait after the start is over.
func (g *Gate) Opened() bool { return g.open.Load() }

// Ready returns nil if the node may serve clients and count in reads.
func (g *Gate) Ready() error {
	if err := g.InService(); err != nil {
		return err
	}
	if !g.open.Load() {
		return errVerifying
	}
	return nil
}

// InService returns an error if the directory is an older or a second copy, or may date from before the cluster was restored.
// Peers that do not know this still send reads and writes.
func (g *Gate) InService() error {
	if g.Stopped != nil && g.Stopped() {
		return errStopped
	}
	if !g.met.Load() && !g.open.Load() && g.InDoubt != nil && g.InDoubt() {
		return errInDoubt
	}
	return nil
}

// Writable returns nil if the node may store writes. A node that is out of service may not, because its disk will be wiped.
// Nor may a node that has just started with a damaged journal, because it would accept objects of an earlier reap round.
// Errors wrap replica.ErrCorrupt.
func (g *Gate) Writable() error {
	if err := g.InService(); err != nil {
		return fmt.Errorf("%w: %v", replica.ErrCorrupt, err)
	}
	if !g.open.Load() && g.LostRounds != nil && g.LostRounds() {
		return fmt.Errorf("%w: the reap rounds that the journal may have lost are not known yet", replica.ErrCorrupt)
	}
	return nil
}

// Current returns nil once the other members have accepted the directory as the latest one.
func (g *Gate) Current() error {
	if err := g.InService(); err != nil {
		return err
	}
	if !g.met.Load() && !g.open.Load() {
		return errVerifying
	}
	return nil
}

// IfCurrent returns a handler that refuses calls while Current fails. An older copy must not exchange keys or enter reap
// rounds. Nor may it report its rounds: a node that begins in too early a round accepts old objects.
func (g *Gate) IfCurrent(h peer.Handler) peer.Handler { return guarded(g.Current, h) }

// IfWritable returns a handler that refuses calls while Writable fails.
func (g *Gate) IfWritable(h peer.Handler) peer.Handler { return guarded(g.Writable, h) }

func guarded(check func() error, h peer.Handler) peer.Handler {
	return func(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
		if err := check(); err != nil {
			return nil, err
		}
		return h(ctx, from, body)
	}
}

// CallIfCurrent returns a Caller that sends nothing while Current fails.
func (g *Gate) CallIfCurrent(peers Caller) Caller { return gatedCaller{peers, g} }

type gatedCaller struct {
	peers Caller
	gate  *Gate
}

func (c gatedCaller) Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	if err := c.gate.Current(); err != nil {
		return nil, err
	}
	return c.peers.Call(ctx, to, endpoint, body)
}
