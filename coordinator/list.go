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

// List returns keys of a bucket in byte order over the whole cluster. Every live member that R counts lists what it holds; a page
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
		quorum := c.originOf(e, c.deps.Self).listQuorum(e.Reading(), first, req)
		// What comes back may all be deleted: asking for more each time, a listing gets past any number of tombstones in
		// few rounds.
		ask = min(ask, maxListed)
		query := ListQuery{Bucket: req.Bucket, Prefix: req.Prefix, After: after, Limit: ask}
		var found []listed
		var end string
		var more bool
		replies, err := c.gather(ctx, e, query, quorum)
		if from, refused := refuser(err); refused && tries < epochTries && c.fence.AwaitNewer(ctx, from, e) {
			tries++
			continue
		}
		if err == nil {
			found, end, more = mergeListings(replies)
		}
		var live []string
		if err == nil {
			live, err = c.judge(ctx, found, req, quorum)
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

// judge returns the live ones of the found keys, in order. A value that fewer replicas list than the quorum has is read: the others may have had a
// tombstone, and may have removed it while the first ones answered.
func (c *Coordinator) judge(ctx context.Context, found []listed, req ListRequest, quorum readQuorum) ([]string, error) {
	r := req.R
	switch {
	case quorum.region != "":
		r = Local
	case r == Local: // the listing counts all regions
		r = quorum.r
	}
	now := c.now().UnixMilli()
	live := make([]bool, len(found))
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(resolvers)
	for i, l := range found {
		ok, certain := l.verdict(now, req.LastWriteWins)
		if certain && (!ok || len(l.entries) >= quorum.r) {
			live[i] = ok
			continue
		}
		g.Go(func() error {
			got, err := c.Get(gctx, GetRequest{Bucket: req.Bucket, Key: l.key, R: r, PR: quorum.r, ofListing: true})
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

func (c *Coordinator) listOne(ctx context.Context, r *ring.Ring, id ring.NodeID, q ListQuery) (listReply, error) {
	if id == c.deps.Self {
		return c.listLocal(ctx, r, q, true)
	}
	m := listMessage{epoch: r.Epoch(), query: q}
	body := m.encode()
	b, err := c.peers.CallWhileAlive(ctx, id, EndpointList, body)
	if err == nil {
		return decodeListReply(b)
	}
	if classify(err).word != wordCorrupt {
		return listReply{}, err
	}
	if b, err = c.peers.CallWhileAlive(ctx, id, EndpointListGaps, body); err != nil {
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
