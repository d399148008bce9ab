package paxos

import (
	"bytes"
	"fmt"
	"hash/crc32"

	"github.com/dunlindb/dunlin/internal/wire"
)

const (
	stateVersion   = 1 // of State on the disk
	messageVersion = 1 // of Request and Reply
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (s State) check() error {
	switch {
	case !s.Promised.IsZero() && !s.Promised.valid(), !s.Accepted.IsZero() && !s.Accepted.valid():
		return invalid("state: ballots %v and %v", s.Promised, s.Accepted)
	case s.Decided && !(s.Promised.IsZero() && s.Accepted.IsZero()):
		return invalid("state: decided, with a ballot")
	case s.Accepted.Compare(s.Promised) > 0:
		return invalid("state: accepted %v above promised %v", s.Accepted, s.Promised)
	case (s.Decided || !s.Accepted.IsZero()) != (len(s.Value) > 0):
		return invalid("state: value of %d bytes with accepted %v, decided %v", len(s.Value), s.Accepted, s.Decided)
	case len(s.Value) > MaxValue:
		return invalid("state: value of %d bytes, at most %d", len(s.Value), MaxValue)
	}
	return nil
}

// Encode returns the state as it goes to the disk, with its format's version and a checksum.
func (s State) Encode() []byte {
	var sum uint32
	b := wire.Marshal(s.fields(&sum)...)
	sum = crc32.Checksum(b[:len(b)-1], castagnoli) // of all before it; zero takes one byte
	return wire.Marshal(s.fields(&sum)...)
}

func (s *State) fields(sum *uint32) []any {
	return []any{stateVersion, &s.Epoch, &s.Promised, &s.Accepted, &s.Decided, wire.Max(MaxValue, &s.Value), sum}
}

// DecodeState reads what Encode wrote, byte for byte: anything else is an error, which wraps wire.ErrMalformed. An
// acceptor whose state cannot be read must not vote: it is not a fresh one.
func DecodeState(b []byte) (s State, err error) {
	var sum uint32
	if err := decode(b, s.fields(&sum), &s); err != nil {
		return State{}, err
	}
	if !bytes.Equal(s.Encode(), b) {
		return State{}, fmt.Errorf("%w: state with a wrong checksum", wire.ErrMalformed)
	}
	return s, nil
}

// Encode returns the request as it is sent.
func (r Request) Encode() []byte { return wire.Marshal(r.fields()...) }

func (r *Request) fields() []any {
	return []any{messageVersion, &r.Kind, &r.Epoch, &r.Ballot, wire.Max(MaxValue, &r.Value)}
}

// DecodeRequest reads a request. The value is a copy. Errors wrap wire.ErrMalformed.
func DecodeRequest(b []byte) (r Request, err error) {
	err = decode(b, r.fields(), &r)
	return r, err
}

// Encode returns the reply as it is sent.
func (r Reply) Encode() []byte { return wire.Marshal(r.fields()...) }

func (r *Reply) fields() []any {
	return []any{messageVersion, &r.Kind, &r.Epoch, &r.Ballot, &r.Promised, &r.Accepted, wire.Max(MaxValue, &r.Value)}
}

// DecodeReply reads a reply. The value is a copy. Errors wrap wire.ErrMalformed.
func DecodeReply(b []byte) (r Reply, err error) {
	err = decode(b, r.fields(), &r)
	return r, err
}

// decode reads fields of m, and refuses what nobody can have meant.
func decode(b []byte, fields []any, m interface{ check() error }) error {
	if err := wire.Unmarshal(b, fields...); err != nil {
		return err
	}
	if err := m.check(); err != nil {
		return fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	return nil
}
