package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/ring"
)

// The deletion of a delivered hint is in a table, behind the position that the tables have. A power cut takes its frame, which nobody has synced.
// The key is reaped. Then the manifest is cut short, and the journal brings the index as far as it was, but without the deletion.
func TestWhatOnlyTablesHadDoesNotGoBack(t *testing.T) {
	t.Parallel()
	for _, cut := range []bool{false, true} {
		t.Run(fmt.Sprint("frame lost ", cut), func(t *testing.T) {
			o := Options{Partitions: 4, Durability: OS}
			k, target := replica.Key{Partition: 1, Bucket: "b", Key: "deleted"}, ring.NodeID{9}
			s, d := openTest(t, t.TempDir(), o)
			ack, err := s.PutHint(t.Context(), target, k, peerObject(7, 1, "secret"), 0)
			must(t, err)
			closeTest(t, s, d)
			before, err := os.ReadFile(filepath.Join(d.Path(), dataName, index.Manifest))
			must(t, err)
			s, d = openTest(t, d.Path(), o)
			name, synced := segmentName(s.journal.at.id), s.journal.at.end.Load()
			if deleted, err := s.DeleteHint(t.Context(), target, k, ack.Digest); err != nil || !deleted {
				t.Fatal(deleted, err)
			}
			must(t, s.flush(t.Context())) // as when the memtable is full
			path := killed(t, s, d)
			if cut {
				must(t, os.Truncate(filepath.Join(path, journalName, name), synced))
			}
			s, d = openTest(t, path, o)
			healAndReap(t, s, k)
			closeTest(t, s, d)
			wantRefusedOrNoHint(t, path, before, target)
		})
	}
}

// The same with a write. The peers find nothing to heal, since the tables have it.
func TestAWriteThatOnlyTablesHadIsNotMissed(t *testing.T) {
	o := Options{Partitions: 4, Durability: OS}
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	s, d := openTest(t, t.TempDir(), o)
	put(t, s, k, "old")
	closeTest(t, s, d)
	before, err := os.ReadFile(filepath.Join(d.Path(), dataName, index.Manifest))
	must(t, err)
	s, d = openTest(t, d.Path(), o)
	name, synced := segmentName(s.journal.at.id), s.journal.at.end.Load()
	put(t, s, k, "new")
	must(t, s.flush(t.Context()))
	path := killed(t, s, d)
	must(t, os.Truncate(filepath.Join(path, journalName, name), synced))
	s, d = openTest(t, path, o)
	if got := get(t, s, k).Record.Siblings[0].Value; string(got) != "new" {
		t.Fatalf("the tables have %q", got)
	}
	m, since := s.Marks(1)
	must(t, s.ClearMark(t.Context(), 1, m, since))
	closeTest(t, s, d)
	if s = wantRefusedOrNoHint(t, path, before, ring.NodeID{9}); s != nil {
		wantValueOrDoubt(t, s, k, "new")
	}
}

// Without fsync, a start cannot tell a kill from a power cut that has taken frames which the tables have.
func TestLogAfterAKillWithTablesAhead(t *testing.T) {
	for _, durability := range []Durability{Fsync, OS} {
		t.Run(durability.String(), func(t *testing.T) {
			o := Options{Durability: durability}
			s, d := openTest(t, t.TempDir(), o)
			startLog(t, s)
			at := logEnd(t, s)
			put(t, s, logKey("1"), "v")
			must(t, s.flush(t.Context()))
			s, _ = openTest(t, killed(t, s, d), o)
			startLog(t, s)
			if durability == Fsync {
				wantLog(t, s, at, "1")
			} else {
				wantRefusal(t, s, replica.LogScan{From: at}, replica.ErrLogRun)
			}
		})
	}
}
