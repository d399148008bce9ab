package coordinator

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// resolvers is how many keys of a listing, on which replicas disagree, are read at once.
const resolvers = 16

// List returns keys of a bucket in byte order over the whole cluster. Every live member lists what it holds; a page
// is complete when each partition was listed by R of its primaries whose copies are whole. Keys on which they disagree are
// read from R primaries to see whether they are live. Errors are a *QuorumError.
func (c *Coordinator) List(ctx context.Context, req ListRequest) (ListPage, error) {
	c.load.begin()
	defer c.load.end()
	page, err := c.list(ctx, req)
	c.metrics.done(opList, err)
	return page, err
}

func (c *Coordinator) list(ctx context.Context, req ListRequest) (ListPage, error) {
	var page ListPage
	after, tries := req.After, 1
	for ask := req.Limit + req.Limit/8 + 16; ; ask *= 2 {
		e, err := c.epochs()
		if err != nil {
			return ListPage{}, err
		}
		first, _ := e.Reading().PartitionsOf(req.Bucket)
		n := e.Reading().NOf(first)
		if count(req.R, n) < min(req.AtLeast, n) {
			req.R = req.AtLeast
		}
		// What comes back may all be deleted: asking for more each time, a listing gets past any number of tombstones in
		// few rounds.
		ask = min(ask, maxListed)
		query := ListQuery{Bucket: req.Bucket, Prefix: req.Prefix, After: after, Limit: ask}
		var found []listed
		var end string
		var more bool
		replies, err := c.gather(ctx, e, query, req.R)
		if from, refused := refuser(err); refused && tries < epochTries && c.fence.AwaitNewer(ctx, from, e) {
			tries++
			continue
		}
		if err == nil {
			found, end, more = mergeListings(replies)
		}
		var live []string
		if err == nil {
			live, err = c.judge(ctx, found, req, count(req.R, n))
		}
		if err != nil {
			if after != req.After && ctx.Err() != nil {
				page.Next = after // the time is over, but there is progress to give
				return page, nil
			}
			return ListPage{}, err
		}
		for i, key := range live {
			page.Keys = append(page.Keys, key)
			if len(page.Keys) == req.Limit {
				if i < len(live)-1 || more {
					page.Next = key
				}
				return page, nil
			}
		}
		if !more {
			return page, nil
		}
		if after = end; ctx.Err() != nil {
			page.Next = after
			return page, nil
		}
	}
}

// listed is a key with what each replica that holds it says.
type listed struct {
	key     string
	entries []ListEntry
}

// mergeListings joins the replicas' sorted pages up to where all of them are known. end is that place, and more
// reports whether there may be keys after it.
func mergeListings(replies []listReply) (found []listed, end string, more bool) {
	for _, r := range replies {
		if r.more && len(r.entries) > 0 {
			if last := r.entries[len(r.entries)-1].Key; !more || last < end {
				end, more = last, true
			}
		}
	}
	total := 0
	rest := make([][]ListEntry, len(replies))
	for i, r := range replies {
		rest[i] = r.entries
		total += len(r.entries)
	}
	all := make([]ListEntry, 0, total)
	for {
		first := -1
		for i, entries := range rest {
			if len(entries) > 0 && (first < 0 || entries[0].Key < rest[first][0].Key) {
				first = i
			}
		}
		if first < 0 || more && rest[first][0].Key > end {
			return found, end, more
		}
		l := listed{key: rest[first][0].Key}
		from := len(all)
		for i := range rest {
			for len(rest[i]) > 0 && rest[i][0].Key == l.key {
				all, rest[i] = append(all, rest[i][0]), rest[i][1:]
			}
		}
		l.entries = all[from:len(all):len(all)]
		found = append(found, l)
	}
}

// verdict judges a key by its entries alone, if they agree.
func (l listed) verdict(now int64, lastWriteWins bool) (live, certain bool) {
	first := l.entries[0]
	for _, e := range l.entries {
		if e.Damaged || e.Digest != first.Digest {
			return false, false
		}
	}
	if lastWriteWins {
		return !first.Winner.Over(now), true
	}
	return !first.All.Over(now), true
}

// judge returns the live ones of the found keys, in order. A value that fewer than want replicas list is read: the others may have had a
// tombstone, and may have removed it while the first ones answered.
func (c *Coordinator) judge(ctx context.Context, found []listed, req ListRequest, want int) ([]string, error) {
	now := c.now().UnixMilli()
	live := make([]bool, len(found))
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(resolvers)
	for i, l := range found {
		ok, certain := l.verdict(now, req.LastWriteWins)
		if certain && (!ok || len(l.entries) >= want) {
			live[i] = ok
			continue
		}
		g.Go(func() error {
			got, err := c.Get(gctx, GetRequest{Bucket: req.Bucket, Key: l.key, R: req.R, PR: req.AtLeast, ofListing: true})
			if q, ok := errors.AsType[*QuorumError](err); ok && q.Damaged {
				live[i] = true // as a read of it says
				return nil
			}
			if err != nil {
				return err
			}
			live[i] = got.Object.Answer(now, req.LastWriteWins).Found()
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	keys := make([]string, 0, len(found))
	for i, l := range found {
		if live[i] {
			keys = append(keys, l.key)
		}
	}
	return keys, nil
}

// gather asks every live member for its page and returns once each partition is covered by want of its primaries.
func (c *Coordinator) gather(ctx context.Context, e *ring.Epochs, q ListQuery, want int) ([]listReply, error) {
	r := e.Reading()
	from, end := r.PartitionsOf(q.Bucket)
	want = count(want, r.NOf(from))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		node  ring.NodeID
		reply listReply
		err   error
	}
	members := r.Members()
	results := make(chan result, len(members))
	asked := 0
	m := listMessage{epoch: r.Epoch(), query: q}
	body := m.encode()
	for _, member := range members {
		if !c.peers.Up(e, member.ID) {
			continue
		}
		asked++
		c.work.Go(func() {
			reply, err := c.listOne(ctx, r, member.ID, q, body)
			reply.node = member.ID
			results <- result{member.ID, reply, err}
		})
	}
	var replies []listReply
	var failures []failure
	var refused []ReplicaOutcome // because of the epoch
	for !covered(r, from, end, replies, want) {
		if asked == 0 {
			return nil, c.uncovered(r, q.Bucket, replies, want, refused, kindOf(failures), "too few replicas of some partitions could list their keys")
		}
		select {
		case res := <-results:
			asked--
			if res.err != nil {
				f := classify(res.err)
				failures = append(failures, f)
				if f.word == wordEpoch {
					refused = append(refused, ReplicaOutcome{
						Node: res.node, Name: c.name(e)(res.node), Role: role(true), Outcome: f.word, Detail: f.detail,
					})
				}
				continue
			}
			replies = append(replies, res.reply)
		case <-ctx.Done():
			return nil, c.uncovered(r, q.Bucket, replies, want, refused, ctxKind(ctx), "the time was over before enough replicas had listed their keys")
		}
	}
	return replies, nil
}

func (c *Coordinator) uncovered(
	r *ring.Ring, bucket string, replies []listReply, want int, refused []ReplicaOutcome, kind Kind, reason string,
) error {
	from, end := r.PartitionsOf(bucket)
	return &QuorumError{
		Kind: kind, Parameter: "r", Required: want, Acked: leastCovered(r, from, end, replies, want), N: r.NOf(from), Replicas: refused, Reason: reason,
	}
}

// leastCovered is the number of primaries that answered for the partition with the fewest, from one to before end, when
// want of them are needed.
func leastCovered(r *ring.Ring, from, end int, replies []listReply, want int) int {
	least := r.NOf(from)
	for p := from; p < end; p++ {
		n, behind := 0, 0
		for _, id := range r.Primaries(p) {
			switch i := slices.IndexFunc(replies, func(l listReply) bool { return l.node == id }); {
			case i < 0 || !replies[i].gaps.vouches(p, false):
			case replies[i].gaps.vouches(p, true):
				n++
			default:
				behind++
			}
		}
		if want > 1 || behind > 1 { // one that is behind does not count alone
			n += behind
		}
		least = min(least, n)
	}
	return least
}

func covered(r *ring.Ring, from, end int, replies []listReply, want int) bool {
	return len(replies) >= want && leastCovered(r, from, end, replies, want) >= want
}

func (c *Coordinator) listOne(ctx context.Context, r *ring.Ring, id ring.NodeID, q ListQuery, body []byte) (listReply, error) {
	if id == c.deps.Self {
		return c.listLocal(ctx, r, q, true)
	}
	b, err := c.peers.Call(ctx, id, EndpointList, body)
	if err == nil {
		return decodeListReply(b)
	}
	if classify(err).word != wordCorrupt {
		return listReply{}, err
	}
	if b, err = c.peers.Call(ctx, id, EndpointListGaps, body); err != nil {
		return listReply{}, err
	}
	reply, err := decodeListGaps(b)
	reply.gaps.number(r, q.Bucket)
	return reply, err
}

// errGaps refuses EndpointList.
var errGaps = peer.Refuse(CodeCorrupt, "this replica's copies of some partitions are damaged or behind")

// listLocal lists what this node holds. Unless the answer may have gaps, it fails with errGaps where it would.
func (c *Coordinator) listLocal(ctx context.Context, r *ring.Ring, q ListQuery, mayHaveGaps bool) (reply listReply, err error) {
	var own []int
	for p, end := r.PartitionsOf(q.Bucket); p < end; p++ {
		if r.IsPrimary(p, c.deps.Self) {
			own = append(own, p)
		}
	}
	if reply.gaps.note(c.deps.Local, q.Bucket, own); !mayHaveGaps && !reply.gaps.none() {
		return reply, errGaps
	}
	q.Partitions = slices.DeleteFunc(slices.Clone(own), func(p int) bool { return !reply.gaps.vouches(p, false) })
	if reply.entries, reply.more, err = c.deps.Local.List(ctx, q); err != nil {
		return reply, err
	}
	// Damage may have been found meanwhile.
	if reply.gaps.note(c.deps.Local, q.Bucket, own); !mayHaveGaps && !reply.gaps.none() {
		return reply, errGaps
	}
	return reply, c.fence.StillLive(r.Epoch())
}

// listFor is this node's page of a listing, for another node.
func (c *Coordinator) listFor(ctx context.Context, from ring.NodeID, body []byte, mayHaveGaps bool) (listReply, error) {
	m, err := decodeList(body)
	if err != nil {
		return listReply{}, badRequest(err)
	}
	e, err := c.fence.Known(ctx, from, m.epoch)
	if err != nil {
		return listReply{}, err
	}
	r, err := readable(e, from, m.epoch)
	if err != nil {
		return listReply{}, err
	}
	reply, err := c.listLocal(ctx, r, m.query, mayHaveGaps)
	if err != nil {
		return listReply{}, coded(err)
	}
	return reply, nil
}

func (c *Coordinator) serveList(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	reply, err := c.listFor(ctx, from, body, false)
	if err != nil {
		return nil, err
	}
	return reply.encode(), nil
}
