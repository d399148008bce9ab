package coordinator

import (
	"context"
	"time"

	"github.com/dunlindb/dunlin/internal/limits/budget"
	"github.com/dunlindb/dunlin/internal/model/replica"
)

const (
	// bytesPerTurn is the part of Options.Memory for which one more copy of unknown size may be read at once.
	bytesPerTurn = 16 << 20
	// readCopies is how many copies of an object a read holds at once.
	readCopies = 3
)

// readTurns bounds the reads of groups, which do not ask for the sizes of their copies. It holds one for each such read.
type readTurns chan struct{}

func newReadTurns(memory int) readTurns { return make(readTurns, max(4, memory/bytesPerTurn)) }

// begin reports whether the caller got a turn in time. The caller then calls end.
func (t readTurns) begin() bool {
	select {
	case t <- struct{}{}:
		return true
	default:
	}
	select {
	case t <- struct{}{}:
		return true
	case <-time.After(maxGroupPatience):
		return false
	}
}

func (t readTurns) end() { <-t }

// Size returns the bytes of this node's copy of a key, so that the caller can set memory aside for a request. The size is
// not known if the node is no primary of the key, or cannot read its copy now. Size uses the disk only if disk is set.
func (c *Coordinator) Size(bucket, key string, disk bool) (size int, known bool) {
	e := c.deps.View.Epochs()
	if e == nil || c.deps.Size == nil {
		return 0, false
	}
	k := replica.Key{Partition: e.Reading().Partition(bucket, key), Bucket: bucket, Key: key}
	if !e.Reading().IsPrimary(k.Partition, c.deps.Self) {
		return 0, false
	}
	return c.deps.Size(k, disk && !c.peers.Sick(c.deps.Self))
}

// reserveRead waits until b has room for a read of the key. It is for reads that no request of a client has paid for at this node.
func (c *Coordinator) reserveRead(ctx context.Context, b *budget.Budget, bucket, key string) (release func(), err error) {
	size, _ := c.Size(bucket, key, true)
	claim := b.Claim(nil)
	return claim.Release, claim.Wait(ctx, readCopies*size)
}
