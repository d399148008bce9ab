package coordinator

import (
	"context"
	"encoding/binary"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/internal/budget"
	"github.com/dunlindb/dunlin/internal/replica"
	"github.com/dunlindb/dunlin/vclock"
)

const (
	// bytesPerTurn is the part of Options.Memory for which one more copy of unknown size may be read at once.
	bytesPerTurn = 16 << 20
	// turnPatience bounds the wait for a turn, because a stalled disk keeps all turns.
	turnPatience = time.Second
	// readCopies is how many copies of an object a read holds at once.
	readCopies = 3
)

// sizes remembers the sizes of this node's copies. The store shows the size of a copy only by reading it, so such reads take turns.
type sizes struct {
	turns chan struct{}          // holds one for each read of a copy of unknown size
	known [1 << 14]atomic.Uint64 // by digest: four other bytes of the digest, then the size
}

func newSizes(memory int) *sizes {
	return &sizes{turns: make(chan struct{}, max(4, memory/bytesPerTurn))}
}

func (s *sizes) slot(d vclock.Digest) (slot *atomic.Uint64, tag uint64) {
	return &s.known[binary.BigEndian.Uint32(d[:])%uint32(len(s.known))], uint64(binary.BigEndian.Uint32(d[4:]))
}

func (s *sizes) lookup(d vclock.Digest) (size int, known bool) {
	slot, tag := s.slot(d)
	entry := slot.Load()
	return int(uint32(entry)), entry>>32 == tag
}

func (s *sizes) remember(c replica.Copy) (size int) {
	slot, tag := s.slot(c.Digest)
	size = c.Object.Bytes()
	slot.Store(tag<<32 | uint64(size))
	return size
}

// beginTurn reports whether the caller got a turn in time. The caller then calls endTurn.
func (s *sizes) beginTurn(patience time.Duration) bool {
	select {
	case s.turns <- struct{}{}:
		return true
	default:
	}
	select {
	case s.turns <- struct{}{}:
		return true
	case <-time.After(patience):
		return false
	}
}

func (s *sizes) endTurn() { <-s.turns }

// Size returns the bytes of the values in this node's copy of a key, so that the caller can set memory aside for a request. The size is
// not known if the node is no primary of the key, or cannot read its copy now. Size uses the disk only if disk is set.
func (c *Coordinator) Size(bucket, key string, disk bool) (size int, known bool) {
	e := c.deps.View.Epochs()
	if e == nil {
		return 0, false
	}
	k := replica.Key{Partition: e.Reading().Partition(bucket, key), Bucket: bucket, Key: key}
	if !e.Reading().IsPrimary(k.Partition, c.deps.Self) {
		return 0, false
	}
	got, recent := c.deps.Local.Recent(k, vclock.Digest{}, true)
	if size, known := c.sizes.lookup(got.Digest); recent && known {
		return size, true
	}
	if !recent && !disk || c.peers.Sick(c.deps.Self) || !c.sizes.beginTurn(turnPatience) {
		return 0, false
	}
	defer c.sizes.endTurn()
	if size, known := c.sizes.lookup(got.Digest); recent && known { // an earlier turn has read the copy
		return size, true
	}
	if disk {
		var err error
		got, err = c.deps.Local.Get(k)
		known = err == nil
	} else {
		got, known = c.deps.Local.Recent(k, vclock.Digest{}, false)
	}
	if !known {
		return 0, false
	}
	return c.sizes.remember(got), true
}

// reserveRead waits until b has room for a read of the key. It is for reads that no request of a client has paid for at this node.
func (c *Coordinator) reserveRead(ctx context.Context, b *budget.Budget, bucket, key string) (release func(), err error) {
	size, _ := c.Size(bucket, key, true)
	claim := b.Claim(nil)
	return claim.Release, claim.Wait(ctx, readCopies*size)
}
