package index

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4/table"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

const deepKeys = 100 * together

// deepIndex makes a directory whose tables are all below level 0.
func deepIndex(t *testing.T) (dir string, tables []string) {
	dir = t.TempDir()
	x := openTest(t, dir, nil)
	for n := range deepKeys / together {
		set(t, x, n)
	}
	s := chosen()
	s.BaseTable = 200 << 10
	if err := errors.Join(x.Close(time.Minute), bringDown(dir, s, Options{Logger: slog.New(slog.DiscardHandler)})); err != nil {
		t.Fatal(err)
	}
	tables, _ = filepath.Glob(filepath.Join(dir, "*.sst"))
	return dir, tables
}

// damagedCopy copies a directory, and changes an inner block of one table.
func damagedCopy(t *testing.T, dir, name string, r *rand.Rand, change func(block []byte)) (image string) {
	image = t.TempDir()
	name = filepath.Join(image, filepath.Base(name))
	err := errors.Join(copyTables(dir, image), withBlocks(name, func(b blocks) error {
		i := 1 + r.IntN(b.count()-2)
		begin, end := b.extent(i, i)
		data, err := os.ReadFile(name)
		change(data[begin:end])
		return errors.Join(err, os.WriteFile(name, data, 0o600))
	}))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Check(image); err != nil {
		t.Fatalf("a start reads the inner blocks: %v", err)
	}
	return image
}

func openLazily(t *testing.T, dir string, o Options) *Index {
	o.Logger = slog.New(slog.DiscardHandler)
	x, err := Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = x.Close(time.Minute) }) // a damaged index may fail to merge
	return x
}

func onlyReads(s *Settings) { small(s); s.verifyOnlyReads = true }

// readers read all keys in some order, and pass each to see. They end at the first error.
var readers = map[string]func(txn Txn, see func(n int, key, value []byte)) error{
	"lookups": func(txn Txn, see func(int, []byte, []byte)) error {
		for n := range deepKeys {
			e, _, err := txn.Get(key(n))
			if err != nil {
				return err
			}
			see(n, key(n), e.Value)
		}
		return nil
	},
	"each": func(txn Txn, see func(int, []byte, []byte)) error {
		n := -1
		return txn.Each([]byte("k"), func(k, v []byte) error { n++; see(n, k, v); return nil })
	},
	"seeks": func(txn Txn, see func(int, []byte, []byte)) error {
		it := txn.Iterate([]byte("k"), nil)
		defer it.Close()
		for n := 0; n < deepKeys; n += 7 {
			it.Seek(key(n))
			e, _ := it.Entry()
			see(n, it.Key(), e.Value)
		}
		return nil
	},
	"back": func(txn Txn, see func(int, []byte, []byte)) error {
		it := txn.IterateBack([]byte("k"), key(deepKeys))
		defer it.Close()
		for n := deepKeys - 1; it.Valid(); n-- {
			e, _ := it.Entry()
			see(n, it.Key(), e.Value)
			it.Next()
		}
		return nil
	},
}

// No read returns a wrong value, leaves a key out or ends early. Each one meets the damage, and the next start refuses the directory.
func TestNothingIsReadFromADamagedBlock(t *testing.T) {
	dir, tables := deepIndex(t)
	r, value := rand.New(rand.NewPCG(1, 2)), bytes.Repeat([]byte{0xff}, 300)
	changes := []func([]byte){
		func(b []byte) { b[r.IntN(len(b))] ^= 1 << r.IntN(8) },
		func(b []byte) { b[r.IntN(20)] ^= 1 << r.IntN(8) },
		func(b []byte) { b[len(b)-1-r.IntN(20)] ^= 1 << r.IntN(8) },
		func(b []byte) { clear(b) },
	}
	for name, read := range readers {
		for i, change := range changes {
			t.Run(fmt.Sprint(name, i), func(t *testing.T) {
				image, told := damagedCopy(t, dir, tables[r.IntN(2)], r, change), 0
				x := openLazily(t, image, Options{Tune: onlyReads, Damaged: func(error) { told++ }})
				txn := x.Snapshot()
				err := func() (err error) {
					defer txn.Discard()
					defer func() {
						if r := recover(); r != nil {
							err = r.(tableDamage).error
						}
					}()
					return read(txn, func(n int, k, v []byte) {
						if !bytes.Equal(k, key(n)) || !bytes.Equal(v, value) {
							t.Errorf("key %d is read as %x with %d bytes", n, k, len(v))
						}
					})
				}()
				if !errors.Is(err, errChecksum) || told != 1 {
					t.Errorf("told of damage %d times: %v", told, err)
				}
				if _, err := Check(image); !errors.Is(err, errChecksum) {
					t.Errorf("the next start: %v", err)
				}
			})
		}
	}
}

// flipValue damages a block so that badger reads it without a complaint.
func flipValue(block []byte) { block[200] ^= 1 }

func TestDamageThatNobodyReadsIsFound(t *testing.T) {
	dir, tables := deepIndex(t)
	image, told := damagedCopy(t, dir, tables[0], rand.New(rand.NewPCG(1, 2)), flipValue), make(chan error, 1)
	x := openLazily(t, image, Options{Damaged: func(err error) { told <- err }})
	if err := errors.Join(<-told, x.Close(time.Minute)); !errors.Is(err, errChecksum) {
		t.Errorf("told %v", err)
	}
	// The disk reads the table again.
	if err := copyTables(dir, image); err != nil {
		t.Fatal(err)
	}
	if _, err := Check(image); err != nil {
		t.Error(err)
	}
	if _, noted := notedDamage(image); noted {
		t.Error("the note stays")
	}
	x = openLazily(t, image, Options{})
	poll.Eventually(t, 20*time.Second, "verified all tables", x.verifier.done)
}

// A merge would give the damaged entries a good checksum.
func TestADamagedTableIsNotMerged(t *testing.T) {
	dir, tables := deepIndex(t)
	image := damagedCopy(t, dir, tables[0], rand.New(rand.NewPCG(1, 2)), flipValue)
	x := openLazily(t, image, Options{Tune: onlyReads})
	set(t, x, 0)
	set(t, x, deepKeys/together)
	if err := x.Close(time.Minute); err != nil {
		t.Fatal(err)
	}
	err := bringDown(image, chosen(), Options{Logger: slog.New(slog.DiscardHandler)})
	if !errors.Is(err, errChecksum) || errors.Is(err, ErrMerge) {
		t.Errorf("the merge: %v", err)
	}
	if _, err := Check(image); !errors.Is(err, errChecksum) {
		t.Errorf("the next start: %v", err)
	}
}

// badger keeps its tables where levelsOf looks, in the order of their keys.
func TestLevelsHaveTheTables(t *testing.T) {
	dir, names := deepIndex(t)
	x := openLazily(t, dir, Options{})
	var open []string
	x.levels.each(func(t *table.Table) { open = append(open, t.Filename()) })
	if slices.Sort(open); len(names) < 3 || !slices.Equal(open, names) {
		t.Errorf("open are %v of %v", open, names)
	}
	for n := range deepKeys {
		around := x.levels.around(nil, key(n))
		if release(around); len(around) != 1 {
			t.Fatalf("%d tables span key %d", len(around), n)
		}
	}
}

func FuzzFooter(f *testing.F) {
	f.Add([]byte{})
	f.Add([]byte{0, 0, 0, 0, 0, 0, 0, 0})
	f.Add([]byte{1, 0, 0, 0, 1, 2, 0, 0, 0, 1})
	f.Fuzz(func(t *testing.T, data []byte) {
		name := filepath.Join(t.TempDir(), "table")
		if err := os.WriteFile(name, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if withBlocks(name, func(blocks) error { return nil }) == nil && !fits(data) {
			t.Errorf("%x passes for a table", data)
		}
	})
}
