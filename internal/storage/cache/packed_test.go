package cache

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/property"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

func drawActor(t *rapid.T) vclock.Actor {
	return vclock.Actor{
		Node:  [16]byte{byte(rapid.IntRange(1, 5).Draw(t, "node"))},
		Birth: vclock.Birth{Millis: rapid.Uint64Range(1, 3).Draw(t, "birth"), Rand: rapid.Uint64().Draw(t, "random")},
	}
}

func drawID(t *rapid.T) vclock.WriteID {
	return vclock.WriteID{Key: [16]byte{rapid.Byte().Draw(t, "id")}, Body: [16]byte{15: rapid.Byte().Draw(t, "body")}, Client: rapid.Bool().Draw(t, "client")}
}

// drawMemory draws any object that a replica may hold, with what an outline has of it.
func drawMemory(t *rapid.T) (o, outline vclock.Object) {
	for range rapid.IntRange(0, 6).Draw(t, "dots") {
		o.Context = o.Context.With(vclock.Dot{Actor: drawActor(t), Counter: rapid.Uint64Range(1, 1<<20).Draw(t, "counter")})
	}
	outline.Context = o.Context
	for _, d := range o.Context {
		if rapid.Bool().Draw(t, "no sibling") {
			continue
		}
		s := vclock.Sibling{
			Dot: vclock.Dot{Actor: d.Actor, Counter: rapid.Uint64Range(1, d.Counter).Draw(t, "dot")}, Stamp: vclock.Stamp(rapid.Uint64().Draw(t, "stamp")),
			Value: []byte("value"), ContentType: "text/plain", ID: drawID(t),
			Expiry: rapid.SampledFrom([]int64{0, 5, 1 << 42}).Draw(t, "expiry"), Deleted: rapid.Bool().Draw(t, "deleted"),
		}
		o.Siblings = append(o.Siblings, s)
		s.Value, s.ContentType = nil, ""
		if !s.ID.Client {
			s.ID = vclock.WriteID{}
		}
		outline.Siblings = append(outline.Siblings, s)
	}
	for i := range rapid.IntRange(0, 6).Draw(t, "retired") {
		o.Retired = append(o.Retired, vclock.Retired{ID: vclock.WriteID{Key: [16]byte{byte(i)}, Client: true}, At: rapid.Int64().Draw(t, "at")})
	}
	outline.Retired = o.Retired
	return o, outline
}

func TestPackedRecordsAreWhatTheyWere(t *testing.T) {
	n := newNumbering()
	property.Check(t, func(t *rapid.T) {
		o, want := drawMemory(t)
		r := vclock.Record{Object: o}
		switch own := rapid.IntRange(0, 2).Draw(t, "own"); {
		case own == 1 && len(o.Context) > 0:
			r.Own = vclock.Own{Actor: o.Context[0].Actor, Counter: o.Context[0].Counter, Incarnation: rapid.Uint64().Draw(t, "incarnation")}
		case own == 2:
			r.Own = vclock.Own{Actor: drawActor(t), Counter: 7, Incarnation: 8}
		}
		h := record.NewHeader(r, vclock.Digest{rapid.Byte().Draw(t, "digest"), 15: 1}, false)
		h.Worn = rapid.Bool().Draw(t, "worn")
		h.Winner.Expiry = rapid.Int64().Draw(t, "expiry")
		payload := []byte("small")
		if h.Journaled = rapid.Bool().Draw(t, "in the journal"); h.Journaled {
			ref := record.Reference{Location: record.Location{Segment: 1, Offset: 2}, Sum: 3}.Encode()
			payload = ref[:]
		}
		h.Size = len(payload)
		got, outline := n.unpack(n.pack([]byte("before")[:0], h, payload, &o))
		if got.Header != h || string(got.Payload) != string(payload) {
			t.Fatalf("%+v, want %+v with %q", got, h, payload)
		}
		if (len(outline) > 0) != h.Journaled {
			t.Fatalf("an outline of %d bytes", len(outline))
		}
		if !h.Journaled {
			return
		}
		if (got.WithNotes == replica.WithNotes(h.Digest, o.Retired)) != o.MayLackNotes() {
			t.Fatalf("%d notes give the digest %x", len(o.Retired), got.WithNotes)
		}
		got2 := n.object(outline, h.Own)
		if len(got2.Context) == 0 {
			got2.Context = nil
		}
		if len(got2.Siblings) == 0 {
			got2.Siblings = nil
		}
		if !reflect.DeepEqual(got2, want) {
			t.Fatalf("outline\n%+v, want\n%+v", got2, want)
		}
		if bare, outline := n.unpack(n.pack(nil, h, payload, nil)); bare.Header != h || len(outline) != 0 {
			t.Fatalf("without an outline: %+v, want %+v", bare, h)
		}
	})
}

// What most records take in memory. It is what --cache is divided by (docs/configuration.md).
func TestHowMuchMemoryARecordTakes(t *testing.T) {
	actors := []vclock.Actor{{Node: [16]byte{1}, Birth: vclock.Birth{Millis: 1, Rand: 1}}, {Node: [16]byte{2}, Birth: vclock.Birth{Millis: 1, Rand: 1}}}
	o := vclock.Object{
		Context:  vclock.VersionVector{{Actor: actors[0], Counter: 200}, {Actor: actors[1], Counter: 200}},
		Siblings: []vclock.Sibling{{Dot: vclock.Dot{Actor: actors[0], Counter: 200}, Value: make([]byte, 1024), Stamp: 1}},
	}
	h := record.NewHeader(vclock.Record{Object: o, Own: vclock.Own{Actor: actors[0], Counter: 200, Incarnation: 1}}, vclock.Digest{1}, false)
	h.Size, h.Journaled = 1200, true
	key := record.EncodeKey(replica.Key{Partition: 1, Bucket: "bench", Key: "key-000000000001"})
	a := newArena(1 << 20)
	_, hash := hashOf(key)
	a.set(key, newNumbering().pack(nil, h, make([]byte, record.ReferenceSize), &o), hash, true)
	if n := a.find(key, hash).units()*arenaUnit + arenaIndex; n > 170 {
		t.Errorf("%d bytes", n)
	} else {
		t.Logf("%d bytes", n)
	}
}

// A write that keeps no sibling comes to the same by the outline as by the whole object.
func TestTheOutlineIsEnough(t *testing.T) {
	limits := vclock.DefaultLimits(1 << 20)
	limits.Siblings, limits.Clock = 3, 5
	enough := 0
	property.Check(t, func(t *rapid.T) {
		o, outline := drawMemory(t)
		same := func(whole, byOutline vclock.Object, err1, err2 error) {
			if err2 != nil || KeepsAny(byOutline, outline) {
				return // then the whole object is read
			}
			if enough++; err1 != nil || !reflect.DeepEqual(whole, byOutline) {
				t.Fatalf("%+v %v\nby the outline %+v", whole, err1, byOutline)
			}
		}
		w := vclock.Write{Value: []byte("new"), ID: drawID(t), LastWriteWins: rapid.Bool().Draw(t, "lww")}
		if rapid.Bool().Draw(t, "knows all") {
			w.Context = vclock.Context{Vector: o.Context}
		}
		m := vclock.Minter{Node: [16]byte{1}, Incarnation: 1, Now: 1 << 41, Stamp: 1 << 60, Limits: limits, Birth: func() vclock.Birth { return vclock.Birth{Millis: 9} }}
		whole, err1 := m.Mint(vclock.Record{Object: o}, w)
		byOutline, err2 := m.Mint(vclock.Record{Object: outline}, w)
		same(whole.Record.Object, byOutline.Record.Object, err1, err2)
		dot := vclock.Dot{Actor: vclock.Actor{Node: [16]byte{9}, Birth: vclock.Birth{Millis: 1, Rand: 9}}, Counter: 1}
		other := vclock.Object{Context: vclock.VersionVector{dot}, Siblings: []vclock.Sibling{{Dot: dot, Value: []byte("peer's"), Stamp: 1}}}
		peer := vclock.Merge(o, other)
		if rapid.Bool().Draw(t, "replaces") {
			peer.Siblings = other.Siblings
		}
		same(vclock.Merge(o, peer), vclock.Merge(outline, peer), nil, nil)
	})
	if enough == 0 {
		t.Error("the outline was never enough")
	}
}
