package hinted

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// Cursor is a position among a target's hints. It belongs to the store; nil is the beginning.
type Cursor any

// Store holds the hints durably. Its methods are safe for concurrent use.
type Store interface {
	// Hints returns hints of a target after a position, at most maxItems and, but for the first, at most maxBytes of
	// them together; the position after them; and whether there are more. Hints that cannot be read are left out.
	Hints(target ring.NodeID, after Cursor, maxItems, maxBytes int) (hints []replica.Hint, next Cursor, more bool, err error)
	// DeleteHint deletes the hint if it still is the version of that digest, and reports whether it did.
	DeleteHint(ctx context.Context, target ring.NodeID, k replica.Key, d vclock.Digest) (bool, error)
	// HintTargets returns the targets of which hints are held, from memory.
	HintTargets() []replica.HintTarget
	// DroppedTargets returns the targets of which hints were dropped, from memory.
	DroppedTargets() []ring.NodeID
	// Dropped returns the partitions of which hints for the target were dropped, from memory.
	Dropped(target ring.NodeID) []replica.Dropped
	// ClearDropped forgets those marks durably, but for those that were set again.
	ClearDropped(ctx context.Context, target ring.NodeID, ds []replica.Dropped) error
}

// Receiver is this node's own replica. Its methods are safe for concurrent use.
type Receiver interface {
	// Merge merges the object and returns when the result is as durable as the node is set to make it. opt has the
	// reap round in which the sender read the object. An error, of which ErrStaleRound is one, means that the hint
	// must be sent again.
	Merge(ctx context.Context, k replica.Key, o vclock.Object, opt replica.MergeOptions) error
	// Round is the reap round of a partition.
	Round(partition int) uint64
	// MarkBehind notes durably that this node missed writes of these partitions, which nobody will send: it is out
	// of reads that ask one replica until an exchange has filled the gap.
	MarkBehind(ctx context.Context, partitions []int) error
}

// Caller sends a request to another node and returns its answer. Its errors may tell more by the methods
// NotSent() bool (certainly no byte of the request left), Overloaded() bool, and Code() uint16 (the Code of an error
// that the other node's handler returned); one that wraps context.DeadlineExceeded is a timeout.
type Caller interface {
	Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error)
}

// View is who owns what and who answers now. Its methods are safe for concurrent use.
type View interface {
	// Epochs are the live epochs, nil while there is no layout. It does not block.
	Epochs() *ring.Epochs
	// Learn returns nil once this node knows the epoch or a later one, of which from has told.
	Learn(ctx context.Context, from ring.NodeID, epoch uint64) error
	Alive(ring.NodeID) bool
}

// Deps is the world that a Worker works in.
type Deps struct {
	Self     ring.NodeID
	Store    Store
	Receiver Receiver
	Peers    Caller
	View     View
	Log      *slog.Logger          // nil: silent
	Registry prometheus.Registerer // nil: metrics are kept but not published
	// CatchUp takes this node's partition into a later reap round, in which a receiver of its hints is; nil: never. It is
	// called while members change, when nobody else brings the nodes of a partition into one round.
	CatchUp func(ctx context.Context, partition int, round uint64) error
	// Delivered is called after a pass that has delivered hints to a target. It must not block; nil: nobody wants to know.
	Delivered func(target ring.NodeID)
	Rand      *rand.Rand // spreads retries; used by the Worker alone; nil: seeded by chance
}

func (d *Deps) fill() error {
	if d.Self.IsZero() {
		return errors.New("hinted: no node id")
	}
	if d.Store == nil || d.Receiver == nil || d.Peers == nil || d.View == nil {
		return errors.New("hinted: Store, Receiver, Peers and View are needed")
	}
	if d.Log == nil {
		d.Log = slog.New(slog.DiscardHandler)
	}
	if d.Delivered == nil {
		d.Delivered = func(ring.NodeID) {}
	}
	if d.Rand == nil {
		d.Rand = rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	}
	return nil
}

// Options tune a Worker. Zero values take the defaults.
type Options struct {
	// Interval is how often the store and the view are looked at. Default 1 s.
	Interval time.Duration
	// Settle is how long a target must have been alive, and have got no new hints, before hints are sent to it.
	// Default 2 s.
	Settle time.Duration
	// BytesPerSecond is the budget of all targets together. Default 16 MiB.
	BytesPerSecond int
	// MinBytesPerSecond is what halving a target's rate stops at. Default 64 KiB, or the budget if that is less.
	MinBytesPerSecond int
	// BatchItems and BatchBytes bound a batch; one hint above BatchBytes is sent alone. Default 256, at most 1024;
	// and 512 KiB, at most 8 MiB.
	BatchItems, BatchBytes int
	// Targets is how many targets are served at once. Default 4.
	Targets int
	// Turn is how long one target is served while others wait. Default 10 s.
	Turn time.Duration
	// CallTimeout bounds a call. Default 15 s.
	CallTimeout time.Duration
	// MaxBackoff bounds the pause after calls that failed, which begins at 1 s and doubles. Default 1 min.
	MaxBackoff time.Duration
	// Serving is how many batches are received at once; more are refused as overload. Default 4.
	Serving int
}

func (o *Options) fill() error {
	o.Interval = cmp.Or(o.Interval, time.Second)
	o.Settle = cmp.Or(o.Settle, 2*time.Second)
	o.BytesPerSecond = cmp.Or(o.BytesPerSecond, 16<<20)
	o.MinBytesPerSecond = cmp.Or(o.MinBytesPerSecond, min(64<<10, o.BytesPerSecond))
	o.BatchItems = cmp.Or(o.BatchItems, 256)
	o.BatchBytes = cmp.Or(o.BatchBytes, 512<<10)
	o.Targets = cmp.Or(o.Targets, 4)
	o.Turn = cmp.Or(o.Turn, 10*time.Second)
	o.CallTimeout = cmp.Or(o.CallTimeout, 15*time.Second)
	o.MaxBackoff = cmp.Or(o.MaxBackoff, time.Minute)
	o.Serving = cmp.Or(o.Serving, 4)
	switch {
	case min(o.Interval, o.Settle, o.Turn, o.CallTimeout, o.MaxBackoff) < 0:
		return errors.New("hinted: a duration is negative")
	case o.BytesPerSecond < 1 || o.MinBytesPerSecond < 1 || o.MinBytesPerSecond > o.BytesPerSecond:
		return fmt.Errorf("hinted: BytesPerSecond %d, MinBytesPerSecond %d", o.BytesPerSecond, o.MinBytesPerSecond)
	case o.BatchItems < 1 || o.BatchItems > maxItems:
		return fmt.Errorf("hinted: BatchItems %d, want 1 to %d", o.BatchItems, maxItems)
	case o.BatchBytes < 1 || o.BatchBytes > maxBatchBytes:
		return fmt.Errorf("hinted: BatchBytes %d, want 1 to %d", o.BatchBytes, maxBatchBytes)
	case o.Targets < 1 || o.Serving < 1:
		return errors.New("hinted: Targets and Serving must be positive")
	}
	return nil
}
