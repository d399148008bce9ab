package storage

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// Each frame of a Number is damaged in turn, with and without the names in the layout. The store numbers again, and is killed again.
func TestDamageOfEachFrameOfNumber(t *testing.T) {
	t.Parallel()
	o, names := Options{Partitions: 4}, []string{"own"}
	s, d := openTest(t, t.TempDir(), o)
	early, late := replica.Key{Partition: 1, Bucket: "own", Key: "early"}, replica.Key{Partition: 5, Bucket: "own", Key: "late"}
	put(t, s, early, "v")
	must(t, s.SetMark(t.Context(), []int{2}, replica.MarkBehind))
	must(t, s.MarkDropped(t.Context(), nodeA, early))
	name, from := segmentName(s.journal.at.id), s.journal.at.end.Load()
	must(t, s.Number(t.Context(), names))
	to := s.journal.at.end.Load()
	put(t, s, late, "v")
	path := killed(t, s, d)
	b, err := os.ReadFile(filepath.Join(path, journalName, name))
	must(t, err)
	for at := from; at < to; at += int64(binary.BigEndian.Uint32(b[at+4:])) {
		for _, layout := range [][]string{nil, names} {
			t.Run(fmt.Sprint(at, layout), func(t *testing.T) {
				image := t.TempDir()
				copyDir(t, path, image)
				flipBit(t, filepath.Join(image, journalName, name), at+frameHeader+changeHeader)
				o.Numbered = layout
				s, d := openTest(t, image, o)
				must(t, s.Number(t.Context(), names))
				s, _ = openTest(t, killed(t, s, d), o)
				if !get(t, s, early).Found || !get(t, s, late).Found {
					t.Error("a key is gone")
				}
				for p := range 8 {
					if m, _ := s.Marks(p); m&replica.MarkDamaged == 0 {
						t.Errorf("partition %d is not marked", p)
					}
				}
			})
		}
	}
}
