package coordinator

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// repairJob is a key of which some replicas are behind. A damaged copy is not repaired here: its node does that, since it meets the
// damage in the same read.
type repairJob struct {
	key    replica.Key
	object vclock.Object
	round  uint64        // the earliest reap round in which a part of the object was read
	stale  []ring.NodeID // hold less than the object
}

// repairQueue holds jobs until a worker takes them: bounded, and at most one a key, since a hot key is read many
// times before its first repair is through.
type repairQueue struct {
	mu      sync.Mutex
	waiting map[replica.Key]repairJob
	ready   chan replica.Key
	closed  bool
	room    int // bytes left for the objects; the last job may exceed it
}

func newRepairQueue(limit, bytes int) *repairQueue {
	return &repairQueue{waiting: make(map[replica.Key]repairJob), ready: make(chan replica.Key, limit), room: bytes}
}

// add queues a job, or joins it with one that waits for the same key. False: the queue is full and the job is
// dropped; a later read or exchange finds the difference again.
func (q *repairQueue) add(j repairJob) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || q.room <= 0 {
		return false
	}
	if have, ok := q.waiting[j.key]; ok {
		q.room += have.object.Bytes()
		have.object = vclock.Merge(have.object, j.object)
		q.room -= have.object.Bytes()
		have.round = min(have.round, j.round)
		for _, id := range j.stale {
			if !slices.Contains(have.stale, id) {
				have.stale = append(have.stale, id)
			}
		}
		q.waiting[j.key] = have
		return true
	}
	select {
	case q.ready <- j.key:
		q.waiting[j.key] = j
		q.room -= j.object.Bytes()
		return true
	default:
		return false
	}
}

func (q *repairQueue) take(k replica.Key) repairJob {
	q.mu.Lock()
	defer q.mu.Unlock()
	j := q.waiting[k]
	delete(q.waiting, k)
	q.room += j.object.Bytes()
	return j
}

func (q *repairQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	close(q.ready)
}

// repair hands what the read found to be behind to the repair workers.
func (s *getShell) repair(merged vclock.Object, round uint64) {
	if len(s.core.objects) == 1 && len(s.failures()) == 0 {
		only := true
		for i := range s.core.replicas {
			only = only && !s.core.replicas[i].answer.incomplete && !s.core.replicas[i].fallback
		}
		if only {
			return // all that answered hold the same
		}
	}
	digest := vclock.Digest{}
	if !merged.IsZero() {
		digest = merged.Digest(s.key.Bucket, s.key.Key)
	}
	stale := s.core.stale(digest)
	for _, id := range stale {
		s.trace.Add("repair", id, "stale")
	}
	if len(stale) > 0 && !s.c.repairs.add(repairJob{key: s.key, object: merged, round: round, stale: stale}) {
		s.c.metrics.dropped.Inc()
	}
}

func (c *Coordinator) repairWorker() {
	for k := range c.repairs.ready {
		if c.closing.Err() != nil {
			return
		}
		j := c.repairs.take(k)
		e := c.deps.View.Epochs()
		if e == nil {
			continue
		}
		j.key.Partition = e.Partition(j.key.Bucket, j.key.Key) // it may have another number by now
		ctx, cancel := context.WithTimeout(c.closing, 5*time.Second)
		for _, id := range j.stale {
			c.repairOne(ctx, e, id, j)
		}
		cancel()
	}
}

// repairOne merges the object into a replica. One that is refused for its round is dropped: what it was built from may have been
// reaped since.
func (c *Coordinator) repairOne(ctx context.Context, e *ring.Epochs, id ring.NodeID, j repairJob) {
	if !e.Reading().IsPrimary(j.key.Partition, id) || !c.peers.Up(e, id) || c.peers.Sick(id) { // a stalled disk would hold up the worker
		return
	}
	var err error
	if id == c.deps.Self {
		_, err = c.deps.Local.Merge(ctx, j.key, j.object, replica.MergeOptions{Round: j.round})
	} else {
		m := mergeMessage{epoch: e.Newest().Epoch(), bucket: j.key.Bucket, key: j.key.Key, round: j.round, object: j.object}
		_, err = c.peers.Call(ctx, id, EndpointMerge, m.encode())
	}
	result := "ok"
	if err != nil {
		result = "failed"
		c.log.Debug("read repair failed", "peer", c.name(e)(id), "key", j.key.Key, "err", err)
	}
	c.metrics.repairs.WithLabelValues("stale", result).Inc()
}
