package coordinator

import (
	"slices"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// The endpoints for groups. A message is a list of the messages that the endpoint for one key takes. The answer is a list of that
// endpoint's answers and errors, in the same order.
const (
	EndpointPuts   = "kv.puts"
	EndpointMerges = "kv.merges"
	EndpointReads  = "kv.reads"
)

const (
	// MaxGroup is the most requests that a group may have.
	MaxGroup = 256
	// maxGrouped is the size of the largest object that travels in a group. A larger one gains nothing, and delays the others.
	maxGrouped = 16 << 10
)

func encodeGroup(messages [][]byte) []byte {
	e := wire.NewEncoder()
	defer e.Free()
	e.Array(2)
	e.Uint(messageVersion)
	e.Array(len(messages))
	for _, m := range messages {
		e.Raw(m)
	}
	return e.Copy()
}

// decodeGroup decodes each message of a group. It fails if one of them is malformed.
func decodeGroup[M any](b []byte, decode func([]byte) (M, error)) ([]M, error) {
	d := wire.NewDecoder(b)
	open(d, 2)
	messages := make([]M, d.Array(MaxGroup))
	if len(messages) == 0 && d.Err() == nil {
		d.Fail("an empty group")
	}
	for i := 0; i < len(messages) && d.Err() == nil; i++ {
		var err error
		if messages[i], err = decode(d.Raw(len(b))); err != nil {
			return nil, err
		}
	}
	return messages, d.Done()
}

// reply is what a call for one key would have returned.
type reply struct {
	body []byte
	err  error
}

func encodeReplies(replies []reply) []byte {
	e := wire.NewEncoder()
	defer e.Free()
	e.Array(2)
	e.Uint(messageVersion)
	e.Array(2 * len(replies))
	for _, r := range replies {
		if r.err != nil {
			e.Uint(uint64(peer.CodeOf(coded(r.err))))
			e.String(clip(r.err.Error()))
		} else {
			e.Uint(0)
			e.Raw(r.body)
		}
	}
	return e.Copy()
}

// repliesOf returns the replies to a group of n messages. If the call has failed, each reply has its error. An answer that cannot be
// read leaves open what the other node has done.
func repliesOf(n int, b []byte, err error) []reply {
	if err != nil {
		return slices.Repeat([]reply{{err: err}}, n)
	}
	d := wire.NewDecoder(b)
	open(d, 2)
	d.ArrayOf(2 * n)
	replies := make([]reply, n)
	for i := range replies {
		if code := peer.Code(d.Count(1<<16 - 1)); code != 0 {
			replies[i].err = peer.Refuse(code, d.String(maxText))
		} else {
			replies[i].body = d.Raw(len(b))
		}
	}
	if err := d.Done(); err != nil {
		return repliesOf(n, nil, peer.WithCode(CodeFailed, err))
	}
	return replies
}

// parcel holds the messages of a group for one node. With each message goes a T, by which the sender handles the reply.
type parcel[T any] struct {
	to       ring.NodeID
	messages [][]byte
	senders  []T
}

// parcels sorts messages by their receivers.
type parcels[T any] []parcel[T]

func (ps *parcels[T]) add(to ring.NodeID, message []byte, sender T) {
	i := slices.IndexFunc(*ps, func(p parcel[T]) bool { return p.to == to })
	if i < 0 {
		i, *ps = len(*ps), append(*ps, parcel[T]{to: to})
	}
	p := &(*ps)[i]
	p.messages, p.senders = append(p.messages, message), append(p.senders, sender)
}
