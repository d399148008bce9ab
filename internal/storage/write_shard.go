package storage

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

const (
	// A batch ends with the op that reaches one of these. batchIndex is of what the index gets, which stays below its limit for a
	// transaction, 15 % of a memtable.
	batchOps   = 1000
	batchBytes = 2 << 20
	batchIndex = 512 << 10
	// bufferKept is the most memory that is kept for the next batch: a full batch that ends with a value of 1 MiB, and room to grow.
	bufferKept = 4 << 20

	// With Fsync, a batch waits for more writes, so that each pays less of the flush: it lets others run first, maxYields times;
	// and after a batch of at least crowd writes, for gather at most, until as many have come. Without, a commit costs less than
	// to wait.
	maxYields = 2
	crowd     = 4
	gather    = 300 * time.Microsecond

	// maxSuspects bounds the keys that a shard remembers from failed batches.
	maxSuspects = 1 << 16
	// maxMinted bounds the hints of which a shard remembers the actor.
	maxMinted = 1 << 12
)

// shard is the writer loop of a part of the keys. Only its own goroutine touches the fields below queued.
type shard struct {
	s      *writer
	id     int
	queue  chan *op
	queued atomic.Int64 // bytes

	parking     parking
	incarnation uint64
	lately      int // writes of the last batch
	// suspects are the keys of failed batches. What the index shows of them may not be durable, so they are written
	// again before anything about them is acknowledged.
	suspects    map[string]struct{}
	allSuspects bool // too many: every key is one
	// minted are the actors of hints, by the index's key, with all that they have minted. On the disk a hint has none.
	minted map[string]vclock.Own
	// These are there for the next batch to use again.
	current batch
	memory  memory
	ops     []*op
	entries entries
}

func newShard(s *writer, id int) *shard {
	return &shard{
		s: s, id: id, queue: make(chan *op, s.opt.QueueLen), parking: newParking(),
		incarnation: s.random(), suspects: make(map[string]struct{}), minted: make(map[string]vclock.Own),
	}
}

// remember notes the actor that a hint was minted with.
func (sh *shard) remember(key []byte, own vclock.Own) {
	if len(sh.minted) >= maxMinted {
		clear(sh.minted) // the next writes begin new births
	}
	sh.minted[string(key)] = own
}

// run works until the queue is closed and empty.
func (sh *shard) run() {
	for o := sh.next(true); o != nil; o = sh.next(true) {
		stop := o.barrier
		if stop == nil {
			stop = sh.batch(o)
		}
		if stop != nil {
			stop.wait()
		}
	}
}

// batch takes what is queued, from first on, as far as one transaction goes, or to a barrier, which it returns.
func (sh *shard) batch(first *op) (stop *barrier) {
	b := newBatch(sh)
	b.take(first)
	yields, waited := 0, false
drain:
	for !b.full() {
		switch o := sh.next(false); {
		case o != nil && o.barrier != nil:
			stop = o.barrier
			break drain
		case o != nil:
			b.take(o)
		case sh.s.opt.Durability != Fsync:
			break drain
		case yields < maxYields: // a lone writer waits for nobody
			yields++
			runtime.Gosched()
		case !waited && sh.lately >= crowd && len(b.ops) < sh.lately:
			waited = true
			time.Sleep(gather)
		default:
			break drain
		}
	}
	sh.lately = len(b.ops)
	b.unsettleRegisters()
	err := b.commit()
	if err != nil {
		sh.failed(b, err)
	} else {
		sh.committed(b)
	}
	b.settle(err)
	b.settleRegisters()
	b.txn.logged.Settle()
	if err == nil {
		b.report()
	}
	b.answer(err)
	sh.memory = b.txn.again()
	b.end()
	return stop
}

// failed forgets the batch. A dot that it minted may have reached peers, so nothing may continue its actors.
func (sh *shard) failed(b *batch, err error) {
	sh.incarnation = sh.s.random()
	if isNotWritten(err) {
		return // what the index shows is as durable as before
	}
	for _, e := range b.entries.list {
		if e.dirty {
			sh.suspects[string(e.key)] = struct{}{}
		}
	}
	if len(sh.suspects) > maxSuspects {
		sh.allSuspects, sh.suspects = true, make(map[string]struct{})
	}
}

func (sh *shard) committed(b *batch) {
	if !b.dirty {
		return
	}
	if len(sh.suspects) > 0 {
		for _, e := range b.entries.list {
			if e.dirty {
				delete(sh.suspects, string(e.key))
			}
		}
	}
	sh.s.buckets.add(b.buckets)
	sh.s.guard.Wrote(b.written)
}

func (sh *shard) suspect(key []byte) bool {
	if sh.allSuspects {
		return true
	}
	_, ok := sh.suspects[string(key)]
	return ok
}

// minter is the local node as of now.
func (sh *shard) minter() vclock.Minter {
	s := sh.s
	now := s.opt.Now().UnixMilli()
	stamp := s.hlc.Next(now)
	return vclock.Minter{
		Node: s.node, Incarnation: sh.incarnation, Now: now, Stamp: stamp, Limits: s.opt.Limits,
		Birth: func() vclock.Birth { return vclock.Birth{Millis: uint64(stamp.Millis()), Rand: s.random()} },
	}
}

// barrier stops the shards between two batches.
type barrier struct {
	arrived chan struct{} // one for each shard that stands
	release chan struct{} // closed: go on
}

func (b *barrier) wait() {
	b.arrived <- struct{}{}
	<-b.release
}

// exclusive runs fn while every shard stands between two batches: all earlier writes are committed or have failed,
// and no later one is looked at before fn has returned. fn may touch the shards' own fields. It must be quick.
//
// The barriers go through the queues, so a caller waits for what is queued before it. Lock order: exclusion, then mu.
func (s *writer) exclusive(ctx context.Context, fn func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case s.exclusion <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-s.exclusion }()
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return ErrClosed
	}
	b := &barrier{arrived: make(chan struct{}, len(s.shards)), release: make(chan struct{})}
	defer close(b.release) // also for a shard that comes after the caller has gone
	for _, sh := range s.shards {
		select {
		case sh.queue <- &op{barrier: b}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for range s.shards {
		select {
		case <-b.arrived:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return fn()
}
