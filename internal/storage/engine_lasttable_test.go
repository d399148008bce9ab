package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// The journal's directory cannot be synced once, when a young node enters its first round. The store refuses writes and is stopped. Its last table
// would have the round and nothing else, and overlap no other. So the first merge would bring down only the table before it, which has a value. While
// that takes long, badger merges the later tables with each other, and must not drop the removal of the key.
func TestTheLastTableOfAnUnhealthyStoreRevivesNothing(t *testing.T) {
	for _, fault := range []bool{false, true} {
		t.Run(fmt.Sprint("fault ", fault), func(t *testing.T) {
			untilTried(t, func(t *testing.T) bool { return lastTable(t, fault) })
		})
	}
}

func lastTable(t *testing.T, fault bool) (tried bool) {
	o := Options{Partitions: 4, Durability: OS, Logger: slog.New(slog.DiscardHandler), tune: smallMemTables}
	k := replica.Key{Partition: 1, Bucket: "b", Key: "k"}
	s, d := openTest(t, t.TempDir(), o)
	put(t, s, k, "secret")
	closeTest(t, s, d)

	s, d = openTest(t, d.Path(), o)
	j, before, failing := s.journal, s.journal.next, fault
	j.syncDir = func(dir string) error {
		if failing && j.next > before {
			failing = false
			return syscall.EMFILE
		}
		return syncPath(dir)
	}
	if _, err := s.EnterRound(t.Context(), 2, 1, true, nil); errors.Is(err, ErrCommit) != fault {
		t.Fatal(err)
	}
	must(t, s.Close())

	s, d = openTest(t, killed(t, s, d), o) // the process ends
	return reapBeforeASlowMerge(t, s, d, o, k)
}

// reapBeforeASlowMerge reaps a key whose value is in the oldest table. It must stay away after a slow first merge.
func reapBeforeASlowMerge(t *testing.T, s *Store, d *Dir, o Options, k replica.Key) (tried bool) {
	tomb := tombstone(t, s, k)
	must(t, s.flush(t.Context()))
	enter(t, s, 1, 1, true, tomb)
	if n, err := s.Remove(t.Context(), 1, 1, []replica.Statement{tomb}); n != 1 || err != nil {
		t.Fatal(n, err)
	}
	if s = afterASlowFirstMerge(t, s, d, o); s == nil {
		return false
	}
	if st := get(t, s, k); st.Found {
		t.Errorf("the key has %q again", st.Record.Siblings[0].Value)
	}
	return true
}

// afterASlowFirstMerge stops a store when its first merge is due, has that merge take long in the next run, and returns the store of the run after
// that. nil: compactor 1 did not make the merge.
func afterASlowFirstMerge(t *testing.T, s *Store, d *Dir, o Options) *Store {
	for s.index.Usage().Level0Tables < 7 { // with the table of the stop, a merge is due
		put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "other"}, "v")
		must(t, s.flush(t.Context()))
	}
	closeTest(t, s, d)

	h := &slowMerge{Handler: slog.DiscardHandler, compactor: make(chan string, 1), goOn: make(chan struct{})}
	goOn := sync.OnceFunc(func() { close(h.goOn) })
	defer goOn()
	slow := o
	slow.Logger = slog.New(h)
	s, d = openTest(t, d.Path(), slow)
	if <-h.compactor != "[1]" {
		return nil
	}
	time.Sleep(time.Minute)
	goOn()
	time.Sleep(time.Minute)
	closeTest(t, s, d)

	s, _ = openTest(t, d.Path(), o)
	return s
}
