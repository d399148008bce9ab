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
		neverFound(t, x, deleted)
	})
}

// An earlier release has brought a deletion down and left its value in level 0, where it then merged that table with later ones. So the table spans
// the shared key, and its newest entry is newer than the next level.
func TestAStartLeavesNoValueAmongNewerOnesAboveItsDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, shared, deleted := t.TempDir(), []byte("j"), key(0)
		tune := func(s *Settings) { small(s); s.BaseLevel = 64 << 10 }
		leaveTable(t, dir, tune, true, commits{1: func(txn *badger.Txn) error { return overfill(txn, shared) }})
		leaveTable(t, dir, tune, true, commits{3: func(txn *badger.Txn) error { return errors.Join(overfill(txn, shared), txn.Delete(deleted)) }})
		leaveTable(t, dir, tune, false, commits{
			2: func(txn *badger.Txn) error { return txn.Set(deleted, []byte("v")) },
			4: func(txn *badger.Txn) error { return txn.Set(shared, nil) },
		})
		staysDeleted(t, dir, tune, shared, deleted)
	})
}

// As in TestAStartLeavesNoValueAboveItsDeletion, but the start's first merge fills the last level, so badger brings the value to a new level above
// it. Another table of that level is merged first with the one that has the deletion.
func TestAStartBringsAValueToTheLevelOfItsDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, shared, deleted := t.TempDir(), []byte("j"), key(0)
		tune := func(s *Settings) { small(s); s.BaseLevel, s.BaseTable = 64<<10, 32<<10 }
		leaveTable(t, dir, tune, false, commits{3: func(txn *badger.Txn) error { return errors.Join(overfill(txn, shared), txn.Delete(deleted)) }})
		leaveTable(t, dir, tune, false, commits{4: func(txn *badger.Txn) error { return txn.Delete(fillerKey) }})
		leaveTable(t, dir, tune, false, commits{
			1: func(txn *badger.Txn) (err error) {
				for n := range byte(100) {
					err = errors.Join(err, txn.Set(append(key(0), n), make([]byte, 1000)))
				}
				return err
			},
			2: func(txn *badger.Txn) error { return errors.Join(txn.Set(shared, nil), txn.Set(deleted, []byte("v"))) },
		})
		staysDeleted(t, dir, tune, shared, deleted)
	})
}

// commits are changes by their versions.
type commits map[uint64]func(*badger.Txn) error

// leaveTable adds a table to level 0, and may bring it down.
func leaveTable(t *testing.T, dir string, tune func(*Settings), down bool, changes commits) {
	s := chosen()
	tune(&s)
	s.Compactors = 0
	db, err := badger.OpenManaged(s.options(dir).WithLogger(nil).WithCompactL0OnClose(down))
	if err != nil {
		t.Fatal(err)
	}
	for version, change := range changes {
		txn := db.NewTransactionAt(version, true)
		err = errors.Join(err, change(txn), txn.CommitAt(version, nil))
	}
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
}

// overfill sets more than a base level of 64 KiB is to have.
func overfill(txn *badger.Txn, shared []byte) error {
	err := txn.Set(shared, nil)
	for n := 1; n <= 100; n++ {
		err = errors.Join(err, txn.Set(key(n), make([]byte, 1000)))
	}
	return err
}

// staysDeleted opens a directory, sets the shared key, and looks for the deleted one.
func staysDeleted(t *testing.T, dir string, tune func(*Settings), shared, deleted []byte) {
	x, err := Open(dir, Options{Logger: slog.New(slog.DiscardHandler), Tune: tune, Shared: shared})
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close(time.Minute)
	if err := x.update(func(txn Txn) error { return txn.Set(shared, nil) }); err != nil {
		t.Fatal(err)
	}
	neverFound(t, x, deleted)
}

// neverFound looks for a key before and after the merges that are due. It runs in a bubble.
func neverFound(t *testing.T, x *Index, deleted []byte) {
	for _, when := range []string{"at the start", "after the merges"} {
		txn := x.Snapshot()
		if _, found, err := txn.Get(deleted); found || err != nil {
			t.Errorf("%s: the deleted key is found: %v, %v", when, found, err)
		}
		txn.Discard()
		time.Sleep(time.Minute)
	}
}
