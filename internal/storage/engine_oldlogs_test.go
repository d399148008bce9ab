package storage

import (
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
)

// The start that upgrades format 1 opens the index once before its strays are brought down, to write its logs. If the disk stalls then, the
// compactors get to work: one brings down the oldest table, which has a value, and the other merges the later ones, which have its removal.
func TestASlowUpgradeRevivesNothing(t *testing.T) {
	for _, stall := range []time.Duration{0, time.Minute} {
		t.Run(stall.String(), func(t *testing.T) {
			untilTried(t, func(t *testing.T) bool { return slowUpgrade(t, stall) })
		})
	}
}

func slowUpgrade(t *testing.T, stall time.Duration) (tried bool) {
	o := Options{Partitions: 4, Durability: OS, Logger: slog.New(slog.DiscardHandler), tune: smallMemTables}
	path, k := unpack(t, "datadir-v1.tar.gz"), replica.Key{Partition: 1, Bucket: "b", Key: "1"}
	writeInFormat1(t, path, o, replica.Key{Partition: 3, Bucket: "c", Key: "k"}) // it does not overlap the first table
	removeInFormat1(t, path, o, k)
	for i := range 5 { // a merge is due
		writeInFormat1(t, path, o, replica.Key{Partition: 3, Bucket: "c", Key: fmt.Sprint(i)})
	}
	time.Sleep(time.Minute)

	h := &slowMerge{Handler: slog.DiscardHandler, compactor: make(chan string, 1), goOn: make(chan struct{})}
	tried = true
	slow := o
	wait := sync.OnceFunc(func() {
		time.Sleep(stall)
		tried = len(h.compactor) == 0 || <-h.compactor == "[1]"
		close(h.goOn)
	})
	slow.Logger = slog.New(onLine{slog.DiscardHandler, func(line string) {
		if line == "badger: Closing database" { // the compactors still run
			wait()
		}
		_ = h.Handle(t.Context(), slog.Record{Message: line})
	}})
	s, d := openTest(t, path, slow)
	closeTest(t, s, d)
	s, _ = openTest(t, path, o)
	if st := get(t, s, k); tried && st.Found {
		t.Errorf("the key has %q again", st.Record.Siblings[0].Value)
	}
	return tried
}

// removeInFormat1 is a run of an earlier release that reaps a key, and stops in order.
func removeInFormat1(t *testing.T, path string, o Options, k replica.Key) {
	runInFormat1(t, path, o, k, func(txn index.Txn, key, _ []byte) error { return txn.Delete(key) })
}
