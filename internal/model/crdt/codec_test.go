package crdt

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/vclock"
)

func TestFormatsAreThoseOfTheGoldenFiles(t *testing.T) {
	a, b := vclock.Actor{Node: [16]byte{1}, Birth: vclock.Birth{Millis: now, Rand: 7}}, vclock.Actor{Node: [16]byte{2}}
	s := state{
		rows:     []row{{actor: a, from: 2, to: 5, sum: -9, cutTo: 3, cutSum: 4}},
		entries:  []entry{{path: "a\x00", value: object, stamp: 11}, {path: "a\x00b\x00", value: "1.50", stamp: 12, dot: vclock.Dot{Actor: a, Counter: 4}}},
		receipts: []receipt{{request: requestID{1 << 60, 1 << 30}, stamp: 12, dot: vclock.Dot{Actor: a, Counter: 4}, amount: -13, void: true}},
		hasBase:  true, base: 100, folded: []vclock.Actor{b},
	}
	settled := s
	settled.rows = []row{{actor: a, from: 2, to: 5, sum: -9, cutTo: 3, cutSum: -9, voidTo: 4}, {actor: a, from: 7, to: 7, sum: 1}}
	for file, got := range map[string][]byte{
		"testdata/state.v2.hex":  settled.encode(),
		"testdata/state.v1.hex":  s.encode(),
		"testdata/change.v1.hex": patch(`{"a":{"b":1.50},"c":null}`).Change.Encode(),
	} {
		if want := strings.TrimSpace(string(must(os.ReadFile(file)))); hex.EncodeToString(got) != want {
			t.Errorf("%s: got %x", file, got)
		}
	}
	for _, want := range []state{s, settled} {
		if back := must(decodeState(Document, want.encode())); !reflect.DeepEqual(back, want) {
			t.Errorf("decoded as %+v", back)
		}
	}
}

func TestDamagedStatesAreRefused(t *testing.T) {
	states := reachable(1, Document)
	whole := states[len(states)-1]
	bad := [][]byte{
		append(bytes.Clone(whole), 0),
		append([]byte{whole[0], 0}, whole[2:]...),
		append([]byte{whole[0], settledVersion}, whole[2:]...),
		append([]byte{whole[0], settledVersion + 1}, whole[2:]...),
		append([]byte{whole[0], settledVersion}, new(state).encode()[2:]...),
		(&state{rows: []row{{actor: vclock.Actor{Node: [16]byte{1}}, from: 1, to: 3, voidTo: 4}}}).encode(),
		(&state{rows: []row{{actor: vclock.Actor{Node: [16]byte{1}}, from: 1, to: 3, cutTo: 2, voidTo: 2}}}).encode(),
		{0x98, stateVersion, 0xdd, 0x00, 0x30, 0x00, 0x00}, // claims a million actors
		(&state{entries: []entry{{path: "b\x00", value: "1"}, {path: "a\x00", value: "1"}}}).encode(),
		(&state{entries: []entry{{path: "a\x00", value: "{"}}}).encode(),
		(&state{entries: []entry{{path: "a", value: "1"}}}).encode(),
		(&state{entries: []entry{{path: strings.Repeat("a\x00", MaxDepth+1), value: "1"}}}).encode(),
	}
	for n := range whole {
		bad = append(bad, whole[:n])
	}
	for _, b := range bad {
		if _, err := decodeState(Document, b); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%x: %v", b, err)
		}
	}
}

// FuzzDecodeState checks that whatever decodes can be joined, shown as JSON, and stored again.
func FuzzDecodeState(f *testing.F) {
	for _, kind := range types {
		states := reachable(1, kind)
		f.Add(states[3], states[5])
	}
	f.Add(must(hex.DecodeString(strings.TrimSpace(string(must(os.ReadFile("testdata/state.v2.hex")))))), reachable(3, Document)[5])
	for _, b := range reachable(3, Counter) {
		f.Add(b, b)
	}
	f.Fuzz(func(t *testing.T, a, b []byte) {
		for _, kind := range types {
			var states []state
			for _, encoded := range [][]byte{a, b} {
				if s, err := decodeState(kind, encoded); err == nil {
					states = append(states, s)
				}
			}
			s := join(states)
			s.standing([]part{{&vclock.Sibling{Deleted: true}, state{}}, {new(vclock.Sibling), s}}) // must end
			s.dropStranded()
			s.settle(now, 1)
			if text := s.appendJSON(nil, kind); !json.Valid(text) {
				t.Fatalf("%s shows as %s", kind, text)
			}
			if _, err := decodeState(kind, s.encode()); err != nil {
				t.Fatalf("%s: the join does not decode: %v", kind, err)
			}
		}
	})
}

// FuzzDecodeChange checks that whatever decodes leaves a state that decodes.
func FuzzDecodeChange(f *testing.F) {
	for _, w := range []Write{add(-3), put(Counter, "4"), put(Set, `["a","b"]`), patch(`{"a":{"b":null,"c":[1]}}`), {Change: Delete(Set)}} {
		f.Add(w.Change.Encode())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := DecodeChange(b)
		if err != nil {
			return
		}
		r := newReplica(1)
		if _, err := r.apply(Write{Change: c}); err != nil {
			return
		}
		if _, err := decodeState(c.typ, r.Siblings[0].Value); err != nil {
			t.Fatal(err)
		}
	})
}
