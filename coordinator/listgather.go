package coordinator

import (
	"context"
	"errors"

	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// coverage counts, for each partition of a bucket, the primaries that have listed it.
type coverage struct {
	need  quorum.Read
	first int                   // the bucket's first partition
	owned map[ring.NodeID][]int // the partitions of each member whose listing counts
	heard []listers             // by partition, from first on
	open  int                   // partitions that lack their quorum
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

func (c *Coordinator) newCoverage(r *ring.Ring, bucket string, need quorum.Read) *coverage {
	first, end := r.PartitionsOf(bucket)
	owned := c.owners.of(r, bucket, need.Region)
	return &coverage{need: need, first: first, owned: owned, heard: make([]listers, end-first), open: end - first}
}

// share is how many entries a member is asked for, so that all members together fill a page of limit keys. Keys are spread by their hash,
// so half as many again as the member's part are nearly always enough. If they are not, the listing asks again.
func (c *coverage) share(id ring.NodeID, limit int) int {
	return min(limit, 3*limit*len(c.owned[id])/(2*len(c.heard))+16)
}

// add counts a member's listing. It is called once for a member.
func (c *coverage) add(id ring.NodeID, g gaps) {
	want := c.need.R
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
func (c *coverage) fail(cause peer.Cause, refused []peer.ReplicaOutcome, reason string) error {
	q := c.need
	least := len(q.Primaries)
	for _, l := range c.heard {
		least = min(least, l.count(q.R))
	}
	return &peer.QuorumError{
		Cause: cause, Parameter: "r", Required: q.R, Acked: least, N: len(q.Primaries), Replicas: refused, Reason: aboutRegion(q.Region, reason),
	}
}

// gather asks each live member that counts for its share of a page. It returns once every partition has its quorum.
//
// A member that has a sick disk, or has just returned, answers at once, but lacks the latest writes. So its answer counts only after those
// of all other members.
func (c *Coordinator) gather(ctx context.Context, e *ring.Epochs, q ListQuery, need quorum.Read) ([]listReply, error) {
	r := e.Reading()
	cover := c.newCoverage(r, q.Bucket, need)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		node  ring.NodeID
		reply listReply
		err   error
	}
	ofSound, ofSick := make(chan result, len(cover.owned)), make(chan result, len(cover.owned))
	asked, sick := 0, 0
	for _, m := range r.Members() {
		if len(cover.owned[m.ID]) == 0 || !c.peers.Up(e, m.ID) {
			continue
		}
		results := ofSound
		if asked++; c.peers.MayLag(m.ID) {
			results, sick = ofSick, sick+1
		}
		share := q
		share.Limit = cover.share(m.ID, q.Limit)
		c.work.Go(func() {
			reply, err := c.listOne(ctx, r, m.ID, share)
			results <- result{m.ID, reply, err}
		})
	}
	var replies []listReply
	var failures []failure
	var refused []peer.ReplicaOutcome // because of the epoch
	reason := "too few replicas of some partitions could list their keys"
	for ; cover.open > 0; asked-- {
		if asked == 0 {
			return nil, cover.fail(causeOf(failures), refused, reason)
		}
		results := ofSound
		if asked <= sick {
			results = ofSick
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
			if errors.Is(res.err, replica.ErrNoNames) || peer.CodeOf(res.err) == CodeNoNames {
				reason += "; " + c.name(e)(res.node) + " cannot list in reverse until it has built its index of names"
			}
			if f.word == peer.WordEpoch {
				refused = append(refused, peer.ReplicaOutcome{
					Node: res.node, Name: c.name(e)(res.node), Role: role(true), Outcome: f.word, Detail: f.detail,
				})
			}
		case <-ctx.Done():
			return nil, cover.fail(peer.CauseOfEnd(ctx), refused, "the time was over before enough replicas had listed their keys")
		}
	}
	return replies, nil
}
