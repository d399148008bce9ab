package index

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"
)

// An earlier release has left three tables in level 0: one with a deletion, a stray, and the result of a merge within level 0, which has the deleted
// value under the highest number. If the start brings down only the first two, the next merge into the last level drops the deletion.
func TestAStartLeavesNoValueAboveItsDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, shared, deleted := t.TempDir(), []byte("j"), key(0)
		tune := func(s *Settings) { small(s); s.BaseLevel = 64 << 10 }
		table := func(version uint64, down bool, change func(*badger.Txn) error) {
			s := chosen()
			tune(&s)
			s.Compactors = 0
			db, err := badger.OpenManaged(s.options(dir).WithLogger(nil).WithCompactL0OnClose(down))
			if err != nil {
				t.Fatal(err)
			}
			txn := db.NewTransactionAt(version, true)
			if err := errors.Join(change(txn), txn.CommitAt(version, nil), db.Close()); err != nil {
				t.Fatal(err)
			}
		}
		fill := func(txn *badger.Txn) error { // more than the base level is to have
			err := txn.Set(shared, nil)
			for n := 1; n <= 100; n++ {
				err = errors.Join(err, txn.Set(key(n), make([]byte, 1000)))
			}
			return err
		}
		table(1, true, fill)
		table(3, false, func(txn *badger.Txn) error { return errors.Join(fill(txn), txn.Delete(deleted)) })
		table(4, false, func(txn *badger.Txn) error { return txn.Delete(fillerKey) })
		table(2, false, func(txn *badger.Txn) error { return errors.Join(txn.Set(shared, nil), txn.Set(deleted, []byte("v"))) })

		// Each start ends after one merge, as if it were killed.
		var merged bool
		ended := errors.New("ended")
		o := Options{Logger: slog.New(slog.DiscardHandler), Tune: tune, Shared: shared, Room: func(uint64) error {
			if merged = !merged; !merged {
				return ended
			}
			return nil
		}}
		x, err := Open(dir, o)
		for errors.Is(err, ended) {
			x, err = Open(dir, o)
		}
		if err != nil {
			t.Fatal(err)
		}
		defer x.Close(time.Minute)
		for _, when := range []string{"at the start", "after the merges"} {
			txn := x.Snapshot()
			if _, found, err := txn.Get(deleted); found || err != nil {
				t.Errorf("%s: the deleted key is found: %v, %v", when, found, err)
			}
			txn.Discard()
			time.Sleep(time.Minute)
		}
	})
}
