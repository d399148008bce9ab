package antientropy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// An object that is too large for one message is fetched some siblings at a time, and merged when all of them are here. Were
// each part merged as it comes, its context would cover siblings that are still on their way, and they would be dropped. Such
// an object is not pushed: the peer fetches it in its own exchange. Releases before these messages leave it where it is.

// EndpointPart reads some siblings of an object.
const EndpointPart = "sync.part"

// maxParts bounds the siblings of an object that is fetched in parts.
const maxParts = 1 << 14

var errChangedMeanwhile = errors.New("the object has changed meanwhile")

type partRequest struct {
	epoch uint64
	key   replica.Cursor
	first int // how many siblings the sender has already
}

func (r *partRequest) encode() []byte {
	e := begin(5)
	defer e.Free()
	e.Uint(r.epoch)
	e.String(r.key.Bucket)
	e.String(r.key.Key)
	e.Uint(uint64(r.first))
	return e.Copy()
}

func decodePartRequest(b []byte) (r partRequest, err error) {
	d := open(b, 5)
	r.epoch = d.Uint()
	r.key = replica.Cursor{Bucket: d.String(maxBucket), Key: d.String(maxKey)}
	r.first = d.Count(maxParts)
	return r, d.Done()
}

// partReply carries siblings in their order, with the context and the retired ids of the whole object.
type partReply struct {
	found
	digest vclock.Digest // of the whole object
	total  int           // siblings of the whole object
}

func (r *partReply) encode() []byte {
	e := begin(6)
	defer e.Free()
	e.Uint(uint64(r.state))
	e.Uint(r.round)
	e.Raw(r.digest[:])
	e.Uint(uint64(r.total))
	r.object.Encode(e)
	return e.Copy()
}

func decodePartReply(b []byte) (r partReply, err error) {
	d := open(b, 6)
	r.state = d.Count(foundStates - 1)
	r.round = d.Uint()
	d.Fixed(r.digest[:])
	r.total = d.Count(maxParts)
	r.object = vclock.DecodeObject(d)
	return r, d.Done()
}

// fetchWhole reads an object in parts. call asks the peer.
func fetchWhole(ctx context.Context, epoch uint64, k replica.Key, call func(ctx context.Context, endpoint string, body []byte) ([]byte, error)) (found, error) {
	var whole partReply
	for first := true; first || len(whole.object.Siblings) < whole.total; first = false {
		m := partRequest{epoch, replica.Cursor{Bucket: k.Bucket, Key: k.Key}, len(whole.object.Siblings)}
		b, err := call(ctx, EndpointPart, m.encode())
		if err != nil {
			return found{}, err
		}
		part, err := decodePartReply(b)
		switch {
		case err != nil:
			return found{}, err
		case first:
			whole = part
			if part.state != foundObject {
				return part.found, nil
			}
			continue
		case part.state != foundObject || part.digest != whole.digest:
			return found{}, errChangedMeanwhile
		case len(part.object.Siblings) == 0:
			return found{}, errors.New("a part without siblings")
		}
		whole.round = min(whole.round, part.round)
		whole.object.Siblings = append(whole.object.Siblings, part.object.Siblings...)
	}
	if whole.object.Digest(k.Bucket, k.Key) != whole.digest {
		return found{}, errors.New("the parts do not make the object")
	}
	return whole.found, nil
}

// fetchLarge is fetchWhole for an exchange. What cannot be had now is left for a later one.
func (x *exchange) fetchLarge(ctx context.Context, k replica.Key) (found, bool) {
	f, err := fetchWhole(ctx, x.epoch(), k, x.call)
	if err != nil {
		x.s.log.Warn("cannot fetch a large value from a peer, so this copy stays behind until the next exchange; "+
			"if this repeats, check the peer", "op", "exchange", "partition", k.Partition, "key", k.Key, "peer", x.peer, "err", err)
	}
	return f, err == nil && f.state == foundObject
}

func (s *Syncer) servePart(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	m, err := decodePartRequest(body)
	if err != nil {
		return nil, badRequest(err)
	}
	e, err := s.meet(ctx, from, m.epoch, false)
	if err != nil {
		return nil, err
	}
	k := replica.Key{Partition: e.Partition(m.key.Bucket, m.key.Key), Bucket: m.key.Bucket, Key: m.key.Key}
	if !s.shares(e, k.Partition, from) {
		return nil, errNotOurs
	}
	if err := s.afford(ctx); err != nil {
		return nil, err
	}
	done, err := s.courtesy.turn(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	got, err := s.deps.Local.Get(k)
	if err != nil {
		return nil, storeFailed(err)
	}
	if err := s.stillAs(e); err != nil {
		return nil, err
	}
	reply := partReply{found: found{state: foundObject, round: got.Round}, digest: got.Digest, total: len(got.Object.Siblings)}
	switch {
	case got.Corrupt:
		reply.state = foundCorrupt
	case got.Object.IsZero():
		reply.state = foundNone
	case m.first > reply.total:
		return nil, badRequest(fmt.Errorf("sibling %d of %d", m.first, reply.total))
	default:
		reply.object = cut(got.Object, m.first, s.opt.MaxObject/3)
	}
	b := reply.encode()
	s.pace.spend(len(body)+len(b), time.Now())
	return b, nil
}

// cut returns the object with its siblings from first on: one, and more while they are within limit.
func cut(o vclock.Object, first, limit int) vclock.Object {
	end, size := first, 0
	for end < len(o.Siblings) {
		size += len(o.Siblings[end].Value)
		if end > first && size > limit {
			break
		}
		end++
	}
	o.Siblings = o.Siblings[first:end:end]
	return o
}
