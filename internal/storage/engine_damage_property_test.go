package storage

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// extentInFile is where the journal has the frame of a record.
type extentInFile struct {
	segment  string
	from, to int64
}

// history is what a store acknowledged, and images of its directory.
type history struct {
	values          map[replica.Key]string
	frames          map[replica.Key]extentInFile
	segments        []string
	synced          uint64 // the last frame that peers heard of
	killed, stopped string
}

// writeHistory writes keys over and over to several segments. badger has tables with a part of it.
func writeHistory(t *testing.T, rnd *rand.Rand) history {
	t.Helper()
	h := history{values: map[replica.Key]string{}, frames: map[replica.Key]extentInFile{}, killed: t.TempDir(), stopped: t.TempDir()}
	path := t.TempDir()
	s, d := openTest(t, path, Options{Partitions: 8})
	spySync(s, func(segmentFile) error { return nil }) // only to be fast
	for i := range 300 {
		k := replica.Key{Partition: rnd.IntN(8), Bucket: "b", Key: fmt.Sprint(rnd.IntN(200))}
		value := fmt.Sprint(i, noise("v", rnd.IntN(3000)), strings.Repeat("compressed", rnd.IntN(2)*100))
		from := s.journal.at.end.Load()
		put(t, s, k, value)
		h.values[k], h.frames[k] = value, extentInFile{filepath.Base(s.journal.at.file.Name()), from, s.journal.at.end.Load()}
		switch i {
		case 60, 180, 240:
			endSegment(t, s)
		case 120:
			if err := s.flush(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, id := range s.journal.ids() {
		h.segments = append(h.segments, segmentName(id))
	}
	copyDir(t, path, h.killed)
	h.synced = s.SyncedFrame()
	closeTest(t, s, d)
	copyDir(t, path, h.stopped)
	return h
}

// journalDamage is done to a part of a segment.
type journalDamage struct {
	extentInFile
	kind string
}

var damageKinds = []string{"bit", "zeros", "bad sector", "short file", "lost file"}

func (h history) drawDamage(rnd *rand.Rand, kind string) journalDamage {
	d := journalDamage{extentInFile{segment: h.segments[rnd.IntN(len(h.segments))]}, kind}
	end := int64(0)
	for _, f := range h.frames {
		if f.segment == d.segment {
			end = max(end, f.to)
		}
	}
	d.from = rnd.Int64N(end)
	if rnd.IntN(4) == 0 {
		d.from = rnd.Int64N(segmentHeader)
	}
	switch kind {
	case "bit":
		d.to = d.from + 1
	case "zeros":
		d.to = d.from + 1 + rnd.Int64N(10_000)
	case "bad sector":
		d.from -= d.from % sectors
		d.to = d.from + sectors
	case "short file":
		d.to = math.MaxInt64
	case "lost file":
		d.from, d.to = 0, math.MaxInt64
	}
	return d
}

// apply does the damage to a directory. A bad sector is only there for a store that is opened with options of the damage.
func (d journalDamage) apply(t *testing.T, dir string) {
	t.Helper()
	path := filepath.Join(dir, journalName, d.segment)
	var err error
	switch d.kind {
	case "bit":
		flipBit(t, path, d.from)
	case "zeros":
		var f *os.File
		if f, err = os.OpenFile(path, os.O_RDWR, 0); err == nil {
			_, err = f.WriteAt(make([]byte, d.to-d.from), d.from)
			err = errors.Join(err, f.Close())
		}
	case "short file":
		err = os.Truncate(path, d.from)
	case "lost file":
		err = os.Remove(path)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (d journalDamage) options() Options {
	return Options{Partitions: 8, CacheBytes: -1, segment: func(f segmentFile) segmentFile {
		if d.kind == "bad sector" && filepath.Base(f.Name()) == d.segment {
			return badSector{f, d.from}
		}
		return f
	}}
}

// check reads everything. What the damage did not hit is whole. What it hit is whole, an error, incomplete, in a marked partition, or behind the last
// frame that the store has, which peers know.
func (d journalDamage) check(t *testing.T, s *Store, h history) {
	t.Helper()
	for k, value := range h.values {
		at := h.frames[k]
		hit := at.segment == d.segment && d.from < at.to && at.from < d.to
		st, err := s.Get(k)
		mark, _ := s.Marks(k.Partition)
		switch {
		case err == nil && st.Found && !st.Incomplete && string(st.Record.Siblings[0].Value) == value:
		case !hit:
			t.Errorf("%v at %+v was not hit, and is not whole: found %v, %v", k, at, st.Found, err)
		case errors.Is(err, ErrCorrupt), st.Incomplete:
		case err != nil:
			t.Errorf("%v: %v", k, err)
		case mark != replica.MarkDamaged && s.FrameAtOpen() >= h.synced:
			t.Errorf("%v is lost, nobody can tell: found %v, mark %v, frame %d of %d", k, st.Found, mark, s.FrameAtOpen(), h.synced)
		}
	}
}

// openCopy opens a copy of an image that the damage was done to.
func (d journalDamage) openCopy(t *testing.T, image string) *Store {
	t.Helper()
	dir := t.TempDir()
	copyDir(t, image, dir)
	d.apply(t, dir)
	s, _ := openTest(t, dir, d.options())
	return s
}

func damagedAfterACrash(t *testing.T, h history, d journalDamage) {
	d.check(t, d.openCopy(t, h.killed), h)
}

func damagedAfterACleanStop(t *testing.T, h history, d journalDamage) {
	d.check(t, d.openCopy(t, h.stopped), h)
}

// damagedBeforeAKilledStart has the first start killed at its first commit.
func damagedBeforeAKilledStart(t *testing.T, h history, d journalDamage) {
	dir, killed := t.TempDir(), t.TempDir()
	copyDir(t, h.killed, dir)
	d.apply(t, dir)
	var kill sync.Once
	o := d.options()
	o.Commit = func(commit func() error) error {
		kill.Do(func() { copyDir(t, dir, killed) })
		return commit()
	}
	s, held := openTest(t, dir, o)
	closeTest(t, s, held)
	kill.Do(func() { copyDir(t, dir, killed) }) // if there was nothing to commit
	s, _ = openTest(t, killed, d.options())
	d.check(t, s, h)
}

func damagedBeforeACollection(t *testing.T, h history, d journalDamage) {
	dir := t.TempDir()
	copyDir(t, h.killed, dir)
	s, held := openTest(t, dir, d.options())
	endSegment(t, s)                                                    // what is written from here on is not damaged
	put(t, s, replica.Key{Partition: 0, Bucket: "b", Key: "next"}, "v") // so that a crash does not need the older segments any more
	if d.kind != "lost file" {                                          // which the store would still have open
		d.apply(t, dir)
	}
	collectAll(t, s)
	d.check(t, s, h)
	closeTest(t, s, held)
	s, _ = openTest(t, dir, d.options())
	d.check(t, s, h)
}

// damagedWhileDropping has the process killed while it drops a partition and collects segments. One of these is damaged then.
func damagedWhileDropping(t *testing.T, h history, d journalDamage) {
	const dropped = 3
	dir, killed := t.TempDir(), t.TempDir()
	copyDir(t, h.killed, dir)
	var commits atomic.Int64
	kill := 1 + d.from%40
	o := d.options()
	o.Commit = func(commit func() error) error {
		if commits.Add(1) == kill {
			copyDir(t, dir, killed)
		}
		return commit()
	}
	s, held := openTest(t, dir, o)
	endSegment(t, s)
	if err := s.StartDrop(t.Context(), []int{dropped}); err != nil {
		t.Fatal(err)
	}
	collectAll(t, s)
	closeTest(t, s, held)
	if commits.Load() < kill {
		copyDir(t, dir, killed)
	}
	if _, err := os.Stat(filepath.Join(killed, journalName, d.segment)); err == nil { // it is not collected yet
		d.apply(t, killed)
	}
	s, _ = openTest(t, killed, d.options())
	poll.Eventually(t, 20*time.Second, "the partition is dropped", func() bool { return !s.drops.has(dropped) })
	h.values = maps.Clone(h.values)
	maps.DeleteFunc(h.values, func(k replica.Key, _ string) bool { return k.Partition == dropped })
	d.check(t, s, h)
}

var damageSeeds = flag.Int("storage.damages", 1, "how many series of damages TestDamageCostsWhatItHolds does to the journal")

// Whatever happens to a part of the journal, and whenever, costs what that part holds, and is not taken for "not found" or an older value.
func TestDamageCostsWhatItHolds(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	tier.SkipRace(t, "it measures")
	for seed := range tier.AllSeeds(*damageSeeds) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		h := writeHistory(t, rnd)
		for _, kind := range damageKinds {
			for _, moment := range []struct {
				name string
				test func(*testing.T, history, journalDamage)
			}{
				{"after a crash", damagedAfterACrash},
				{"after a clean stop", damagedAfterACleanStop},
				{"before a killed start", damagedBeforeAKilledStart},
				{"before a collection", damagedBeforeACollection},
				{"while a partition is dropped", damagedWhileDropping},
			} {
				d := h.drawDamage(rnd, kind)
				t.Run(fmt.Sprintf("%d/%s/%s", seed, kind, moment.name), func(t *testing.T) {
					t.Logf("%+v", d)
					moment.test(t, h, d)
				})
			}
		}
	}
}
