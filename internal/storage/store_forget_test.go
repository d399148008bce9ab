package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// oneEIO answers the read that counts down to zero with EIO.
type oneEIO struct {
	segmentFile
	left *atomic.Int32
}

func (f oneEIO) readNow([]byte, int64) error { return errors.ErrUnsupported } // so writes use ReadAt

func (f oneEIO) ReadAt(b []byte, offset int64) (int, error) {
	if f.left.Add(-1) == 0 {
		return 0, syscall.EIO
	}
	return f.segmentFile.ReadAt(b, offset)
}

// A leaver has delivered a hint and is killed. The frame that deleted the hint is damaged. When it is taken back, one read of the hint fails.
func TestForgetLeavesNoHintAfterAPassingEIO(t *testing.T) {
	for read := range int32(3) {
		t.Run(fmt.Sprint("failing read ", read), func(t *testing.T) {
			var left atomic.Int32
			o := Options{Partitions: 4}
			k, all := replica.Key{Partition: 1, Bucket: "b", Key: "deleted"}, []int{0, 1, 2, 3}
			s, d := openTest(t, t.TempDir(), o)
			ack := putHint(t, s, nodeA, k, peerObject(7, 1, strings.Repeat("secret", 100)))
			name, from := segmentName(s.journal.at.id), s.journal.at.end.Load()
			if gone, err := s.DeleteHint(t.Context(), nodeA, k, ack.Digest); !gone || err != nil {
				t.Fatal(gone, err)
			}
			must(t, s.AddFrame())
			path := killed(t, s, d)
			flipBit(t, filepath.Join(path, journalName, name), from+frameHeader+changeHeader)
			o.segment = func(f segmentFile) segmentFile { return oneEIO{f, &left} }
			s, _ = openTest(t, path, o)
			<-s.forest.built
			s.inTables.Store(0)
			s.journal.collector.restFor = 0
			left.Store(read)
			if err := s.Forget(t.Context(), all); err != nil {
				must(t, s.Forget(t.Context(), all)) // the node prepares again
			}
			must(t, s.EnterRounds(t.Context(), map[int]uint64{1: 5}))
			for _, h := range allHints(t, s, nodeA, 10, 0) {
				t.Errorf("after Forget, the store hands out %.6q in round %d", h.Object.Siblings[0].Value, h.Round)
			}
		})
	}
}
