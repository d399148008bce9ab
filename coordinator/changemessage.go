package coordinator

import (
	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// EndpointChange coordinates a typed write that another node forwards. It is apart from EndpointPut so that a node of an earlier
// release refuses the message, and does not store a change as a value. The reply is that of EndpointPut.
const EndpointChange = "kv.change"

const (
	changeFields = 6 // without keepExpiry, which is written only if it is set: release 0.3 refuses a message with that field
	nameFields   = 4
	maxNames     = 4096 // of a session, for one key
)

// forwarding returns the endpoint and the body that forward a write.
func (m *putMessage) forwarding(s vclock.Scope) (endpoint string, body []byte) {
	t := m.req.typed
	if t == nil {
		return EndpointPut, m.encode(s)
	}
	e := wire.NewEncoder()
	defer e.Free()
	if t.keepExpiry {
		e.Array(changeFields + 1)
	} else {
		e.Array(changeFields)
	}
	e.Uint(messageVersion)
	e.Raw(m.encode(s))
	e.Raw(t.change.Encode())
	e.Bool(t.inSession)
	e.Uint(uint64(t.hears))
	e.Array(nameFields * len(t.seen))
	for _, n := range t.seen {
		e.Uint(n.Key)
		e.Uint(n.Actor)
		e.Uint(n.Counter)
		e.Uint(uint64(n.Late))
	}
	if t.keepExpiry {
		e.Bool(true)
	}
	return EndpointChange, e.Copy()
}

func decodeChange(b []byte, scope func(bucket, key string) vclock.Scope) (putMessage, error) {
	d := wire.NewDecoder(b)
	fields := d.Array(changeFields + 1)
	if fields < changeFields || d.Uint() != messageVersion {
		d.Fail("unknown version")
	}
	put, change := d.Raw(len(b)), d.Raw(len(b))
	t := &typedWrite{inSession: d.Bool(), hears: session.Hears(d.Count(int(session.All)))}
	n := d.Array(nameFields * maxNames)
	if n%nameFields != 0 {
		d.Fail("odd names")
	}
	for i := 0; i < n/nameFields && d.Err() == nil; i++ {
		t.seen = append(t.seen, session.Name{Key: d.Uint(), Actor: d.Uint(), Counter: d.Uint(), Late: d.Count(max(ring.MaxN, session.OnlyHints))})
	}
	t.keepExpiry = fields > changeFields && d.Bool()
	if err := d.Done(); err != nil {
		return putMessage{}, err
	}
	m, err := decodePut(put, scope)
	if err != nil {
		return putMessage{}, err
	}
	m.req.typed = t
	t.change, err = crdt.DecodeChange(change)
	return m, err
}
