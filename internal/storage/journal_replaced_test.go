package storage

import (
	"errors"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"

	"pgregory.net/rapid"

	"github.com/dunlindb/dunlin/vclock"

	"github.com/dunlindb/dunlin/internal/proof/property"
)

func TestReplacedPlaces(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		// Places as they are in a segment: one payload ends before the next begins.
		var places []uint32
		at := uint32(segmentHeader + frameHeader + changeHeader)
		for range rapid.IntRange(1, 50).Draw(t, "records") {
			places = append(places, at)
			at += journalLeast + uint32(rapid.IntRange(0, 3*replacedPage).Draw(t, "more"))
		}
		var r replaced
		noted := map[uint32]bool{}
		for range rapid.IntRange(0, 50).Draw(t, "replaced") {
			p := rapid.SampledFrom(places).Draw(t, "place")
			r.add(p)
			noted[p] = true
		}
		for _, p := range places {
			if r.has(p) != noted[p] {
				t.Fatalf("%d: %v", p, r.has(p))
			}
		}
	})
}

// What a commit that failed would have replaced is still needed.
func TestCollectionAfterAFailedCommit(t *testing.T) {
	var f faults
	s, _ := openTest(t, t.TempDir(), Options{Partitions: 4, Commit: f.commit})
	k, gone := replica.Key{Partition: 1, Bucket: "b", Key: "k"}, replica.Key{Partition: 1, Bucket: "b", Key: "gone"}
	value := noise("v", 1000)
	put(t, s, k, value)
	put(t, s, gone, value)
	old := s.journal.at
	f.set(func(func() error) error { return errDisk })
	if _, _, err := s.Mint(t.Context(), k, vclock.Write{Value: []byte(noise("w", 1000))}, nil); !errors.Is(err, ErrCommit) {
		t.Fatal(err)
	}
	f.set(nil)
	endSegment(t, s)
	put(t, s, gone, value+value)
	collectAll(t, s)
	if (*s.journal.segments.Load())[old.id] != nil {
		t.Error("not collected")
	}
	r, err := s.Get(k)
	if err != nil || len(r.Record.Object.Siblings) != 1 || string(r.Record.Object.Siblings[0].Value) != value {
		t.Errorf("%v, %v", r, err)
	}
}
