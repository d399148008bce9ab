package storage

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

// valueOfEachKind returns values that a directory of format 3 stores in each of its ways.
func valueOfEachKind(seed string) []string {
	return []string{
		seed,                                // in the index, without a phrase
		noise(seed, 300),                    // in the journal, without a phrase
		noise(seed, 3000),                   // in the journal, as it is
		strings.Repeat(seed, 3000),          // compressed and padded
		strings.Repeat(noise(seed, 500), 9), // compressed
	}
}

func keyOfKind(set string, i int) replica.Key {
	return replica.Key{Partition: i % 4, Bucket: "b", Key: fmt.Sprint(set, i)}
}

// mergeEachKind writes a version of a set of keys, each in a commit of its own, and notes the values.
func mergeEachKind(t *testing.T, s *Store, set string, version uint64, want map[replica.Key]string) {
	t.Helper()
	for i, value := range valueOfEachKind(fmt.Sprint(set, version)) {
		_, err := s.Merge(t.Context(), keyOfKind(set, i), peerObject(7, version, value), replica.MergeOptions{})
		must(t, err)
		want[keyOfKind(set, i)] = value
	}
}

func wantValues(t *testing.T, s *Store, want map[replica.Key]string) {
	t.Helper()
	for k, value := range want {
		for _, read := range []func(replica.Key) (Stored, error){s.Peek, s.Get, s.Get} { // the last one reads the cache
			if st, err := read(k); err != nil || !st.Found || string(st.Record.Siblings[0].Value) != value {
				t.Fatalf("%v has another value: found %v, %v", k, st.Found, err)
			}
		}
	}
}

// shortRecords counts the short records and hints.
func shortRecords(t *testing.T, s *Store) (n int) {
	t.Helper()
	for _, space := range []byte{spaceObject, spaceHint} {
		must(t, s.view(func(txn index.Txn) error {
			return txn.Each([]byte{space}, func(key, value []byte) error {
				h, _, err := record.Decode(key, value)
				if h.Short {
					n++
				}
				return err
			})
		}))
	}
	return n
}

func formatOf(t *testing.T, path string) int {
	t.Helper()
	m, _, err := readMarker(path)
	must(t, err)
	return m.Format
}

func TestWhichFormatADirectoryGets(t *testing.T) {
	for _, c := range []struct{ present, wanted, want int }{
		{0, 0, 3}, {0, 2, 2}, {0, 3, 3}, {1, 0, 2}, {1, 2, 2}, {1, 3, 3}, {2, 0, 2}, {2, 2, 2}, {2, 3, 3}, {3, 0, 3}, {3, 3, 3},
	} {
		t.Run(fmt.Sprintf("%d with option %d", c.present, c.wanted), func(t *testing.T) {
			path, want := t.TempDir(), map[replica.Key]string{}
			if c.present == 1 {
				path = unpack(t, "datadir-v1.tar.gz")
				want[replica.Key{Partition: 1, Bucket: "b", Key: "1"}] = "v"
			} else if c.present > 1 {
				s, d := openTest(t, path, Options{Partitions: 4, Format: c.present})
				mergeEachKind(t, s, "old", 1, want)
				closeTest(t, s, d)
			}
			s, _ := openTest(t, path, Options{Partitions: 4, Format: c.wanted})
			mergeEachKind(t, s, "new", 1, want)
			putHint(t, s, nodeA, keyOfKind("hint", 0), peerObject(7, 1, "v"))
			wantValues(t, s, want)
			if got, short := formatOf(t, path), shortRecords(t, s); got != c.want || (short > 0) != (got == FormatShort) {
				t.Errorf("format %d with %d short records, want format %d", got, short, c.want)
			}
		})
	}
}

func TestADirectoryDoesNotReturnToFormat2(t *testing.T) {
	path := t.TempDir()
	s, d := openTest(t, path, Options{})
	closeTest(t, s, d)
	d, err := OpenDir(path, "test")
	must(t, err)
	if _, err := Open(d, Options{Format: FormatLong}); !errors.Is(err, ErrFormatLowered) {
		t.Error(err)
	}
	if must(t, d.Close()); formatOf(t, path) != FormatShort || !d.Identity().CleanStop {
		t.Error("the refused start has changed the directory")
	}
}

// The switch is one replacement of dunlin.json. The process is killed before it, within it, and after each later commit. The next start has
// the setting or lacks it. No directory may then say format 2 and hold a short record, because release 0.4 would take that for damage.
func TestACrashAtEachStepOfTheSwitch(t *testing.T) {
	type image struct {
		step, path string
		format     int
		values     map[replica.Key]string
	}
	var images []image
	want := map[replica.Key]string{}
	crash := func(step, path string, format int) string {
		images = append(images, image{step, t.TempDir(), format, maps.Clone(want)})
		copyDir(t, path, images[len(images)-1].path)
		return images[len(images)-1].path
	}
	running, path := t.TempDir(), t.TempDir()
	s, _ := openTest(t, running, Options{Partitions: 4, Format: FormatLong})
	mergeEachKind(t, s, "kept", 1, want)
	mergeEachKind(t, s, "changed", 1, want)
	copyDir(t, crash("before the start", running, FormatLong), path) // so the start that switches has frames to replay

	next := s.dir.marked()
	next.Format = FormatShort
	text, err := next.encode()
	must(t, err)
	for step, part := range map[string][]byte{"the new file is empty": nil, "half written": text[:len(text)/2], "not renamed": text} {
		must(t, os.WriteFile(filepath.Join(crash(step, running, FormatLong), markerName+".tmp"), part, 0o600))
	}

	s, _ = openTest(t, path, Options{Partitions: 4, Format: FormatShort})
	crash("renamed", path, FormatShort)
	for i, value := range valueOfEachKind("second") {
		k := keyOfKind("changed", i)
		_, err := s.Merge(t.Context(), k, peerObject(7, 2, value), replica.MergeOptions{})
		must(t, err)
		want[k] = value
		crash(fmt.Sprint("after write ", i), path, FormatShort)
	}
	<-s.forest.built
	endSegment(t, s)
	if must(t, s.collectTo(t.Context(), 0, 1, true)); shortRecords(t, s) <= len(valueOfEachKind("")) {
		t.Fatal("the collector has rewritten no record")
	}
	crash("after long records were moved", path, FormatShort)

	for _, im := range images {
		for _, wanted := range []int{0, FormatShort} {
			t.Run(fmt.Sprintf("%s, option %d", im.step, wanted), func(t *testing.T) {
				path, values := t.TempDir(), maps.Clone(im.values)
				copyDir(t, im.path, path)
				s, d := openTest(t, path, Options{Partitions: 4, Format: wanted})
				defer closeTest(t, s, d)
				mergeEachKind(t, s, "later", 1, values)
				wantValues(t, s, values)
				checkSums(t, s)
				format, short := formatOf(t, path), shortRecords(t, s)
				if format != max(im.format, wanted) || (short > 0) != (format == FormatShort) || s.MayHaveLost() {
					t.Errorf("format %d with %d short records; may have lost writes: %v", format, short, s.MayHaveLost())
				}
			})
		}
	}
}

func TestAStartThatCannotNoteTheSwitchFails(t *testing.T) {
	path, want := t.TempDir(), map[replica.Key]string{}
	s, d := openTest(t, path, Options{Partitions: 4, Format: FormatLong})
	mergeEachKind(t, s, "old", 1, want)
	closeTest(t, s, d)
	obstacle := filepath.Join(path, markerName+".tmp")
	must(t, os.Mkdir(obstacle, 0o700))
	d, err := OpenDir(path, "test")
	must(t, err)
	if _, err := Open(d, Options{Partitions: 4, Format: FormatShort}); !errors.Is(err, ErrDirectory) {
		t.Fatal(err)
	}
	must(t, errors.Join(d.Close(), os.Remove(obstacle)))
	s, _ = openTest(t, path, Options{Partitions: 4})
	if wantValues(t, s, want); formatOf(t, path) != FormatLong || shortRecords(t, s) > 0 {
		t.Error("the directory has changed its format")
	}
}

// Peers compare digests, and quotas count sizes.
func TestBothFormatsShowTheSameRecords(t *testing.T) {
	var pages [][]ListEntry
	var bytes, disk []int64
	for _, format := range []int{FormatLong, FormatShort} {
		path := t.TempDir()
		s, d := openTest(t, path, Options{Partitions: 4, Format: format})
		for version := range uint64(2) {
			mergeEachKind(t, s, "k", 1+version, map[replica.Key]string{})
		}
		<-s.forest.built
		before, _ := s.Contents()
		all, live := s.journal.size()
		closeTest(t, s, d)
		s, _ = openTest(t, path, Options{Partitions: 4})
		<-s.forest.built
		after, _ := s.Contents()
		if _, counted := s.journal.size(); counted != live || after != before {
			t.Errorf("format %d: a start counts %d live bytes and %+v, the writes had %d and %+v", format, counted, after, live, before)
		}
		page, err := s.List(t.Context(), ListRequest{Bucket: "b", Partitions: []int{0, 1, 2, 3}})
		must(t, err)
		pages, bytes, disk = append(pages, page.Entries), append(bytes, after.Bytes), append(disk, all)
	}
	if len(pages[0]) != 5 || !slices.Equal(pages[0], pages[1]) || bytes[0] != bytes[1] || disk[1] > disk[0]/2 {
		t.Errorf("listings %+v, bytes %v, journals %v", pages, bytes, disk)
	}
}

// The collector passes over a record whose place is noted as replaced, and places are noted in steps of journalLeast bytes. Compressed
// objects of all lengths lie side by side here, and every second one is replaced.
func TestCollectionKeepsTheNeighboursOfReplacedRecords(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Partitions: 4, Durability: OS, CacheBytes: -1})
	want := map[replica.Key]string{}
	for version, step := range []int{1, 2} {
		for i := 0; i < 600; i += step {
			k, value := keyOfKind("", i), noise("", i/2)+strings.Repeat(fmt.Sprint(version), 2000)
			_, err := s.Merge(t.Context(), k, peerObject(7, uint64(1+version), value), replica.MergeOptions{})
			must(t, err)
			want[k] = value
		}
	}
	<-s.forest.built
	endSegment(t, s)
	must(t, s.collectSegment(t.Context(), (*s.journal.segments.Load())[1]))
	wantValues(t, s, want)
}

func TestADamagedCompressedValueIsCorruptAndHealed(t *testing.T) {
	path := t.TempDir()
	s, _ := openTest(t, path, Options{Partitions: 4, Durability: OS})
	k, value := keyOfKind("k", 1), valueOfEachKind("k")[4]
	_, err := s.Merge(t.Context(), k, peerObject(7, 1, value), replica.MergeOptions{})
	must(t, err)
	x, segment := extentOfKey(t, s, k), filepath.Join(path, journalName, segmentName(1))
	if x.size > len(value)/4 {
		t.Fatalf("%d bytes are stored in %d", len(value), x.size)
	}
	for i := range int64(x.size) {
		if i > 0 {
			flipBit(t, segment, int64(x.Offset)+i-1) // back
		}
		flipBit(t, segment, int64(x.Offset)+i)
		if st, err := s.Get(k); !errors.Is(err, ErrCorrupt) || st.Found {
			t.Fatalf("byte %d: found %v, %v", i, st.Found, err)
		}
	}
	_, err = s.Merge(t.Context(), k, peerObject(7, 1, value), replica.MergeOptions{Heal: true})
	must(t, err)
	wantValues(t, s, map[replica.Key]string{k: value})
}

// The guard keeps room for the tombstones of small values. The node that deletes a key need not be the one that wrote it.
func TestTheReserveCoversEachTombstone(t *testing.T) {
	for _, format := range []int{FormatLong, FormatShort} {
		s := openMemory(t, Options{Format: format, Partitions: 4})
		<-s.forest.built
		for size := range 100 {
			k, o := keyOfKind("k", size), peerObject(7, 1, noise("", size))
			o.Siblings[0].ContentType, o.Siblings[0].Stamp = "application/x-www-form-urlencoded", s.hlc.Next(s.opt.Now().UnixMilli())
			o.Siblings[0].ID = vclock.WriteID{Key: [16]byte{1}, Body: [16]byte{2}, Client: true}
			_, err := s.Merge(t.Context(), k, o, replica.MergeOptions{})
			must(t, err)
			live, _ := s.cache.Header(record.EncodeKey(k))
			id := vclock.WriteID{Key: [16]byte{3}, Body: [16]byte{4}, Client: true}
			mustMint(t, s, k, vclock.Write{Deleted: true, LastWriteWins: true, ID: id})
			dead, _ := s.cache.Header(record.EncodeKey(k))
			grown, kept := dead.Len()+dead.Stored()-live.Len()-live.Stored(), contentsOf(nil, live).growth
			if !dead.Life.Deleted || int64(grown) > kept {
				t.Fatalf("format %d: a value of %d bytes grows by %d, and the guard keeps %d", format, size, grown, kept)
			}
		}
	}
}
