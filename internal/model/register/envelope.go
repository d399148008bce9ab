package register

import (
	"errors"

	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/vclock"
)

// The value of the register's sibling, a tombstone's too, is an envelope: format, version, fence, time of the change, the notes
// of both kinds, and the client's bytes.
const (
	envelopeFormat = 1
	envelopeFields = 7
	noteFields     = 10
	maxValue       = 1 << 30
)

// siblingID is the write id of every sibling of a register.
var siblingID = [16]byte{15: 2}

var errNoSibling = errors.New("the register has a ballot and no state")

// accept returns the object that proposes the state with a ballot. It covers the siblings of other actors that were found.
func (s *state) accept(ballot uint64, now int64, foreign vclock.VersionVector) vclock.Object {
	o, dot := promiseOf(ballot), vclock.Dot{Actor: accepted, Counter: ballot}
	if o.Context = append(o.Context, dot); len(foreign) > 0 {
		o.Context = o.Context.Merge(foreign)
	}
	o.Siblings = []vclock.Sibling{{
		Dot: dot, Value: s.envelope(), ContentType: s.contentType, Stamp: vclock.StampAt(now), Expiry: s.expiry, Deleted: !s.found,
		// The reaper keeps a sibling with a client's id for an hour.
		ID: vclock.WriteID{Key: siblingID, Client: s.expiry != 0 || len(s.notes[0])+len(s.notes[1]) > 0},
	}}
	return o
}

func (s *state) envelope() []byte {
	e := wire.NewEncoder()
	defer e.Free()
	e.Array(envelopeFields)
	e.Uint(envelopeFormat)
	e.Uint(s.version)
	e.Uint(s.fence)
	e.Int(s.modified)
	for _, notes := range s.notes {
		e.Array(len(notes))
		for i := range notes {
			notes[i].encode(e)
		}
	}
	e.Raw(s.value)
	return e.Copy()
}

func (n *note) encode(e *wire.Encoder) {
	e.Array(noteFields)
	e.Raw(n.id.Key[:])
	e.Raw(n.id.Request[:])
	e.Uint(n.ballot)
	e.Int(n.at)
	e.Uint(uint64(n.verdict))
	e.Bool(n.found)
	e.Uint(n.version)
	e.Uint(n.fence)
	e.Int(n.number)
	e.Int(n.expiry)
}

func (n *note) decode(d *wire.Decoder) {
	d.ArrayOf(noteFields)
	d.Fixed(n.id.Key[:])
	d.Fixed(n.id.Request[:])
	n.ballot, n.at, n.verdict, n.found = d.Uint(), d.Int(), Verdict(d.Count(int(Overflow))), d.Bool()
	n.version, n.fence, n.number, n.expiry = d.Uint(), d.Uint(), d.Int(), d.Int()
}

// stateOf reads the state of a register. The value aliases the object.
func stateOf(o vclock.Object) (state, error) {
	for i := range o.Siblings {
		if sib := &o.Siblings[i]; sib.Dot.Actor == accepted {
			s, err := openEnvelope(sib.Value)
			s.found, s.contentType, s.expiry = !sib.Deleted, sib.ContentType, sib.Expiry
			return s, err
		}
	}
	if Ballot(o.Context) != 0 {
		return state{}, errNoSibling
	}
	return state{}, nil
}

func openEnvelope(b []byte) (s state, err error) {
	d := wire.NewDecoder(b)
	d.ArrayOf(envelopeFields)
	if format := d.Uint(); d.Err() == nil && format != envelopeFormat {
		d.Fail("envelope of an unknown format")
	}
	if s.version, s.fence, s.modified = d.Uint(), d.Uint(), d.Int(); d.Err() == nil && s.version == 0 {
		d.Fail("envelope without a version")
	}
	for kind := range s.notes {
		if n := d.Array(maxNotes); n > 0 {
			s.notes[kind] = make([]note, n)
		}
		for i := range s.notes[kind] {
			s.notes[kind][i].decode(d)
		}
	}
	s.value = d.Raw(maxValue)
	return s, d.Done()
}

// foreignOf returns the dots of siblings that are not the register's: plain writes from before the bucket became strong.
func foreignOf(o vclock.Object) (dots vclock.VersionVector) {
	for i := range o.Siblings {
		if dot := o.Siblings[i].Dot; dot.Actor != accepted {
			dots = dots.Merge(vclock.VersionVector{dot})
		}
	}
	return dots
}

// worthDropping is the least number of notes for which a resting key is written again.
const worthDropping = 4

// NotesEnd returns the Unix milliseconds from which an accept would drop all notes of a register with a value. It returns 0 if the
// notes are not worth an accept. It decodes no note.
func NotesEnd(o vclock.Object) int64 {
	for i := range o.Siblings {
		if sib := &o.Siblings[i]; sib.Dot.Actor == accepted && !sib.Deleted {
			d := wire.NewDecoder(sib.Value)
			d.ArrayOf(envelopeFields)
			_, _, _, _ = d.Uint(), d.Uint(), d.Uint(), d.Int()
			if d.Array(maxNotes) >= worthDropping {
				return sib.Stamp.Millis() + vclock.RetryWindow.Milliseconds() + 1
			}
		}
	}
	return 0
}
