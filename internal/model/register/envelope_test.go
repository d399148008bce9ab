package register

import (
	"encoding/hex"
	"reflect"
	"testing"
)

var example = state{
	value: []byte("v"), version: 513, fence: 256, modified: 5,
	notes: [2][]note{nil, {{ID{[16]byte{1}, [8]byte{2}}, 513, 5, OutOfBounds, true, 512, 256, -3, 9}}},
}

// Both forms are stored, so they must not change.
func TestStoredForms(t *testing.T) {
	const want = "9701cd0201cd01000590919ac41001000000000000000000000000000000c4080200000000000000cd02010502c3cd0200cd0100fd09c40176"
	if got := hex.EncodeToString(example.envelope()); got != want {
		t.Errorf("envelope %s", got)
	}
	if got, err := openEnvelope(example.envelope()); err != nil || !reflect.DeepEqual(got, example) {
		t.Errorf("%+v, %v", got, err)
	}
	op := Op{Kind: Add, Delta: -3, Min: new(int64), Match: &Versions{List: []uint64{256}}}
	op.Identify("order-17")
	if got := hex.EncodeToString(append(op.ID.Key[:], op.ID.Request[:]...)); got != "72a90ea3da8b5dd01bde2f27314e02e2e840731e5b06ac29" {
		t.Errorf("id %s", got)
	}
}

func TestEnvelopeIsBounded(t *testing.T) {
	k := newKey(t)
	k.others(200, false)
	k.others(200, true)
	if size := len(k.object.Siblings[0].Value); size > 8<<10 {
		t.Errorf("%d bytes", size)
	}
	s := state{version: 1, notes: [2][]note{make([]note, maxNotes+1)}}
	if _, err := openEnvelope(s.envelope()); err == nil {
		t.Error("too many notes are read")
	}
}

func FuzzEnvelope(f *testing.F) {
	f.Add(example.envelope())
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := openEnvelope(b)
		if err != nil {
			return
		}
		if again, err := openEnvelope(s.envelope()); err != nil || !reflect.DeepEqual(again, s) {
			t.Errorf("%+v became %+v, %v", s, again, err)
		}
		s.found = true
		p := Proposer{Op: retry(add("key"), 0)}
		if _, err := stateOf(p.Propose(256, Found{state: s}).Object); err != nil {
			t.Errorf("the next state cannot be read: %v", err)
		}
	})
}
