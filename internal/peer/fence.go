package peer

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

const (
	// LearnTimeout bounds the wait for newer epochs. A node that refused a request because of its epoch knows them, so they
	// arrive soon unless something is broken.
	LearnTimeout = time.Second
	learnPoll    = 20 * time.Millisecond
)

// ErrOtherEpoch refuses a request whose epoch is not usable on this node.
var ErrOtherEpoch = Refuse(CodeEpoch, "the request was made for another epoch of the layout")

// ErrNoLayout refuses a request to a node that knows no layout.
var ErrNoLayout = Refuse(CodeEpoch, "this node does not know the cluster's layout yet")

// View gives the epochs of this node.
type View interface {
	// Epochs returns a snapshot of the live epochs, or nil while there is no layout.
	Epochs() *ring.Epochs
	// Learn asks another node for an epoch. It returns nil once this node knows that epoch or a later one.
	Learn(ctx context.Context, from ring.NodeID, epoch uint64) error
}

// Fence checks the epoch of a request against the epochs of this node. All fields are required. It is safe for concurrent use.
type Fence struct {
	Self ring.NodeID
	View View
	Log  *slog.Logger
	// Go runs a function on a goroutine that the owner of the fence waits for.
	Go func(func())
}

// Knows reports whether this node knows the epoch, or a later one.
func (f *Fence) Knows(epoch uint64) bool {
	e := f.View.Epochs()
	return e != nil && e.Newest().Epoch() >= epoch
}

// Known returns the live epochs once this node knows the epoch of another node's request, or a later one.
func (f *Fence) Known(ctx context.Context, from ring.NodeID, epoch uint64) (*ring.Epochs, error) {
	if !f.Knows(epoch) {
		if err := f.View.Learn(ctx, from, epoch); err != nil {
			return nil, Refuse(CodeEpoch, err.Error())
		}
		if !f.Knows(epoch) {
			return nil, ErrNoLayout
		}
	}
	return f.View.Epochs(), nil
}

// StillLive returns nil if the epoch still lives on this node. Call it after a read: once the epoch has ended, the node may
// have dropped what was to be read.
func (f *Fence) StillLive(epoch uint64) error {
	if e := f.View.Epochs(); e == nil || e.At(epoch) == nil {
		return ErrOtherEpoch
	}
	return nil
}

// StillWritable returns nil if no newer epoch has settled on this node. Call it after a write, before the acknowledgement:
// once a newer epoch has settled, the new owners may have been filled without the write.
func (f *Fence) StillWritable(epoch uint64) error {
	if e := f.View.Epochs(); e == nil || epoch < e.Settled() {
		return ErrOtherEpoch
	}
	return nil
}

// MovedOn reports whether new requests use other epochs than the snapshot e.
func (f *Fence) MovedOn(e *ring.Epochs) bool {
	now := f.View.Epochs()
	return now != nil && (now.Newest().Epoch() != e.Newest().Epoch() || now.Base().Epoch() != e.Base().Epoch() ||
		now.Reading().Epoch() != e.Reading().Epoch())
}

// AwaitNewer is for a request that a node refused because of the snapshot e. It waits until this node has moved on from e,
// and reports false after LearnTimeout.
func (f *Fence) AwaitNewer(ctx context.Context, refuser ring.NodeID, e *ring.Epochs) bool {
	if f.MovedOn(e) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, LearnTimeout)
	defer cancel()
	if refuser != f.Self {
		f.Go(func() {
			if err := f.View.Learn(ctx, refuser, e.Newest().Epoch()+1); err != nil {
				m, _ := e.Member(refuser)
				f.Log.Debug("a newer epoch is not learnt", "peer", m.Name, "err", err)
			}
		})
	}
	// Gossip brings the news that an older epoch has ended, or that reads have left it.
	tick := time.NewTicker(learnPoll)
	defer tick.Stop()
	for !f.MovedOn(e) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return f.MovedOn(e)
		}
	}
	return true
}

// QuorumRings returns the live rings in which a write to partition p needs a quorum. Rings with the same primaries count once.
func QuorumRings(e *ring.Epochs, p int) []*ring.Ring {
	if !e.Changing() {
		return e.Rings()
	}
	var out []*ring.Ring
	for _, r := range e.Rings() {
		if !slices.ContainsFunc(out, func(have *ring.Ring) bool { return sameNodes(have.Primaries(p), r.Primaries(p)) }) {
			out = append(out, r)
		}
	}
	return out
}

func sameNodes(a, b []ring.NodeID) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(id ring.NodeID) bool { return !slices.Contains(b, id) })
}
