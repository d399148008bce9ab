package storage

import (
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/record"
)

// A key was deleted and a hint delivered, and then the tombstone removed for good. Whatever is lost of the journal since then, the
// value does not come back.
func TestNoDamageBringsBackWhatWasReaped(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 4})
	s.inTables.Store(0)
	s.journal.collector.restFor = 0
	deleted, hinted := replica.Key{Partition: 1, Bucket: "b", Key: "deleted"}, replica.Key{Partition: 1, Bucket: "b", Key: "hinted"}
	put(t, s, deleted, "v")
	ack := putHint(t, s, nodeA, hinted, peerObject(7, 1, "v"))
	from := s.journal.at.end.Load()
	if gone, err := s.DeleteHint(t.Context(), nodeA, hinted, ack.Digest); !gone || err != nil {
		t.Fatal(gone, err)
	}
	tomb := tombstone(t, s, deleted)
	for _, c := range []struct {
		primary bool
		replica.Statement
	}{{true, tomb}, {false, replica.Statement{Key: hinted}}} {
		if said, err := s.Confirm(t.Context(), 1, c.primary, []replica.Statement{c.Statement}); err != nil || !said[0] {
			t.Fatalf("%v is not confirmed: %v", c.Key, err)
		}
	}
	if said := enter(t, s, 1, 5, true, tomb); !said[0] {
		t.Fatal("not confirmed when the round is entered")
	}
	if n, err := s.Remove(t.Context(), 1, 5, []replica.Statement{tomb}); n != 1 || err != nil {
		t.Fatal(n, err)
	}
	to := s.journal.at.end.Load()
	put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "last"}, "v")
	copyDir(t, path, image)
	journalDamage{extentInFile{segmentName(s.journal.at.id), from, to}, "zeros"}.apply(t, image)
	s, _ = openTest(t, image, Options{Partitions: 4})
	if mark, _ := s.Marks(1); mark != replica.MarkDamaged || !get(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "last"}).Found {
		t.Fatalf("mark %v", mark)
	}
	if err := s.EnterRounds(t.Context(), map[int]uint64{1: 5}); err != nil { // as the other replicas tell
		t.Fatal(err)
	}
	if st := get(t, s, deleted); st.Found && !record.LifeOf(st.Record.Siblings).Deleted {
		t.Errorf("the deleted value %q is back", st.Record.Siblings[0].Value)
	}
	if h := allHints(t, s, nodeA, 10, 0); len(h) > 0 {
		t.Errorf("the delivered hint is back: %+v", h)
	}
	if n := filepath.Base(s.journal.at.file.Name()); n == segmentName(1) {
		t.Errorf("commits go on in the damaged segment %s", n)
	}
}

// A node has dropped a partition, and says that it holds no record of a key. Damage does not bring back what it held: the tombstone of the key
// may be gone by then.
func TestNoDamageBringsBackWhatWasDropped(t *testing.T) {
	path, image := t.TempDir(), t.TempDir()
	s, d := openTest(t, path, Options{Partitions: 4})
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	put(t, s, k, "v")
	closeTest(t, s, d)
	s, _ = openTest(t, path, Options{Partitions: 4})
	_, version, err := s.readPosition()
	if err != nil {
		t.Fatal(err)
	}
	s.inTables.Store(version)
	from := s.journal.at.end.Load()
	if err := s.Drop(t.Context(), []int{1}); err != nil {
		t.Fatal(err)
	}
	to := s.journal.at.end.Load()
	if said, err := s.Confirm(t.Context(), 1, false, []replica.Statement{{Key: k}}); err != nil || !said[0] {
		t.Fatalf("not confirmed: %v", err)
	}
	put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "last"}, "v")
	copyDir(t, path, image)
	journalDamage{extentInFile{segmentName(s.journal.at.id), from, to}, "zeros"}.apply(t, image)
	s, _ = openTest(t, image, Options{Partitions: 4})
	if st := get(t, s, k); st.Found {
		t.Errorf("the value %q is back", st.Record.Siblings[0].Value)
	}
}

// The end of the journal is damaged, as after a crash, and only the missing names of buckets show that something is lost. The start that takes the
// names from the layout is killed before it has marked the partitions. The next one marks them.
func TestAKilledStartDoesNotForgetWhatLostNamesShow(t *testing.T) {
	path, image, killed := t.TempDir(), t.TempDir(), t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 4})
	from := s.journal.at.end.Load()
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "k"}, "v")
	if err := s.Number(t.Context(), []string{"b"}); err != nil {
		t.Fatal(err)
	}
	to := s.journal.at.end.Load()
	copyDir(t, path, image)
	journalDamage{extentInFile{segmentName(s.journal.at.id), from, to}, "zeros"}.apply(t, image)
	var commits atomic.Int32
	o := Options{Partitions: 4, Numbered: []string{"b"}, Commit: func(commit func() error) error {
		if commits.Add(1) == 2 { // after that of the names
			copyDir(t, image, killed)
		}
		return commit()
	}}
	openTest(t, image, o)
	o.Commit = nil
	s, _ = openTest(t, killed, o)
	checkMarks(t, s, map[int]replica.Mark{1: replica.MarkDamaged, 4 + 1: replica.MarkDamaged})
}
