package storage

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
)

// Tables of format 1 have no position in the journal, so they need not overlap. If the first merge brings down only the oldest one and takes
// long, badger merges the later ones with each other, and must not drop the removal of a key.
func TestTablesOfFormat1ReviveNothing(t *testing.T) {
	for _, second := range []bool{false, true} {
		t.Run(fmt.Sprint("second table ", second), func(t *testing.T) {
			untilTried(t, func(t *testing.T) bool {
				o := Options{Partitions: 4, Durability: OS, Logger: slog.New(slog.DiscardHandler), tune: smallMemTables}
				path := unpack(t, "datadir-v1.tar.gz")
				if second {
					writeInFormat1(t, path, o, replica.Key{Partition: 3, Bucket: "c", Key: "k"})
				}
				s, d := openTest(t, path, o)
				return reapBeforeASlowMerge(t, s, d, o, replica.Key{Partition: 1, Bucket: "b", Key: "1"})
			})
		})
	}
}

// writeInFormat1 is a run of an earlier release that stores one small record, and stops in order.
func writeInFormat1(t *testing.T, path string, o Options, k replica.Key) {
	runInFormat1(t, path, o, k, index.Txn.Set)
}

// runInFormat1 opens the index of a directory, and commits one change, which is given the key and the value of a record of k.
func runInFormat1(t *testing.T, path string, o Options, k replica.Key, change func(txn index.Txn, key, value []byte) error) {
	s := openMemory(t, o)
	put(t, s, k, "v")
	x, err := index.Open(filepath.Join(path, dataName), index.Options{Logger: o.Logger})
	must(t, err)
	txn := x.Begin()
	defer txn.Discard()
	must(t, s.each(spaceObject, func(key, value []byte) error { return change(txn, bytes.Clone(key), bytes.Clone(value)) }))
	must(t, errors.Join(txn.Commit(), x.Close(time.Minute)))
}
