package index

import (
	"errors"
	"log/slog"
	"testing"
	"time"
)

// Three runs leave a table each, none of which overlaps the one before it. The next start needs room, and then brings all of them down. The last one has
// only a deletion, which must stay.
func TestStraysGoDownWithTheirDeletions(t *testing.T) {
	dir := t.TempDir()
	for _, change := range []func(Txn) error{
		func(t Txn) error { return t.Set([]byte("a"), nil) },
		func(t Txn) error { return t.Set([]byte("o"), nil) },
		func(t Txn) error { return t.Delete([]byte("x")) },
	} {
		x := openTest(t, dir, small)
		if err := errors.Join(x.update(change), x.Close(time.Minute)); err != nil {
			t.Fatal(err)
		}
	}
	full := errors.New("full")
	o := Options{Logger: slog.New(slog.DiscardHandler), Tune: small, Shared: []byte("j"), Room: func(uint64) error { return full }}
	if _, err := Open(dir, o); !errors.Is(err, full) {
		t.Fatalf("without room: %v", err)
	}
	o.Room = nil
	x, err := Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close(time.Minute)
	var entries uint32
	for _, table := range x.db.Tables() {
		entries += table.KeyCount
	}
	if left := x.tables().Level0Tables; left != 0 || entries != 3 || !x.keeping.Load() {
		t.Errorf("%d tables in level 0, %d entries; the snapshot of the start is held: %v", left, entries, x.keeping.Load())
	}
}
