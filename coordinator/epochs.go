package coordinator

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// epochTries bounds how often a request is tried with a newer snapshot of the epochs.
const epochTries = 3

func notReady() error {
	return &peer.QuorumError{Cause: peer.CauseNotReady, Outcome: peer.None, Reason: "this node does not know the cluster's layout yet"}
}

func (c *Coordinator) epochs() (*ring.Epochs, error) {
	if e := c.deps.View.Epochs(); e != nil {
		return e, nil
	}
	return nil, notReady()
}

// operation is a write under way, with the snapshot that it goes by. What still stores or sends a part of it holds it;
// a change of members waits until nothing does.
type operation struct {
	epochs *ring.Epochs
	holds  atomic.Int32
	done   func()

	// Of who carries the write:
	life   context.Context // of what stores and sends parts of it; nil: nothing has yet
	lively time.Time       // when that began
	end    []context.CancelFunc
}

// background is a context for a part of a write: it outlives the request, but not the coordinator. Parts that begin at
// about the same time share one.
func (c *Coordinator) background(o *operation) context.Context {
	if now := time.Now(); o.life == nil || now.Sub(o.lively) > replicaTimeout/4 {
		ctx, cancel := context.WithTimeout(c.closing, replicaTimeout)
		o.life, o.lively, o.end = ctx, now, append(o.end, cancel)
	}
	return o.life
}

// begin returns an operation that the caller holds.
func (c *Coordinator) begin() (*operation, error) {
	e, done := c.deps.View.Begin()
	if e == nil {
		done()
		return nil, notReady()
	}
	o := &operation{epochs: e, done: done}
	o.holds.Store(1)
	return o, nil
}

// hold is for who holds it already, in the name of a goroutine that it starts.
func (o *operation) hold() { o.holds.Add(1) }

func (o *operation) release() {
	if o.holds.Add(-1) == 0 {
		for _, cancel := range o.end {
			cancel()
		}
		o.done()
	}
}

// fallbacks are the nodes that may stand in for primaries of partition p in a ring, or may have done so: the rest of its walk, and then the
// members of other epochs. One whose join was taken back has hints until it has handed them over.
func fallbacks(e *ring.Epochs, r *ring.Ring, p int) []ring.NodeID {
	walk := r.Walk(p)[r.NOf(p):]
	if r == e.Newest() {
		return walk
	}
	out := slices.Clone(walk)
	for _, m := range e.Members() {
		if _, member := r.Member(m.ID); !member {
			out = append(out, m.ID)
		}
	}
	return out
}

// stays reports whether a node is a member of the newest layout.
func stays(e *ring.Epochs, id ring.NodeID) bool {
	_, is := e.Newest().Member(id)
	return is
}

// newCore is the core of a write to partition p that needs its quorums in the given rings.
func newCore(rings []*ring.Ring, p int, o quorum.Origin, req PutRequest) *putCore {
	var buf [4][]ring.NodeID
	groups := buf[:0]
	for _, r := range rings {
		groups = append(groups, r.Primaries(p))
	}
	goal := quorum.Goal{W: req.W, DW: req.DW, PW: req.PW}
	core := newPutCore(goal, groups...)
	for g, r := range rings {
		core.groups[g].regional = o.Writes(r, p, goal)
	}
	return core
}

// refuser finds the node that refused a request because it was made for another epoch.
func refuser(err error) (id ring.NodeID, refused bool) {
	q, ok := errors.AsType[*peer.QuorumError](err)
	if !ok {
		return id, false
	}
	for i := range q.Replicas {
		if q.Replicas[i].Outcome == peer.WordEpoch {
			return q.Replicas[i].Node, true
		}
	}
	return id, false
}

var errNoPrimary = peer.Refuse(peer.CodeEpoch, "this node is no primary of the key")

// readable returns the ring that a read of another node goes by, of which this node knows the epoch. Of an epoch that has
// ended here, or of which there are newer writes alone, nothing is read: what the node held in it may be dropped.
func readable(e *ring.Epochs, from ring.NodeID, epoch uint64) (*ring.Ring, error) {
	if r := e.At(epoch); r != nil && mayRead(e, from, epoch) {
		return r, nil
	}
	return nil, peer.ErrOtherEpoch
}

// mayRead reports whether another node may read by a live epoch. From the moment that this node reads by a later epoch, others
// may write to that one alone. Before they do, they wait until the members of the read's epoch and of the next one read by
// it, too; a node that has left or was removed, and was frozen meanwhile, they do not wait for. A later epoch proves nothing: it
// may have been decided after the read's epoch had ended, and take such a node back.
func mayRead(e *ring.Epochs, from ring.NodeID, epoch uint64) bool {
	if e.Reading().Epoch() <= epoch {
		return true
	}
	return !e.Removed(from) && slices.ContainsFunc(e.Rings(), func(r *ring.Ring) bool {
		_, member := r.Member(from)
		return member && (r.Epoch() == epoch || r.Epoch() == epoch+1)
	})
}

// writable returns the key of a write by an epoch that is known here, in which node must hold the partition. Once an
// epoch has settled here, what began by an older one is refused: copies for new owners are made without it.
func writable(e *ring.Epochs, m *mergeMessage, node ring.NodeID) (replica.Key, error) {
	k := replica.Key{Partition: e.Partition(m.bucket, m.key), Bucket: m.bucket, Key: m.key}
	switch {
	case m.heal && (e.At(m.epoch) == nil || !e.At(m.epoch).IsPrimary(k.Partition, node)):
		return replica.Key{}, peer.ErrOtherEpoch // it speaks of what the primaries of that epoch held
	case !m.heal && m.epoch < e.Settled():
		return replica.Key{}, peer.ErrOtherEpoch
	case !e.Holds(k.Partition, node):
		return replica.Key{}, errNoPrimary
	}
	return k, nil
}

// stillWritable returns nil if a merge that was just stored may be acknowledged. A healing merge is no part of a write.
func (c *Coordinator) stillWritable(heal bool, epoch uint64) error {
	if heal {
		return nil
	}
	return c.fence.StillWritable(epoch)
}
