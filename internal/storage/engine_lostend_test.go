package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// badger's tables may refer to the end of a journal that a power cut has taken. The store does not mistake later writes for that end.
func TestWritesAfterALostEnd(t *testing.T) {
	const keys = 20
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Durability: OS, Partitions: 4})
	old := func(i int) replica.Key { return replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint("old", i)} }
	later := func(i int) replica.Key { return replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint("new", i)} }
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "first"}, noise("v", 1000))
	end := s.journal.at.end.Load()
	for i := range keys {
		put(t, s, old(i), noise("v", 1000))
	}
	if err := s.flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	copyDir(t, path, image)
	if err := os.Truncate(filepath.Join(image, journalName, segmentName(s.journal.at.id)), end); err != nil {
		t.Fatal(err)
	}
	s, _ = openTest(t, image, Options{Durability: OS, Partitions: 4, CacheBytes: -1})
	for i := range keys {
		put(t, s, later(i), noise("w", 1000))
	}
	for i := range keys { // as peers heal them
		if _, err := s.Merge(t.Context(), old(i), peerObject(7, 1, "healed"), replica.MergeOptions{Heal: true}); err != nil {
			t.Fatal(err)
		}
	}
	endSegment(t, s)
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "next"}, "v") // so that a crash does not need the segment any more
	collectAll(t, s)
	for i := range keys {
		if _, err := s.Get(later(i)); err != nil {
			t.Errorf("%v was written after the power cut: %v", later(i), err)
		}
	}
}

// A bit that is damaged in the last commit before a crash costs one record, if badger has the commit in a table.
func TestDamagedLastCommitThatBadgerKnows(t *testing.T) {
	const keys = 200
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 4})
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "first"}, "v")
	putTogether(t, s, keys)
	damaged := extentOfKey(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "50"})
	if err := s.flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	copyDir(t, path, image)
	flipBit(t, filepath.Join(image, journalName, segmentName(damaged.Segment)), int64(damaged.Offset)+500)
	s, _ = openTest(t, image, Options{Partitions: 4})
	unread := 0
	for i := range keys {
		if st, err := s.Get(replica.Key{Partition: 1, Bucket: "b", Key: fmt.Sprint(i)}); err != nil || !st.Found || st.Incomplete {
			unread++
		}
	}
	if unread != 1 {
		t.Errorf("%d records cannot be read, one bit is damaged", unread)
	}
}
