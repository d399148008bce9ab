package storage

import (
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/vclock"
)

func TestRecentLeavesOutARecordOnlyIfItsNotesAreKnown(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Durability: OS, CacheBytes: 1 << 20, Partitions: 4})
	k := replica.Key{Bucket: "b", Key: "k"}
	for i := range byte(10) {
		w := vclock.Write{Value: []byte("v"), LastWriteWins: true, ID: vclock.WriteID{Key: [16]byte{i}, Client: true}}
		if _, _, err := s.Mint(t.Context(), k, w, nil); err != nil {
			t.Fatal(err)
		}
	}
	held := get(t, s, k)
	check := func(name string, known vclock.Digest, same bool) {
		t.Helper()
		got, found := s.Recent(k, known, false)
		if !found || got.Digest != held.Digest || got.SameNotes != same || got.Record.IsZero() != same {
			t.Errorf("%s: found %v, %+v", name, found, got)
		}
		if whole := (replica.Copy{Digest: held.Digest, Object: get(t, s, k).Record.Object}); whole.Is(known) != same {
			t.Errorf("%s: the whole copy compares differently", name)
		}
	}
	notes := held.Record.Retired
	later, other := slices.Clone(notes), held.Digest
	later[0].At++
	other[15]++
	check("the same notes", replica.WithNotes(held.Digest, notes), true)
	check("fewer notes", replica.WithNotes(held.Digest, notes[1:]), false)
	check("a later note", replica.WithNotes(held.Digest, later), false)
	check("another object", replica.WithNotes(other, notes), false)
	check("no digest", vclock.Digest{}, false)

	one := vclock.Retired{ID: vclock.WriteID{Key: [16]byte{99}, Client: true}, At: notes[0].At}
	more := vclock.Merge(held.Record.Object, vclock.Object{Retired: []vclock.Retired{one}})
	mergeObject(t, s, k, more)
	check("the notes before a merge", replica.WithNotes(held.Digest, notes), false)
	check("the notes after a merge", replica.WithNotes(held.Digest, more.Retired), true)
}
