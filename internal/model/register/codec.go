package register

import (
	"time"

	"github.com/dunlindb/dunlin/internal/wire"
)

// This file has the forms in which requests and answers travel to and from a coordinator.

const maxContentType = 1 << 10

// opFields is the number of a request's fields without KeepExpiry.
const opFields = 7

// Encode appends the request to e. KeepExpiry is written only if it is set, since release 0.3 refuses a request with that field.
func (o *Op) Encode(e *wire.Encoder) {
	if o.KeepExpiry {
		e.Array(opFields + 1)
	} else {
		e.Array(opFields)
	}
	o.encodeChange(e)
	e.Int(int64(o.TTL))
	e.Int(o.Expiry)
	e.Raw(o.ID.Key[:])
	e.Raw(o.ID.Request[:])
	e.Bool(o.Retry)
	e.Uint(o.Since)
	if o.KeepExpiry {
		e.Bool(true)
	}
}

// encodeChange appends the fields that all attempts of a write share. Notes store its hash, so the form must not change.
func (o *Op) encodeChange(e *wire.Encoder) {
	e.Array(8)
	e.Uint(uint64(o.Kind))
	e.Raw(o.Value)
	e.String(o.ContentType)
	e.Int(o.Delta)
	encodeBound(e, o.Min)
	encodeBound(e, o.Max)
	o.Match.encode(e)
	o.NoneMatch.encode(e)
}

// DecodeOp reads a request. Its value aliases the decoder's input. Errors stick to d.
func DecodeOp(d *wire.Decoder) (o Op) {
	fields := d.Array(opFields + 1)
	if fields < opFields {
		d.Fail("a request lacks fields")
	}
	d.ArrayOf(8)
	o.Kind, o.Value, o.ContentType, o.Delta = Kind(d.Count(int(Add))), d.Raw(maxValue), d.String(maxContentType), d.Int()
	o.Min, o.Max, o.Match, o.NoneMatch = decodeBound(d), decodeBound(d), decodeVersions(d), decodeVersions(d)
	o.TTL, o.Expiry = time.Duration(d.Int()), d.Int()
	d.Fixed(o.ID.Key[:])
	d.Fixed(o.ID.Request[:])
	o.Retry, o.Since = d.Bool(), d.Uint()
	o.KeepExpiry = fields > opFields && d.Bool()
	return o
}

func encodeBound(e *wire.Encoder, n *int64) {
	if n == nil {
		e.Array(0)
		return
	}
	e.Array(1)
	e.Int(*n)
}

func decodeBound(d *wire.Decoder) *int64 {
	if d.Array(1) == 0 {
		return nil
	}
	return new(d.Int())
}

func (v *Versions) encode(e *wire.Encoder) {
	if v == nil {
		e.Array(0)
		return
	}
	e.Array(1 + len(v.List))
	e.Bool(v.Any)
	for _, version := range v.List {
		e.Uint(version)
	}
}

func decodeVersions(d *wire.Decoder) *Versions {
	n := d.Array(1 + MaxVersions)
	if n == 0 {
		return nil
	}
	v := &Versions{Any: d.Bool()}
	for range n - 1 {
		v.List = append(v.List, d.Uint())
	}
	return v
}

// Encode appends the answer to e.
func (a *Answer) Encode(e *wire.Encoder) {
	e.Array(10)
	e.Uint(uint64(a.Verdict))
	e.Bool(a.Found)
	e.Uint(a.Version)
	e.Uint(a.Fence)
	e.Int(a.Number)
	e.Bool(a.Repeated)
	e.Raw(a.Value)
	e.String(a.ContentType)
	e.Int(a.Expiry)
	e.Int(a.Modified)
}

// DecodeAnswer reads an answer. Its value aliases the decoder's input. Errors stick to d.
func DecodeAnswer(d *wire.Decoder) Answer {
	d.ArrayOf(10)
	return Answer{
		Verdict: Verdict(d.Count(int(Unknown))), Found: d.Bool(), Version: d.Uint(), Fence: d.Uint(), Number: d.Int(), Repeated: d.Bool(),
		Value: d.Raw(maxValue), ContentType: d.String(maxContentType), Expiry: d.Int(), Modified: d.Int(),
	}
}
