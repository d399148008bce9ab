package coordinator

import (
	"context"
	"slices"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// EndpointRange is EndpointListGaps for a query with Before or Reverse, which nodes of release 0.3 do not know.
const EndpointRange = "kv.range"

// rangeMessage is the request of EndpointRange.
type rangeMessage listMessage

func (m *rangeMessage) fields() []any {
	return append((*listMessage)(m).fields(), wire.Max(maxKey, &m.query.Before), &m.query.Reverse)
}

func (m *rangeMessage) encode() []byte { return wire.Marshal(m.fields()...) }

func decodeRange(b []byte) (listMessage, error) {
	var m rangeMessage
	err := wire.Unmarshal(b, m.fields()...)
	return listMessage(m), err
}

// listOne returns one member's page of a listing.
func (c *Coordinator) listOne(ctx context.Context, r *ring.Ring, id ring.NodeID, q ListQuery) (listReply, error) {
	if id == c.deps.Self {
		return c.listLocal(ctx, r, q, true)
	}
	withGaps := func(endpoint string, body []byte) (listReply, error) {
		b, err := c.peers.CallWhileAlive(ctx, id, endpoint, body)
		if err != nil {
			return listReply{}, err
		}
		reply, err := decodeListGaps(b)
		reply.gaps.number(r, q.Bucket)
		return reply, err
	}
	m := listMessage{epoch: r.Epoch(), query: q}
	if q.Before != "" || q.Reverse {
		return withGaps(EndpointRange, (*rangeMessage)(&m).encode())
	}
	body := m.encode()
	b, err := c.peers.CallWhileAlive(ctx, id, EndpointList, body)
	switch {
	case err == nil:
		return decodeListReply(b)
	case classify(err).word == peer.WordCorrupt:
		return withGaps(EndpointListGaps, body)
	}
	return listReply{}, err
}

// errGaps refuses EndpointList.
var errGaps = peer.Refuse(peer.CodeCorrupt, "this replica's copies of some partitions are damaged or behind")

// listLocal lists what this node holds. Unless the answer may have gaps, it fails with errGaps where it would.
func (c *Coordinator) listLocal(ctx context.Context, r *ring.Ring, q ListQuery, mayHaveGaps bool) (reply listReply, err error) {
	own := c.owners.of(r, q.Bucket, "")[c.deps.Self]
	if reply.gaps.note(c.deps.Local, q.Bucket, own); !mayHaveGaps && !reply.gaps.none() {
		return reply, errGaps
	}
	if q.Partitions = own; len(reply.gaps.incomplete) > 0 {
		q.Partitions = slices.DeleteFunc(slices.Clone(own), func(p int) bool { return !reply.gaps.vouches(p, false) })
	}
	if reply.entries, reply.more, err = c.deps.Local.List(ctx, q); err != nil {
		return reply, err
	}
	// Damage may have been found meanwhile.
	if reply.gaps.note(c.deps.Local, q.Bucket, own); !mayHaveGaps && !reply.gaps.none() {
		return reply, errGaps
	}
	return reply, c.fence.StillLive(r.Epoch())
}

// serveListing returns the handler of an endpoint that lists. Only EndpointList has no room for gaps in its answer.
func (c *Coordinator) serveListing(decode func([]byte) (listMessage, error), mayHaveGaps bool) peer.Handler {
	return func(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
		m, err := decode(body)
		if err != nil {
			return nil, badRequest(err)
		}
		e, err := c.fence.Known(ctx, from, m.epoch)
		if err != nil {
			return nil, err
		}
		r, err := readable(e, from, m.epoch)
		if err != nil {
			return nil, err
		}
		reply, err := c.listLocal(ctx, r, m.query, mayHaveGaps)
		switch {
		case err != nil:
			return nil, coded(err)
		case mayHaveGaps:
			return reply.gaps.encode(reply), nil
		}
		return reply.encode(), nil
	}
}
