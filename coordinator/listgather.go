package coordinator

import (
	"context"

	"github.com/dunlindb/dunlin/ring"
)

// coverage counts, for each partition of a bucket, the primaries that have listed it.
type coverage struct {
	quorum readQuorum
	first  int                   // the bucket's first partition
	owned  map[ring.NodeID][]int // the partitions of each member whose listing counts
	heard  []listers             // by partition, from first on
	open   int                   // partitions that lack their quorum
}

// listers are the primaries that have listed one partition.
type listers struct{ whole, behind int }

// count is how many of them count when want are needed. One that is behind does not count alone.
func (l listers) count(want int) int {
	if want > 1 || l.behind > 1 {
		return l.whole + l.behind
	}
	return l.whole
}

func newCoverage(r *ring.Ring, bucket string, quorum readQuorum) *coverage {
	first, end := r.PartitionsOf(bucket)
	c := &coverage{quorum: quorum, first: first, owned: make(map[ring.NodeID][]int), heard: make([]listers, end-first), open: end - first}
	for p := first; p < end; p++ {
		for _, id := range quorum.of(r, p) {
			c.owned[id] = append(c.owned[id], p)
		}
	}
	return c
}

// share is how many entries a member is asked for, so that all members together fill a page of limit keys. Keys are spread by their hash,
// so half as many again as the member's part are nearly always enough. If they are not, the listing asks again.
func (c *coverage) share(id ring.NodeID, limit int) int {
	return min(limit, 3*limit*len(c.owned[id])/(2*len(c.heard))+16)
}

// add counts a member's listing. It is called once for a member.
func (c *coverage) add(id ring.NodeID, g gaps) {
	want := c.quorum.r
	for _, p := range c.owned[id] {
		l := &c.heard[p-c.first]
		before := l.count(want)
		switch {
		case g.vouches(p, true):
			l.whole++
		case g.vouches(p, false):
			l.behind++
		}
		if before < want && l.count(want) >= want {
			c.open--
		}
	}
}

// fail is the error of a listing that lacks a quorum. It reports the partition that the fewest primaries have listed.
func (c *coverage) fail(kind Kind, refused []ReplicaOutcome, reason string) error {
	q := c.quorum
	least := len(q.primaries)
	for _, l := range c.heard {
		least = min(least, l.count(q.r))
	}
	return &QuorumError{
		Kind: kind, Parameter: "r", Required: q.r, Acked: least, N: len(q.primaries), Replicas: refused, Reason: aboutRegion(q.region, reason),
	}
}

// gather asks each live member that counts for its share of a page. It returns once every partition has its quorum.
func (c *Coordinator) gather(ctx context.Context, e *ring.Epochs, q ListQuery, quorum readQuorum) ([]listReply, error) {
	r := e.Reading()
	cover := newCoverage(r, q.Bucket, quorum)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		node  ring.NodeID
		reply listReply
		err   error
	}
	results := make(chan result, len(cover.owned))
	asked := 0
	for _, m := range r.Members() {
		if len(cover.owned[m.ID]) == 0 || !c.peers.Up(e, m.ID) {
			continue
		}
		asked++
		share := q
		share.Limit = cover.share(m.ID, q.Limit)
		c.work.Go(func() {
			reply, err := c.listOne(ctx, r, m.ID, share)
			results <- result{m.ID, reply, err}
		})
	}
	var replies []listReply
	var failures []failure
	var refused []ReplicaOutcome // because of the epoch
	for ; cover.open > 0; asked-- {
		if asked == 0 {
			return nil, cover.fail(kindOf(failures), refused, "too few replicas of some partitions could list their keys")
		}
		select {
		case res := <-results:
			if res.err == nil {
				replies = append(replies, res.reply)
				cover.add(res.node, res.reply.gaps)
				continue
			}
			f := classify(res.err)
			failures = append(failures, f)
			if f.word == wordEpoch {
				refused = append(refused, ReplicaOutcome{Node: res.node, Name: c.name(e)(res.node), Role: role(true), Outcome: f.word, Detail: f.detail})
			}
		case <-ctx.Done():
			return nil, cover.fail(ctxKind(ctx), refused, "the time was over before enough replicas had listed their keys")
		}
	}
	return replies, nil
}
