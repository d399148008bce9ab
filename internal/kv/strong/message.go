package strong

import (
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// The endpoints of this package.
const (
	// EndpointVote asks a primary to take part in a read, a prepare or an accept.
	EndpointVote = "strong.vote"
	// EndpointConduct hands a request to its coordinator.
	EndpointConduct = "strong.conduct"
	// EndpointPing answers at once. Only nodes of release 0.3 call it.
	EndpointPing = "strong.ping"
)

const (
	messageFormat = 1
	maxText       = 4096
	maxReplicas   = 1024
)

func open(b []byte, fields int) *wire.Decoder {
	d := wire.NewDecoder(b)
	d.ArrayOf(fields + 1)
	if format := d.Uint(); d.Err() == nil && format != messageFormat {
		d.Fail("message of an unknown format")
	}
	return d
}

func begin(fields int) *wire.Encoder {
	e := wire.NewEncoder()
	e.Array(fields + 1)
	e.Uint(messageFormat)
	return e
}

func finish(e *wire.Encoder) []byte {
	defer e.Free()
	return e.Copy()
}

func clip(s string) string { return s[:min(len(s), maxText)] }

// call is one phase, as a primary gets it.
type call struct {
	phase          register.Phase
	oldest, newest uint64 // the live epochs of the request
	bucket, key    string
	known          vclock.Digest // of a read: a copy with this digest is not sent back
	ballot         uint64
	object         vclock.Object
	newValue       bool
}

func (c *call) encode() []byte {
	e := begin(9)
	e.Uint(uint64(c.phase))
	e.Uint(c.oldest)
	e.Uint(c.newest)
	e.String(c.bucket)
	e.String(c.key)
	e.Raw(c.known[:])
	e.Uint(c.ballot)
	c.object.Encode(e)
	e.Bool(c.newValue)
	return finish(e)
}

func decodeCall(b []byte) (c call, err error) {
	d := open(b, 9)
	c.phase, c.oldest, c.newest = register.Phase(d.Count(int(register.Accepting))), d.Uint(), d.Uint()
	c.bucket, c.key = d.String(maxText), d.String(maxText)
	d.Fixed(c.known[:])
	c.ballot, c.object, c.newValue = d.Uint(), vclock.DecodeObject(d), d.Bool()
	return c, d.Done()
}

// report is a primary's answer to a call.
type report struct {
	register.Report
	round uint64 // the store's reap round
	stale bool   // the ballot is of an earlier round, and nothing was stored
	same  bool   // the copy has the known digest
}

func (r *report) encode() []byte {
	e := begin(6)
	r.Object.Encode(e)
	e.Uint(r.Before)
	e.Int(r.Clock)
	e.Uint(r.round)
	e.Bool(r.stale)
	e.Bool(r.same)
	return finish(e)
}

func decodeReport(b []byte) (r report, err error) {
	d := open(b, 6)
	r.Object, r.Before, r.Clock, r.round, r.stale, r.same = vclock.DecodeObject(d), d.Uint(), d.Int(), d.Uint(), d.Bool(), d.Bool()
	return r, d.Done()
}

// forwarded is a request on its way to a coordinator.
type forwarded struct {
	Request
	newest uint64        // the sender's newest epoch
	budget time.Duration // after which the coordinator must answer
}

func (f *forwarded) encode() []byte {
	e := begin(6)
	e.Uint(f.newest)
	e.Int(int64(f.budget))
	e.String(f.Bucket)
	e.String(f.Key)
	f.Op.Encode(e)
	e.Bool(f.Trace != nil)
	return finish(e)
}

func decodeForwarded(b []byte) (f forwarded, err error) {
	d := open(b, 6)
	f.newest, f.budget, f.Bucket, f.Key, f.Op = d.Uint(), time.Duration(d.Int()), d.String(maxText), d.String(maxText), register.DecodeOp(d)
	if d.Bool() {
		f.Trace = peer.NewTrace()
	}
	return f, d.Done()
}

// conducted is a coordinator's answer: a result, or a failure.
type conducted struct {
	result  Result
	failure *peer.QuorumError
	trace   []peer.TraceEvent
}

func (c *conducted) encode() []byte {
	e := begin(6)
	c.result.Answer.Encode(e)
	e.Uint(uint64(c.result.Acks))
	e.Uint(uint64(c.result.N))
	e.Raw(c.result.Coordinator[:])
	encodeFailure(e, c.failure)
	peer.EncodeTrace(e, c.trace)
	return finish(e)
}

func decodeConducted(b []byte) (c conducted, err error) {
	d := open(b, 6)
	c.result.Answer, c.result.Acks, c.result.N = register.DecodeAnswer(d), d.Count(ring.MaxN), d.Count(ring.MaxN)
	d.Fixed(c.result.Coordinator[:])
	c.failure, c.trace = decodeFailure(d), peer.DecodeTrace(d)
	return c, d.Done()
}

func encodeFailure(e *wire.Encoder, f *peer.QuorumError) {
	if f == nil {
		e.Array(0)
		return
	}
	e.Array(1)
	e.Array(7)
	e.Uint(uint64(f.Cause))
	e.Bool(f.Outcome == peer.Indeterminate)
	e.Uint(uint64(f.Required))
	e.Uint(uint64(f.Acked))
	e.Uint(uint64(f.N))
	e.String(clip(f.Reason))
	e.Array(len(f.Replicas))
	for _, r := range f.Replicas {
		e.Array(4)
		e.Raw(r.Node[:])
		e.String(r.Name)
		e.String(r.Outcome)
		e.String(clip(r.Detail))
	}
}

func decodeFailure(d *wire.Decoder) *peer.QuorumError {
	if d.Array(1) == 0 {
		return nil
	}
	d.ArrayOf(7)
	f := &peer.QuorumError{
		Cause: peer.Cause(d.Count(int(peer.CauseForgotten))), Outcome: outcomeOf(d.Bool()),
		Required: d.Count(ring.MaxN), Acked: d.Count(ring.MaxN), N: d.Count(ring.MaxN), Reason: d.String(maxText),
	}
	for range d.Array(maxReplicas) {
		r := peer.ReplicaOutcome{Role: "primary"}
		d.ArrayOf(4)
		d.Fixed(r.Node[:])
		r.Name, r.Outcome, r.Detail = d.String(maxText), d.String(maxText), d.String(maxText)
		f.Replicas = append(f.Replicas, r)
	}
	return f
}
