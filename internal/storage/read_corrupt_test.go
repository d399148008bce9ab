package storage

import (
	"bytes"
	"encoding/hex"
	"errors"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

// A record must not become "not found", nor another record, whatever happens to its bytes.
func TestDamagedRecordIsCorrupt(t *testing.T) {
	t.Run("long", func(t *testing.T) { testDamagedRecord(t, FormatLong) })
	t.Run("short", func(t *testing.T) { testDamagedRecord(t, FormatShort) })
}

func testDamagedRecord(t *testing.T, format int) {
	s := openMemory(t, Options{Format: format})
	k, other := replica.Key{Partition: 1, Bucket: "b", Key: "k"}, replica.Key{Partition: 1, Bucket: "b", Key: "l"}
	_, ack := put(t, s, k, "some value")
	put(t, s, other, "another value")
	damage := map[string]func([]byte) []byte{
		"empty":      func([]byte) []byte { return []byte{} },
		"cut":        func(b []byte) []byte { return b[:len(b)-1] },
		"header cut": func(b []byte) []byte { return b[:record.LeastHeaderSize-1] },
		"longer":     func(b []byte) []byte { return append(b, 0) },
		"zeroes":     func(b []byte) []byte { return make([]byte, len(b)) },
	}
	for i := range record.HeaderSize + 20 {
		damage["bit of byte "+hex.EncodeToString([]byte{byte(i)})] = func(b []byte) []byte { b[i] ^= 0x10; return b }
	}
	n := s.Status().Corrupt
	for name, change := range damage {
		var good []byte
		edit(t, s, record.EncodeKey(k), func(b []byte) []byte { good = bytes.Clone(b); return change(b) })
		for what, read := range map[string]func(replica.Key) (Stored, error){"Get": s.Get, "Digest": s.Digest} {
			if st, err := read(k); !errors.Is(err, ErrCorrupt) || st.Found {
				t.Errorf("%s: %s = %+v, %v, want ErrCorrupt", name, what, st, err)
			}
		}
		if _, _, err := s.Mint(t.Context(), k, vclock.Write{}, nil); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: Mint: %v, want ErrCorrupt", name, err)
		}
		page, err := s.List(t.Context(), ListRequest{Partitions: []int{1}, Bucket: "b"})
		if err != nil || len(page.Entries) != 2 || !page.Entries[0].Corrupt || page.Entries[1].Corrupt {
			t.Errorf("%s: List = %+v, %v, want the first of two corrupt", name, page, err)
		}
		edit(t, s, record.EncodeKey(k), func([]byte) []byte { return good })
	}
	if got := s.Status().Corrupt - n; got < uint64(3*len(damage)) {
		t.Errorf("counted %d corrupt records, want at least %d", got, 3*len(damage))
	}
	if st := get(t, s, k); st.Digest != ack.Digest {
		t.Error("the restored record reads differently")
	}
	// The record of another key, whole as it is, is not this key's.
	var foreign []byte
	edit(t, s, record.EncodeKey(other), func(b []byte) []byte { foreign = bytes.Clone(b); return b })
	edit(t, s, record.EncodeKey(k), func([]byte) []byte { return foreign })
	if _, err := s.Get(k); !errors.Is(err, ErrCorrupt) {
		t.Errorf("record of another key: %v, want ErrCorrupt", err)
	}
}

func TestMergeOntoCorruptIsIncompleteUntilHealed(t *testing.T) {
	s := openMemory(t, Options{})
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	m, _ := put(t, s, k, "lost")
	edit(t, s, record.EncodeKey(k), func(b []byte) []byte { b[len(b)-1] ^= 1; return b })

	from := peerObject(7, 1, "peer")
	ack, err := s.Merge(t.Context(), k, from, replica.MergeOptions{})
	if err != nil || !ack.Changed || !ack.Object.Equal(from) {
		t.Fatalf("Merge onto corrupt = %+v, %v", ack, err)
	}
	st := get(t, s, k)
	if !st.Found || !st.Incomplete || !st.Record.Own.Actor.IsZero() {
		t.Errorf("after a merge onto corrupt: %+v, want found, incomplete, no own actor", st)
	}
	if d, err := s.Digest(k); err != nil || !d.Incomplete || d.Digest != st.Digest {
		t.Errorf("Digest = %+v, %v, want incomplete", d, err)
	}
	if _, _, err := s.Mint(t.Context(), k, vclock.Write{}, nil); !errors.Is(err, ErrIncomplete) {
		t.Errorf("Mint on incomplete: %v", err)
	}
	// A second peer's copy does not make it complete; what all others hold does, even if nothing else changes.
	if _, err := s.Merge(t.Context(), k, peerObject(8, 1, "second"), replica.MergeOptions{}); err != nil || !get(t, s, k).Incomplete {
		t.Errorf("after a second merge: %v, want still incomplete", err)
	}
	if ack, err := s.Merge(t.Context(), k, from, replica.MergeOptions{Heal: true}); err != nil || ack.Changed || get(t, s, k).Incomplete {
		t.Errorf("heal = %+v, %v, want unchanged and complete", ack, err)
	}
	again, _ := put(t, s, k, "new")
	if again.Dot.Actor == m.Dot.Actor {
		t.Error("an actor was continued on a record that was replaced")
	}
}

func TestHealOfAKeyThatNobodyHolds(t *testing.T) {
	s := openMemory(t, Options{})
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	put(t, s, k, "lost")
	edit(t, s, record.EncodeKey(k), func(b []byte) []byte { return b[:3] })
	if _, err := s.Merge(t.Context(), k, vclock.Object{}, replica.MergeOptions{Heal: true}); err != nil {
		t.Fatal(err)
	}
	for what, read := range map[string]func(replica.Key) (Stored, error){"Get": s.Get, "Digest": s.Digest} {
		if st, err := read(k); err != nil || st.Found || st.Digest != (vclock.Digest{}) {
			t.Errorf("%s = %+v, %v, want not found", what, st, err)
		}
	}
}
