package storage

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// scrubAll checks the whole journal, and then partition 1.
func scrubAll(t *testing.T, s *Store) (suspects map[uint32]int64, c replica.PartitionCheck) {
	t.Helper()
	suspects = map[uint32]int64{}
	for at, newest := (replica.JournalPlace{}), uint32(0); at.Segment <= newest; {
		j, err := s.CheckJournal(t.Context(), at)
		if err != nil {
			t.Fatal(err)
		}
		if at, newest = j.Next, j.Newest; j.Suspect != (replica.JournalPlace{}) {
			suspects[j.Suspect.Segment] = j.Suspect.Offset
		}
	}
	c, err := s.CheckPartition(t.Context(), 1, suspects)
	if err != nil {
		t.Fatal(err)
	}
	return suspects, c
}

// watchedReads notes the reads of a segment behind its header.
type watchedReads struct {
	segmentFile
	reads, jumps int
	end          int64
}

func (f *watchedReads) ReadAt(b []byte, offset int64) (int, error) {
	if offset > 0 {
		if f.reads++; offset > f.end || offset < f.end-scrubBuffer {
			f.jumps++
		}
		f.end = offset + int64(len(b))
	}
	return f.segmentFile.ReadAt(b, offset)
}

func TestScrubReadsInSequence(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{Partitions: 2, Durability: OS})
	<-s.forest.built
	const keys = 1000
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(keys) {
		put(t, s, numberedKey(i), noise("v", 3000))
	}
	put(t, s, numberedKey(0), noise("v", 3*scrubBuffer))
	g := s.journal.at
	f := &watchedReads{segmentFile: g.file, end: segmentHeader}
	g.file = f
	suspects, c := scrubAll(t, s)
	if len(suspects) > 0 || c.Damaged || c.Differences > 0 || c.Bytes > 200*keys {
		t.Errorf("suspects %v, %+v", suspects, c)
	}
	if most := int(g.end.Load()/scrubBuffer) + 5; f.jumps > 0 || f.reads > most || f.end != g.end.Load() {
		t.Errorf("%d reads (at most %d) with %d jumps ended at %d of %d", f.reads, most, f.jumps, f.end, g.end.Load())
	}
}

func TestScrubFindsDamagedValues(t *testing.T) {
	for name, damage := range map[string]func(g *segment, path string, x extent) error{
		"a bit": func(_ *segment, path string, x extent) error { flipBit(t, path, int64(x.Offset)+100); return nil },
		"a bit, and the salt": func(_ *segment, path string, x extent) error {
			flipBit(t, path, 25)
			flipBit(t, path, int64(x.Offset)+100)
			return nil
		},
		"a bad sector": func(g *segment, _ string, x extent) error {
			g.file = badSector{g.file, int64(x.Offset) + 2*sectors}
			return nil
		},
		"a cut file": func(_ *segment, path string, x extent) error { return os.Truncate(path, int64(x.Offset)+100) },
		"zeros for a frame": func(g *segment, path string, _ extent) error {
			b, _ := os.ReadFile(path)
			last := int64(bytes.LastIndex(b, []byte(frameMagic)))
			_, err := g.file.WriteAt(make([]byte, g.end.Load()-last), last)
			return err
		},
	} {
		var mu sync.Mutex
		reported := map[replica.Key]bool{}
		s, _ := openTest(t, t.TempDir(), Options{Partitions: 2, Durability: OS, Corrupt: func(k replica.Key) {
			mu.Lock()
			defer mu.Unlock()
			reported[k] = true
		}})
		<-s.forest.built
		for i := range 10 {
			put(t, s, numberedKey(i), noise("v", 4*sectors))
		}
		g, hit := s.journal.at, numberedKey(9)
		endSegment(t, s)
		whole, _ := s.Root(1)
		if err := damage(g, filepath.Join(s.journal.dir, segmentName(g.id)), extentOfKey(t, s, hit)); err != nil {
			t.Fatal(err)
		}
		suspects, c := scrubAll(t, s)
		root, _ := s.Root(1)
		mu.Lock()
		if len(suspects) != 1 || !c.Damaged || root == whole || len(reported) != 1 || !reported[hit] {
			t.Errorf("%s: suspects %v, %+v, reported %v", name, suspects, c, reported)
		}
		mu.Unlock()
		// The sums count the value as unreadable now. A check without suspects must not take that for an error.
		if c, err := s.CheckPartition(t.Context(), 1, nil); err != nil || !c.Damaged || c.Differences > 0 {
			t.Errorf("%s, checked again: %+v, %v", name, c, err)
		}
	}
}
