package antientropy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// A corrupt record, and an incomplete one (it was lost, and holds only what has come since), becomes whole by the merge
// of what every other primary holds: a write that it lost may be on any single one of them. A primary that holds
// nothing, or itself a damaged record, says so and counts: what it lost as well cannot be had from anybody. One that
// does not answer holds the healing up.
//
// A record of which nothing can be read, and that no other node can hold, stays as it is, so that it does not read as one that was never
// written. The client's next write replaces it (see Alone).

const (
	maxHeals = 4096
	// healEvery is how often keys are tried again whose primaries did not all answer.
	healEvery = 10 * time.Second
)

// healQueue holds damaged keys until they are healed. A key beyond its bound is dropped: the next exchange, or the
// scrub, finds it again.
type healQueue struct {
	mu      sync.Mutex
	waiting map[replica.Key]time.Time // since when
	wake    chan struct{}
}

func newHealQueue() *healQueue {
	return &healQueue{waiting: make(map[replica.Key]time.Time), wake: make(chan struct{}, 1)}
}

// add reports whether the key is in the queue.
func (q *healQueue) add(k replica.Key) bool {
	q.mu.Lock()
	_, known := q.waiting[k]
	room := len(q.waiting) < maxHeals
	if room && !known {
		q.waiting[k] = time.Now()
	}
	q.mu.Unlock()
	if known {
		return true
	}
	select {
	case q.wake <- struct{}{}:
	default:
	}
	return room
}

func (q *healQueue) remove(k replica.Key) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.waiting, k)
}

func (q *healQueue) waited(k replica.Key) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	if since, ok := q.waiting[k]; ok {
		return time.Since(since)
	}
	return 0
}

func (q *healQueue) keys() []replica.Key {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Collect(maps.Keys(q.waiting))
}

func (q *healQueue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting)
}

// Heal asks that a record of this node be made whole that a read found damaged. It returns at once.
func (s *Syncer) Heal(k replica.Key) {
	if s.heals.add(k) {
		return
	}
	if e := s.deps.View.Epochs(); e != nil { // no filling would wait for it: the sources are asked again
		s.fills.forget(e.Partition(k.Bucket, k.Key))
	}
}

// Alone reports whether no other node can hold anything of a key.
func (s *Syncer) Alone(k replica.Key) bool {
	e := s.deps.View.Epochs()
	return e != nil && len(s.healers(e, e.Partition(k.Bucket, k.Key))) == 0
}

// healers are the nodes that a record is healed from: the other primaries that reads go by. If there are none, those of a newer epoch
// may have got a copy. An older epoch may lack later writes.
func (s *Syncer) healers(e *ring.Epochs, p int) (others []ring.NodeID) {
	for _, r := range e.Rings() {
		if len(others) == 0 && r.Epoch() >= e.Reading().Epoch() {
			others = s.othersIn(e, r, p)
		}
	}
	return others
}

// healing returns the partitions of which a record waits to be healed.
func (s *Syncer) healing(e *ring.Epochs) map[int]bool {
	partitions := make(map[int]bool)
	for _, k := range s.heals.keys() {
		partitions[e.Partition(k.Bucket, k.Key)] = true
	}
	return partitions
}

// noteDamage queues a key of this node that is seen to be damaged, unless it is about to be reaped. While members change, nothing is.
func (s *Syncer) noteDamage(p int, k *replica.KeyEntry) {
	if !k.Corrupt && !k.Incomplete {
		return
	}
	if e := s.deps.View.Epochs(); !k.Removing || e != nil && e.Changing() {
		s.Heal(replica.Key{Partition: p, Bucket: k.Bucket, Key: k.Key})
	}
}

func (s *Syncer) healLoop() {
	for {
		var again <-chan time.Time
		if s.heals.len() > 0 {
			again = time.After(healEvery)
		}
		select {
		case <-s.ctx.Done():
			return
		case <-s.heals.wake:
		case <-again:
		}
		e := s.deps.View.Epochs()
		if e == nil {
			continue
		}
		silent := make(map[ring.NodeID]bool)
		for _, k := range s.heals.keys() {
			s.healOne(s.ctx, e, k, silent)
		}
	}
}

// askError is the failure of a peer to answer.
type askError struct {
	id  ring.NodeID
	err error
}

func (e *askError) Error() string { return fmt.Sprintf("asking %s: %v", e.id, e.err) }
func (e *askError) Unwrap() error { return e.err }

// healOne tries to heal a key. It stays in the queue when that has to wait. silent are peers that did not answer for
// another key just now: each is waited for once.
func (s *Syncer) healOne(ctx context.Context, e *ring.Epochs, queued replica.Key, silent map[ring.NodeID]bool) {
	k := queued
	k.Partition = e.Partition(k.Bucket, k.Key) // which may have another number by now
	if !e.Holds(k.Partition, s.deps.Self) {
		s.heals.remove(queued)
		return
	}
	if s.tooSoonToHeal(e, queued) {
		return
	}
	others := s.healers(e, k.Partition)
	for _, id := range others { // all or nothing: nobody is asked in vain
		if silent[id] || !s.deps.View.Alive(id) {
			return
		}
	}
	healed, err := s.heal(ctx, e, k, others)
	switch {
	case ctx.Err() != nil:
	case err != nil:
		if ask, ok := errors.AsType[*askError](err); ok && !refused(err) {
			silent[ask.id] = true
		}
		s.metrics.heals.WithLabelValues("failed").Inc()
		s.log.Debug("a damaged record is not healed yet", "op", "heal", "partition", k.Partition, "key", k.Key, "err", err)
	default:
		s.heals.remove(queued)
		if healed {
			s.metrics.heals.WithLabelValues("ok").Inc()
			s.log.Info("a damaged record is whole again", "op", "heal", "partition", k.Partition, "key", k.Key)
		}
	}
}

// heal reports whether the record was damaged and is no more.
func (s *Syncer) heal(ctx context.Context, e *ring.Epochs, k replica.Key, others []ring.NodeID) (bool, error) {
	own, err := s.deps.Local.Get(k)
	if err != nil || !own.Corrupt && !own.Incomplete || own.Object.IsZero() && len(others) == 0 {
		return false, err
	}
	merged, round := vclock.Object{}, own.Round
	for _, id := range others {
		f, err := s.fetchOne(ctx, e, id, k)
		if err != nil {
			return false, &askError{id, err}
		}
		merged = vclock.Merge(merged, f.object)
		// The store has to refuse the merge if any of its sources is in an earlier round than itself.
		round = min(round, f.round)
	}
	if err := s.deps.Local.Merge(ctx, k, merged, replica.MergeOptions{Heal: true, Round: round}); err != nil {
		return false, err
	}
	if own.Object.IsZero() && merged.IsZero() || len(others) == 0 && len(own.Object.Siblings) == 0 {
		s.log.Error("a damaged record is given up, because no other node has a readable copy; restore the key from a backup",
			"op", "heal", "partition", k.Partition, "bucket", k.Bucket, "key", k.Key)
	}
	return true, nil
}

// fetchOne reads one key of a peer.
func (s *Syncer) fetchOne(ctx context.Context, e *ring.Epochs, id ring.NodeID, k replica.Key) (found, error) {
	m := objectsRequest{epoch: e.Newest().Epoch(), kind: objectsFetch, fetch: []replica.Cursor{{Bucket: k.Bucket, Key: k.Key}}}
	m.rounds = []uint64{s.deps.Local.Round(k.Partition)} // the peer catches up: the store refuses what was read in an earlier round
	b, err := s.call(ctx, id, EndpointObjects, m.encode())
	if err != nil {
		return found{}, err
	}
	reply, err := decodeFetchReply(b)
	if err != nil {
		return found{}, err
	}
	if len(reply.found) != 1 {
		return found{}, errors.New("not one answer")
	}
	if reply.found[0].state == foundTooLarge {
		return fetchWhole(ctx, m.epoch, k, func(ctx context.Context, endpoint string, body []byte) ([]byte, error) {
			return s.call(ctx, id, endpoint, body)
		})
	}
	return reply.found[0], nil
}
