package index

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// The first commits are in one or two lower levels. The others are dealt to tables of level 0 at random, as merges within that level may leave them. Starts that
// end after each merge, or fail to sync it, and the merges that follow, must leave each key as its last commit did.
func TestAStartMendsAnyLevel0(t *testing.T) {
	tier.Heavy(t)
	for seed := range tier.Seeds(25) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { mendLevel0(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func mendLevel0(t *testing.T, r *rand.Rand) {
	dir, shared := t.TempDir(), []byte("j")
	tune := func(s *Settings) { small(s); s.BaseLevel, s.BaseTable, s.Level0 = 64<<10, 16<<10, 2 }
	below := 1 + r.IntN(2)
	tables, live := make([]commits, below+3+r.IntN(4)), map[string]bool{}
	for i := range tables {
		tables[i] = commits{}
	}
	for version := uint64(1); version <= 16; version++ {
		at, changes := below+r.IntN(len(tables)-below), map[string]bool{}
		if early := int(version-1) / 4; early < below {
			at = early
		}
		space := "ho"[at%2] // so neighbours overlap only if they have the shared key
		for range 40 {
			changes[string([]byte{space, byte(r.IntN(60))})] = r.IntN(3) > 0
		}
		if r.IntN(8) == 0 {
			changes[string(shared)] = true
		}
		for k, set := range changes {
			live[k] = set
		}
		tables[at][version] = func(txn *badger.Txn) (err error) {
			for k, set := range changes {
				if set {
					err = errors.Join(err, txn.Set([]byte(k), make([]byte, 1000)))
				} else {
					err = errors.Join(err, txn.Delete([]byte(k)))
				}
			}
			return err
		}
	}
	for i, changes := range tables {
		leaveTable(t, dir, tune, i < below, changes)
	}
	var syncFails atomic.Bool
	merges, ended := 0, errors.New("ended")
	o := Options{Logger: slog.New(slog.DiscardHandler), Shared: shared}
	o.Tune = func(s *Settings) {
		tune(s)
		s.SyncManifest = func(*os.File) error {
			if syncFails.Swap(false) {
				return ended
			}
			return nil
		}
	}
	o.Room = func(uint64) error {
		if merges++; merges%3 == 0 {
			return ended
		}
		syncFails.Store(merges%3 == 1)
		return nil
	}
	for run := range 3 {
		x, err := Open(dir, o)
		for errors.Is(err, ended) {
			if _, err := Check(dir); err != nil {
				t.Fatal(err)
			}
			x, err = Open(dir, o)
		}
		if err != nil {
			t.Fatal(err)
		}
		o.Room = func(uint64) error { return errors.New("a healthy directory has a stray") }
		if err := x.update(func(txn Txn) error { return txn.Set(shared, nil) }); err != nil {
			t.Fatal(err)
		}
		time.Sleep(15 * time.Second)
		txn := x.Snapshot()
		for k, want := range live {
			if _, found, err := txn.Get([]byte(k)); found != want || err != nil {
				t.Errorf("run %d: %q is found: %v, %v", run, k, found, err)
			}
		}
		txn.Discard()
		if err := x.Close(time.Minute); err != nil {
			t.Fatal(err)
		}
	}
}
