package record

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/vclock"
)

func goldenRecord() (replica.Key, vclock.Record) {
	a := vclock.Actor{Node: [16]byte{7}, Birth: vclock.Birth{Millis: 1, Rand: 7}}
	b := vclock.Actor{Node: [16]byte{9}, Birth: vclock.Birth{Millis: 1, Rand: 9}}
	o := vclock.Object{
		Context: vclock.VersionVector{{Actor: a, Counter: 3}, {Actor: b, Counter: 1}},
		Siblings: []vclock.Sibling{
			{Dot: vclock.Dot{Actor: a, Counter: 3}, Stamp: 1, Value: []byte("value"), ContentType: "text/plain", Expiry: 1_900_000_000_000},
			{Dot: vclock.Dot{Actor: b, Counter: 1}, Stamp: 1 << 30, Deleted: true, ID: vclock.WriteID{Key: [16]byte{1}, Body: [16]byte{2}, Client: true}},
		},
		Retired: []vclock.Retired{{ID: vclock.WriteID{Key: [16]byte{3}, Client: true}, At: 1_800_000_000_000}},
	}
	own := vclock.Own{Actor: a, Counter: 3, Incarnation: 0x0102030405060708}
	return replica.Key{Partition: 513, Bucket: "bücket", Key: "a\x00\xff"}, vclock.Record{Object: o, Own: own}
}

func encodeObject(o vclock.Object) []byte {
	e := wire.NewEncoder()
	defer e.Free()
	o.Encode(e)
	return e.Copy()
}

// readGolden reads a file of hexadecimal digits. The files pin a released format and never change.
func readGolden(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	b, err := hex.DecodeString(strings.ReplaceAll(string(text), "\n", ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func checkGolden(t *testing.T, name string, got []byte) {
	t.Helper()
	if want := readGolden(t, name); !bytes.Equal(got, want) {
		t.Errorf("%s: the format on the disk has changed:\n%x\nwant:\n%x", name, got, want)
	}
}

func TestRecordGolden(t *testing.T) {
	k, r := goldenRecord()
	payload := encodeObject(r.Object)
	h := NewHeader(r, r.Digest(k.Bucket, k.Key), true)
	h.Size = len(payload)
	record := h.Encode(EncodeKey(k), payload)
	checkGolden(t, "key.hex", EncodeKey(k))
	checkGolden(t, "record.hex", record)
	h.Journaled, h.Size = true, 2<<20
	ref := Reference{Location: Location{Segment: 5, Offset: 4}, Sum: 6}.Encode()
	checkGolden(t, "journaled.hex", h.Encode(EncodeKey(k), ref[:]))

	got, body, err := Decode(EncodeKey(k), record)
	if err != nil {
		t.Fatal(err)
	}
	o, err := DecodeObject(body)
	if err != nil {
		t.Fatal(err)
	}
	if !o.Equal(r.Object) || got.Own != r.Own || !got.Incomplete || got.Digest != r.Digest(k.Bucket, k.Key) {
		t.Errorf("read %+v %+v, want %+v", got, o, r)
	}
	if want := (replica.Life{Expiry: 1_900_000_000_000}); got.Life != want {
		t.Errorf("life %+v, want %+v", got.Life, want)
	}
	if want := (replica.Life{Deleted: true}); got.Winner != want {
		t.Errorf("winner %+v, want %+v", got.Winner, want)
	}
	if back, err := DecodeKey(EncodeKey(k)); err != nil || back != k {
		t.Errorf("key %+v %v, want %+v", back, err, k)
	}
}

func TestLife(t *testing.T) {
	dead := vclock.Sibling{Deleted: true, Expiry: 9}
	early, late, forever := vclock.Sibling{Expiry: 5}, vclock.Sibling{Expiry: 7}, vclock.Sibling{}
	for _, c := range []struct {
		siblings []vclock.Sibling
		want     replica.Life
	}{
		{nil, replica.Life{Deleted: true}},
		{[]vclock.Sibling{dead, dead}, replica.Life{Deleted: true}},
		{[]vclock.Sibling{late, dead, early}, replica.Life{Expiry: 7}},
		{[]vclock.Sibling{early, forever, late}, replica.Life{}},
	} {
		if got := LifeOf(c.siblings); got != c.want {
			t.Errorf("lifeOf(%v) = %+v, want %+v", c.siblings, got, c.want)
		}
	}
}

func FuzzDecodeRecord(f *testing.F) {
	k, r := goldenRecord()
	payload := encodeObject(r.Object)
	h := NewHeader(r, r.Digest(k.Bucket, k.Key), false)
	h.Size = len(payload)
	f.Add(h.Encode(EncodeKey(k), payload), false)
	f.Add(h.Encode(EncodeKey(k), payload), true)
	h.Journaled, h.Size = true, 2<<20
	ref := Reference{Location: Location{Segment: 1, Offset: 4}, Sum: 2}.Encode()
	f.Add(h.Encode(EncodeKey(k), ref[:]), true)
	f.Fuzz(func(t *testing.T, b []byte, seal bool) {
		key := EncodeKey(k)
		if seal && len(b) >= HeaderSize { // get past the checksum
			copy(b, recordMagic)
			binary.BigEndian.PutUint64(b[recordSum:], recordChecksum(key, b))
		}
		h, payload, err := Decode(key, b)
		if err != nil {
			if !errors.Is(err, ErrCorrupt) {
				t.Fatal(err)
			}
			return
		}
		if got := h.Encode(key, payload); !bytes.Equal(got, b) {
			t.Fatalf("encoded again:\n%x\nwas:\n%x", got, b)
		}
		if h.Journaled {
			if ref, err := DecodeReference(payload); err == nil {
				if again := ref.Encode(); !bytes.Equal(again[:], payload) {
					t.Fatal("reference differs")
				}
			}
			return
		}
		if o, err := DecodeObject(payload); err == nil {
			again, err := DecodeObject(encodeObject(o))
			if err != nil || !again.Equal(o) {
				t.Fatalf("object read back: %v", err)
			}
		}
	})
}
