package index

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// Each test here shows something that badger does and does not promise, and that Dunlin relies on. One that fails after an update of badger
// says what the package must do by itself, or that the update has to wait.

func openTest(tb testing.TB, dir string, tune func(*Settings)) *Index {
	tb.Helper()
	x, err := Open(dir, Options{Logger: slog.New(slog.DiscardHandler), Tune: tune})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := x.Close(time.Minute); err != nil {
			tb.Error(err)
		}
	})
	return x
}

// small has tables written often.
func small(s *Settings) { s.Memtable, s.LargestValue = 1<<20, 16<<10 }

func key(n int) []byte { return binary.BigEndian.AppendUint32([]byte("k"), uint32(n)) }

// together is how many keys one transaction sets.
const together = 20

// set commits the n-th transaction.
func set(tb testing.TB, x *Index, n int) {
	tb.Helper()
	err := x.update(func(t Txn) (err error) {
		for i := range together {
			err = errors.Join(err, t.Set(key(n*together+i), bytes.Repeat([]byte{0xff}, 300)))
		}
		return err
	})
	if err != nil {
		tb.Fatal(err)
	}
}

// fill commits transactions until done, some 30 MiB at most, and returns how many.
func fill(tb testing.TB, x *Index, done func() bool) (n int) {
	tb.Helper()
	for ; n < 5000 && !done(); n++ {
		set(tb, x, n)
	}
	poll.Eventually(tb, 20*time.Second, fmt.Sprintf("the effect of %d transactions", n), done)
	return n
}

// copyTables copies what a directory has without the logs.
func copyTables(dir, image string) error {
	manifest, err := os.ReadFile(filepath.Join(dir, Manifest)) // first: what it lists is there, and stays while nothing is compacted
	if err != nil {
		return err
	}
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if IsTable(f.Name()) {
			b, failed := os.ReadFile(filepath.Join(dir, f.Name()))
			err = errors.Join(err, failed, os.WriteFile(filepath.Join(image, f.Name()), b, 0o600))
		}
	}
	return errors.Join(err, os.WriteFile(filepath.Join(image, Manifest), manifest, 0o600))
}

// killed opens what a process that is killed leaves, without the logs, and returns the number of transactions in its tables.
func killed(t *testing.T, dir string) (count int, version uint64) {
	t.Helper()
	image := t.TempDir()
	if err := copyTables(dir, image); err != nil {
		t.Fatal(err)
	}
	x := openTest(t, image, small)
	return transactions(t, x), x.Version()
}

// transactions returns how many an index has. They must be the first ones, and whole.
func transactions(t *testing.T, x *Index) (count int) {
	t.Helper()
	txn := x.Snapshot()
	defer txn.Discard()
	err := txn.Each([]byte("k"), func(k, _ []byte) error {
		if string(k) != string(key(count)) {
			return fmt.Errorf("tables have %x, and not the earlier %x", k, key(count))
		}
		count++
		return nil
	})
	if err != nil || count%together != 0 {
		t.Fatalf("%d keys in transactions of %d: %v", count, together, err)
	}
	return count / together
}

// Memtables are numbered, each has a log with its number as the name, and the log goes when the memtable is in a table. They are written in
// their order, each transaction as a whole, so tables have all commits up to some one.
func TestMemtablesAreWrittenInTheirOrder(t *testing.T) {
	dir := t.TempDir()
	x := openTest(t, dir, small)
	total := 0
	for range 3 {
		_, newest, err := Memtables(dir)
		if err != nil || newest == 0 {
			t.Fatalf("newest memtable %d: %v", newest, err)
		}
		committed := total
		written := func() bool { oldest, _, err := Memtables(dir); return err == nil && oldest > newest }
		for ; !written(); total++ {
			set(t, x, total)
		}
		if got, version := killed(t, dir); got < committed || got > total || version == 0 {
			t.Errorf("tables have %d transactions up to version %d; %d were committed before the memtable, and %d in all", got, version, committed, total)
		}
	}
}

// A memtable that is full is written without more being committed.
func TestFlush(t *testing.T) {
	dir := t.TempDir()
	x := openTest(t, dir, nil)
	set(t, x, 0)
	_, newest, err := Memtables(dir)
	if err := errors.Join(err, x.Flush(t.Context(), func() error { return nil })); err != nil {
		t.Fatal(err)
	}
	if oldest, _, err := Memtables(dir); err != nil || oldest <= newest {
		t.Errorf("the oldest memtable is %d, the newest was %d: %v", oldest, newest, err)
	}
	if got, _ := killed(t, dir); got != 1 {
		t.Errorf("tables have %d transactions", got)
	}
	stop := errors.New("stop")
	if err := x.Flush(t.Context(), func() error { return stop }); !errors.Is(err, stop) {
		t.Errorf("a flush that is to end: %v", err)
	}
}

// All changes of a transaction have one version, and later ones a higher one. A transaction that reads shows all up to its own.
func TestVersionsGrow(t *testing.T) {
	x := openTest(t, "", nil)
	last := uint64(0)
	for n := range 5 {
		if err := x.update(func(t Txn) error { return errors.Join(t.Set(key(n), nil), t.Set(key(n+100), nil)) }); err != nil {
			t.Fatal(err)
		}
		txn := x.Snapshot()
		a, foundA, errA := txn.Get(key(n))
		b, foundB, errB := txn.Get(key(n + 100))
		if !foundA || !foundB || a.Version != b.Version || a.Version <= last || txn.Version() != a.Version || x.Version() != a.Version {
			t.Errorf("versions %d and %d after %d; the snapshot has %d, the index %d; %v", a.Version, b.Version, last, txn.Version(), x.Version(), errors.Join(errA, errB))
		}
		last = a.Version
		txn.Discard()
	}
}

// A value is a copy, which outlives the table that it was read from.
func TestValuesStay(t *testing.T) {
	x := openTest(t, t.TempDir(), small)
	set(t, x, 0)
	if err := x.Flush(t.Context(), func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	txn := x.Snapshot()
	e, found, err := txn.Get(key(0))
	if txn.Discard(); !found || err != nil {
		t.Fatal(found, err)
	}
	fill(t, x, func() bool { return x.Usage().Base > 0 }) // the table was merged with others, and deleted
	if !bytes.Equal(e.Value, bytes.Repeat([]byte{0xff}, 300)) {
		t.Errorf("the value has become %x", e.Value)
	}
}

// Several goroutines read by one transaction, beside commits and compactions. The race detector looks on.
func TestSnapshotIsShared(t *testing.T) {
	x := openTest(t, t.TempDir(), small)
	const transactions, keys = 5, 5 * together
	for n := range transactions {
		set(t, x, n)
	}
	txn := x.Snapshot()
	defer txn.Discard()
	var wg sync.WaitGroup
	var reads atomic.Int64
	for range 4 {
		wg.Go(func() {
			for n := range 1000 {
				if _, found, err := txn.Get(key(n % keys)); !found || err != nil {
					t.Errorf("key %d: found %v, %v", n%keys, found, err)
				}
				if n%keys == 0 {
					count := 0
					if err := txn.Each([]byte("k"), func(_, _ []byte) error { count++; return nil }); err != nil || count != keys {
						t.Errorf("%d keys: %v", count, err)
					}
				}
				reads.Add(1)
			}
		})
	}
	for n := transactions; reads.Load() < 4000 && !t.Failed(); n++ {
		set(t, x, n)
	}
	wg.Wait()
}

// badger says in its log when a table was merged, on the goroutine that merges.
func TestCompactionsArePaced(t *testing.T) {
	paused, sum := total()
	x, err := Open(t.TempDir(), Options{Logger: slog.New(slog.DiscardHandler), Paused: paused, Tune: small})
	if err != nil {
		t.Fatal(err)
	}
	fill(t, x, func() bool { return sum() > 0 })
	if err := x.Close(time.Minute); err != nil {
		t.Error(err)
	}
}

// The size of tables and logs is what was written, about.
func TestUsage(t *testing.T) {
	x := openTest(t, t.TempDir(), small)
	before := x.Usage()
	n := fill(t, x, func() bool { return x.Usage().Level0Tables > 1 })
	u := x.Usage()
	if grown := int(u.Logs - before.Logs + u.Tables - before.Tables); grown < n*together*300/2 || grown > 10*n*together*300 || u.Logs == 0 || u.Tables == 0 {
		t.Errorf("%d transactions were written, but logs and tables are %+v", n, u)
	}
}

// The manifest lists the tables, and a table ends with its lengths.
func TestCheck(t *testing.T) {
	dir := t.TempDir()
	x := openTest(t, dir, nil)
	set(t, x, 0)
	if err := x.Close(time.Minute); err != nil {
		t.Fatal(err)
	}
	if cut, err := Check(dir); cut || err != nil {
		t.Errorf("a whole index: cut %v, %v", cut, err)
	}
	tables, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range tables {
		if IsTable(name) {
			if err := os.Truncate(name, 100); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := Check(dir); !errors.Is(err, errCutShort) {
		t.Errorf("a table that was cut short: %v", err)
	}
	manifest := filepath.Join(dir, Manifest)
	info, err := os.Stat(manifest)
	if err := errors.Join(err, os.Truncate(manifest, info.Size()-1)); err != nil {
		t.Fatal(err)
	}
	if cut, err := Check(dir); !cut || err != nil {
		t.Errorf("a manifest that was cut short: cut %v, %v", cut, err)
	}
}

// Beside tables and the manifest, nothing in a directory is needed. Damage of it does not matter.
func TestRemoveLogs(t *testing.T) {
	dir := t.TempDir()
	x := openTest(t, dir, nil)
	set(t, x, 0)
	if err := x.Close(time.Minute); err != nil {
		t.Fatal(err)
	}
	files, err := os.ReadDir(dir)
	if err != nil || len(files) < 5 {
		t.Fatalf("%d files: %v", len(files), err)
	}
	for _, f := range files {
		if !IsTable(f.Name()) && f.Name() != Manifest {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, f.Name()), []byte("damaged"), 0o600))
		}
	}
	if err := errors.Join(err, RemoveLogs(dir)); err != nil {
		t.Fatal(err)
	}
	x = openTest(t, dir, nil)
	txn := x.Snapshot()
	defer txn.Discard()
	if _, found, err := txn.Get(key(0)); !found || err != nil {
		t.Errorf("found %v, %v", found, err)
	}
}

// badger ends the process over a table with a bad sector, or with a flipped bit in some places. Check finds all such damage before.
func TestCheckDamagedTable(t *testing.T) {
	dir := t.TempDir()
	x := openTest(t, dir, nil)
	for n := range 4 { // two blocks
		set(t, x, n)
	}
	if err := x.Close(time.Minute); err != nil {
		t.Fatal(err)
	}
	name := filepath.Join(dir, "000001.sst")
	whole, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	for at := range whole {
		if end := at > blockSize-100 && at < blockSize+100; !end && len(whole)-at > 100 && at%101 != 0 {
			continue // the end of the first block, and of the file, have the lengths
		}
		b := bytes.Clone(whole)
		b[at] ^= 0x80
		if err := os.WriteFile(name, b, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Check(dir); err == nil {
			t.Errorf("a flipped bit at %d of %d is not found", at, len(whole))
		}
	}
	const unreadable = "/proc/self/mem" // Linux has nothing at its beginning
	if err := errors.Join(os.Remove(name), os.Symlink(unreadable, name)); err != nil {
		t.Fatal(err)
	}
	if _, err := Check(dir); err == nil || !strings.Contains(err.Error(), "the disk") {
		t.Errorf("a bad sector: %v", err)
	}
}
