package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
)

// A young node without fsync is killed. Its next start marks all partitions, and then cannot write dunlin.json. It closes the index, whose last
// table has the mark and no position. If that table overlaps no other, the first merge brings down only the table before it, which has a hint.
func TestTheLastTableOfAFailedStartRevivesNothing(t *testing.T) {
	t.Parallel()
	for _, fault := range []bool{false, true} {
		t.Run(fmt.Sprint("fault ", fault), func(t *testing.T) {
			untilTried(t, func(t *testing.T) bool { return failedStart(t, fault) })
		})
	}
}

func failedStart(t *testing.T, fault bool) (tried bool) {
	o := Options{Partitions: 4, Durability: OS, Logger: slog.New(slog.DiscardHandler), tune: smallMemTables}
	k, target := replica.Key{Partition: 1, Bucket: "b", Key: "k"}, ring.NodeID{9}
	s, d := openTest(t, t.TempDir(), o)
	hint := putHint(t, s, target, k, peerObject(7, 1, "secret"))
	closeTest(t, s, d)
	s, d = openTest(t, d.Path(), o)
	path := killed(t, s, d)

	if fault {
		obstacle := filepath.Join(path, markerName+".tmp")
		failing := o
		failing.Logger = slog.New(logHook{slog.DiscardHandler, "the last run may have lost", func() { must(t, os.Mkdir(obstacle, 0o700)) }})
		d, err := OpenDir(path, "test")
		must(t, err)
		if _, err := Open(d, failing); !errors.Is(err, ErrDirectory) {
			t.Fatal(err)
		}
		must(t, errors.Join(d.Close(), os.Remove(obstacle)))
	}

	s, d = openTest(t, path, o)
	_, since := s.Marks(1)
	must(t, s.ClearMark(t.Context(), 1, replica.MarkDamaged, since))                               // it was compared with the others
	if deleted, err := s.DeleteHint(t.Context(), target, k, hint.Digest); err != nil || !deleted { // it was delivered
		t.Fatal(deleted, err)
	}
	must(t, s.flush(t.Context()))
	if said := enter(t, s, 1, 5, false, replica.Statement{Key: k}); !said[0] { // the key is deleted, and reaped
		t.Fatal("not confirmed")
	}
	if s = afterASlowFirstMerge(t, s, d, o); s == nil {
		return false
	}
	for _, h := range allHints(t, s, target, 10, 0) {
		t.Errorf("the node hands out %q of the reaped key, in round %d", h.Object.Siblings[0].Value, h.Round)
	}
	return true
}
