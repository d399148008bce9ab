package storage

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
)

// unpack writes the fixture of a data directory to a new one.
func unpack(tb testing.TB, fixture string) string {
	tb.Helper()
	dir := tb.TempDir()
	f, err := os.Open(filepath.Join("testdata", fixture))
	if err != nil {
		tb.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		tb.Fatal(err)
	}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		if err != nil {
			tb.Fatal(err)
		}
		path := filepath.Join(dir, filepath.Clean("/"+h.Name))
		if h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o700)
		} else {
			var b []byte
			if b, err = io.ReadAll(r); err == nil {
				err = os.WriteFile(path, b, 0o600)
			}
		}
		if err != nil {
			tb.Fatal(err)
		}
	}
}

// A directory from before there were hints, rounds and marks opens, with everything in it: 40 keys, a large object
// and a meta value.
func TestOldDirectoryOpens(t *testing.T) {
	s, _ := openTest(t, unpack(t, "datadir-v1.tar.gz"), Options{Partitions: 4})
	for i := range 40 {
		k := replica.Key{Partition: i % 4, Bucket: "b", Key: fmt.Sprint(i)}
		if st := get(t, s, k); !st.Found || string(st.Record.Siblings[0].Value) != "v" || st.Round != 0 {
			t.Errorf("%v: %+v", k, st)
		}
	}
	if st := get(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "big"}); len(st.Record.Siblings[0].Value) != 1<<20 {
		t.Error("the large object is another one")
	}
	if all, err := s.ListMeta("m"); len(all) != 1 || string(all[0].Value) != "x" || err != nil {
		t.Error(all, err)
	}
	checkSums(t, s)
	checkMarks(t, s, map[int]replica.Mark{0: 0, 3: 0})
	if s.MayHaveLost() || len(s.HintTargets()) != 0 || s.Round(1) != 0 {
		t.Error("something is there that was not")
	}
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "1"}, "new")
	checkSums(t, s)
}

// While a directory of format 1 is brought into the present one, the start is killed. No earlier release may write to it then, since the
// journal would not have that, and the next start goes on.
func TestKilledWhileUpgrading(t *testing.T) {
	dir, killed := unpack(t, "datadir-v1.tar.gz"), t.TempDir()
	var kill sync.Once
	openTest(t, dir, Options{Partitions: 4, Commit: func(commit func() error) error {
		kill.Do(func() { copyDir(t, dir, killed) })
		return commit()
	}})
	if m, _, err := readMarker(killed); err != nil || m.Format != FormatLong {
		t.Errorf("format %d, want %d: %v", m.Format, FormatLong, err)
	}
	s, _ := openTest(t, killed, Options{Partitions: 4})
	if st := get(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "big"}); !st.Found || len(st.Record.Siblings[0].Value) != 1<<20 {
		t.Errorf("the large object: found %v", st.Found)
	}
}

// Killed before the journal has a segment, the start leaves logs of badger's without a byte. The next one reads the other logs.
func TestKilledBeforeUpgrading(t *testing.T) {
	for _, stub := range []string{"00099.mem", "000099.vlog"} {
		dir := unpack(t, "datadir-v1.tar.gz")
		if err := os.WriteFile(filepath.Join(dir, dataName, stub), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		s, _ := openTest(t, dir, Options{Partitions: 4})
		if !get(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "1"}).Found {
			t.Errorf("with %s, an acknowledged write is gone", stub)
		}
	}
}

// The path of a directory is no pattern. Taken for one, the journal would have no segments, and badger's logs would be read.
func TestKilledInADirectoryWithBrackets(t *testing.T) {
	path, image := t.TempDir(), filepath.Join(t.TempDir(), "node[1]")
	s, _ := openTest(t, path, Options{})
	put(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "k"}, "v")
	copyDir(t, path, image)
	if err := os.WriteFile(filepath.Join(image, dataName, "000099.vlog"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s, _ = openTest(t, image, Options{})
	if !get(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "k"}).Found {
		t.Error("an acknowledged write is gone")
	}
}

// An upgrade that was killed by the release before left format 1 and a journal. What an earlier release has written since is only in badger's
// logs.
func TestWrittenAfterAKilledUpgrade(t *testing.T) {
	dir, killed := unpack(t, "datadir-v1.tar.gz"), t.TempDir()
	x, err := index.Open(filepath.Join(dir, dataName), asInFormat1)
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close(time.Minute)
	late := x.Bulk()
	if err := errors.Join(late.Set(metaKey("late"), seal(metaMagic, "late", []byte("x"))), late.Commit()); err != nil {
		t.Fatal(err)
	}
	copyDir(t, dir, killed)
	g := segment{id: 1, salt: 7}
	journal := filepath.Join(killed, journalName)
	if err := errors.Join(os.MkdirAll(journal, 0o700), os.WriteFile(filepath.Join(journal, segmentName(1)), g.header(1), 0o600)); err != nil {
		t.Fatal(err)
	}
	s, _ := openTest(t, killed, Options{Partitions: 4})
	if all, err := s.ListMeta("late"); len(all) != 1 || string(all[0].Value) != "x" || err != nil {
		t.Errorf("%q: %v", all, err)
	}
}

// The manifest of a directory of format 1 is cut short. The first start ends after badger has mended it.
func TestCutManifestOfFormat1(t *testing.T) {
	for _, failed := range []bool{false, true} {
		t.Run(fmt.Sprint("first start fails ", failed), func(t *testing.T) {
			dir := unpack(t, "datadir-v1.tar.gz")
			manifest := filepath.Join(dir, dataName, index.Manifest)
			info, err := os.Stat(manifest)
			if err != nil {
				t.Fatal(err)
			}
			if err := os.Truncate(manifest, info.Size()-2); err != nil {
				t.Fatal(err)
			}
			if failed { // dunlin.json cannot be written: the same as a kill just before
				tmp := filepath.Join(dir, markerName+".tmp")
				if err := os.Mkdir(tmp, 0o700); err != nil {
					t.Fatal(err)
				}
				if err := tryOpen(dir, Options{Partitions: 4}); err == nil {
					t.Fatal("it opened")
				}
				os.Remove(tmp)
			}
			s, _ := openTest(t, dir, Options{Partitions: 4})
			wantValueOrDoubt(t, s, replica.Key{Partition: 1, Bucket: "b", Key: "1"}, "v")
		})
	}
}

// The last commit in format 1 was a deletion. After the upgrade badger merges its tables and drops the deletion, and with it the highest version. The
// process is killed before a table has a position. Nothing is damaged.
func TestAnUpgradedIndexThatWasCompactedOpens(t *testing.T) {
	path, o := unpack(t, "datadir-v1.tar.gz"), Options{Partitions: 4}
	data, log := filepath.Join(path, dataName), slog.New(slog.DiscardHandler)
	if err := index.RemoveLogs(data); err != nil {
		t.Fatal(err)
	}
	tables := func() int {
		names, _ := filepath.Glob(filepath.Join(data, "*.sst"))
		return len(names)
	}
	// Runs of the earlier release: each leaves a table. They store a hint, and the last one deletes it.
	const runs = 8
	for i := range runs {
		x, err := index.Open(data, index.Options{Logger: log, Tune: func(s *index.Settings) { s.Compactors, s.WriteLogs = 0, true }})
		if err != nil {
			t.Fatal(err)
		}
		txn, key := x.Begin(), []byte{spaceHint, 1}
		if i < runs-1 {
			err = txn.Set(key, []byte("v"))
		} else {
			err = txn.Delete(key)
		}
		if err := errors.Join(err, txn.Commit(), x.Close(closeLimit)); err != nil {
			t.Fatal(err)
		}
	}
	s, d := openTest(t, path, o)
	put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "later"}, "v")
	poll.Eventually(t, 20*time.Second, "badger merges its tables", func() bool { return tables() < 5 })
	image := killed(t, s, d)
	if err := tryOpen(image, o); err != nil {
		t.Errorf("a whole directory is refused: %v", err)
	}
}

// A directory of format 1 has two tables. It is upgraded, written to and closed, so its tables have a position. Then the manifest loses all but the first table.
func TestAnUpgradedIndexWithAPositionDoesNotGoBack(t *testing.T) {
	path, o := unpack(t, "datadir-v1.tar.gz"), Options{Partitions: 4}
	data, log := filepath.Join(path, dataName), slog.New(slog.DiscardHandler)
	if err := index.WriteLogs(data, log); err != nil {
		t.Fatal(err)
	}
	manifest := filepath.Join(data, index.Manifest)
	info, err := os.Stat(manifest)
	if err != nil {
		t.Fatal(err)
	}
	x, err := index.Open(data, asInFormat1) // a second run of the earlier release
	if err != nil {
		t.Fatal(err)
	}
	late := x.Bulk()
	if err := errors.Join(late.Set(metaKey("late"), seal(metaMagic, "late", []byte("x"))), late.Commit(), x.Close(closeLimit)); err != nil {
		t.Fatal(err)
	}
	s, d := openTest(t, path, o)
	put(t, s, replica.Key{Partition: 2, Bucket: "b", Key: "later"}, "v")
	closeTest(t, s, d)
	if err := os.Truncate(manifest, info.Size()); err != nil {
		t.Fatal(err)
	}
	if err := tryOpen(path, o); errors.Is(err, ErrDamaged) {
		return
	}
	s, _ = openTest(t, path, o)
	if all, err := s.ListMeta("late"); len(all) != 1 {
		if m, _ := s.Marks(1); m == 0 {
			t.Errorf("a record of format 1 is gone, without a mark: %q, %v", all, err)
		}
	}
}

// A node of format 1 is killed, and one bit of badger's log changes, or the log is lost. The present release starts in the directory.
func TestADamagedLogOfFormat1IsNoticed(t *testing.T) {
	for _, fault := range []string{"none", "bit", "missing"} {
		t.Run(fault, func(t *testing.T) {
			o, k := Options{Partitions: 4}, replica.Key{Partition: 1, Bucket: "b", Key: "1"}
			s, d := openTest(t, unpack(t, "datadir-v1.tar.gz"), o)
			put(t, s, k, "acknowledged")
			var stored []byte // a small one is as in format 1
			edit(t, s, record.EncodeKey(k), func(b []byte) []byte { stored = bytes.Clone(b); return stored })
			closeTest(t, s, d)

			dir, image := unpack(t, "datadir-v1.tar.gz"), t.TempDir()
			m, _, err := readMarker(dir)
			must(t, err)
			m.CleanStop, m.Durability = false, Fsync.String()
			must(t, m.write(dir))
			x, err := index.Open(filepath.Join(dir, dataName), asInFormat1)
			must(t, err)
			defer x.Close(time.Minute)
			for _, e := range [][2][]byte{{metaKey("early"), seal(metaMagic, "early", []byte("first commit"))}, {record.EncodeKey(k), stored}} {
				b := x.Bulk()
				must(t, errors.Join(b.Set(e[0], e[1]), b.Commit()))
			}
			copyDir(t, dir, image)
			logs, err := filepath.Glob(filepath.Join(image, dataName, "*.mem"))
			must(t, err)
			b, err := os.ReadFile(logs[0])
			must(t, err)
			switch fault {
			case "bit":
				flipBit(t, logs[0], int64(bytes.Index(b, []byte("first commit"))))
			case "missing":
				must(t, os.Remove(logs[0]))
			}
			s, _ = openTest(t, image, o)
			mark, _ := s.Marks(1)
			if got := get(t, s, k).Record.Siblings[0].Value; string(got) != "acknowledged" && mark == 0 {
				t.Errorf("the key shows the replaced value %q, and no partition is marked", got)
			}
		})
	}
}

// asInFormat1 opens an index whose commits are in badger's logs.
var asInFormat1 = index.Options{Logger: slog.New(slog.DiscardHandler), Tune: func(s *index.Settings) { s.WriteLogs = true }}
