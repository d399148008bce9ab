package index

import (
	"os"
	"testing"

	"github.com/dgraph-io/badger/v4/table"
	"golang.org/x/sys/unix"
)

// resident counts the bytes of all tables that are in memory.
func resident(x *Index) (n int) {
	size := os.Getpagesize()
	x.levels.each(func(t *table.Table) {
		for at := 0; at < len(t.Data); at += size {
			if inMemory(t.Data[at : at+1]) {
				n += size
			}
		}
	})
	return n
}

// Some file systems keep all in memory. There the test shows only that a warm key is not cold.
func TestAColdLookupReadsLittle(t *testing.T) {
	dir, _ := deepIndex(t)
	x := openLazily(t, dir, Options{})
	x.verifying.Wait()
	x.levels.each(func(t *table.Table) {
		advise(t, 0, len(t.Data), unix.MADV_DONTNEED)
		_ = unix.Fadvise(int(t.Fd.Fd()), 0, 0, unix.FADV_DONTNEED)
	})
	before, k := resident(x), key(deepKeys/2)
	if before == 0 && !x.Cold(k) {
		t.Error("a key on the disk is not cold")
	}
	if x.Warm(k); x.Cold(k) {
		t.Error("the key stays cold")
	}
	txn := x.Snapshot()
	defer txn.Discard()
	if _, found, err := txn.Get(k); !found || err != nil {
		t.Fatal(found, err)
	}
	if read := resident(x) - before; read > blockSize+4*os.Getpagesize() {
		t.Errorf("a lookup read %d bytes", read)
	}
}
