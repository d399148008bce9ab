package storage

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// The scrub reads the journal frame by frame, and then the index partition by partition. An intact frame proves its values. So only
// records in a suspect part of the journal are read one by one.

const (
	// scrubStretch is the number of bytes after which CheckJournal returns, at the end of a frame.
	scrubStretch = 2 << 20
	scrubBuffer  = 64 << 10
	scrubFrame   = 12 << 20 // holds a batch that ends with a key at its default limit
	// singleRead is the least number of bytes that reading one value counts for.
	singleRead = 16 << 10
)

var errBadFrame = errors.New("not an intact frame")

// CheckJournal verifies the frames of the next stretch of the journal. from is zero, or Next of an earlier check, also of an earlier
// start. Errors: ErrClosed and the context's.
func (s *recounter) CheckJournal(ctx context.Context, from replica.JournalPlace) (replica.JournalCheck, error) {
	if !s.join() {
		return replica.JournalCheck{}, ErrClosed
	}
	defer s.wg.Done()
	ids := s.journal.ids()
	c := replica.JournalCheck{Newest: ids[len(ids)-1]}
	i, _ := slices.BinarySearch(ids, from.Segment)
	if i == len(ids) {
		c.Next.Segment = from.Segment + 1
		return c, ctx.Err()
	}
	if ids[i] != from.Segment {
		from = replica.JournalPlace{Segment: ids[i]}
	}
	c.Next.Segment = from.Segment + 1
	g := (*s.journal.segments.Load())[from.Segment]
	if g == nil {
		return c, ctx.Err()
	}
	begin, end := max(from.Offset, segmentHeader), g.end.Load()
	reached, err := g.checkFrames(begin, end, s.sweeper.review)
	c.Bytes = reached - begin
	switch {
	case errors.Is(err, os.ErrClosed): // the collector has taken the segment, and has verified what it moved
	case err != nil:
		c.Suspect = replica.JournalPlace{Segment: g.id, Offset: reached}
	case reached < end:
		c.Next = replica.JournalPlace{Segment: g.id, Offset: reached}
	}
	return c, ctx.Err()
}

// checkFrames verifies about scrubStretch bytes of frames between two offsets. It returns the offset after the last intact one.
// intact gets each such frame of up to scrubFrame bytes, with its offset.
func (g *segment) checkFrames(begin, end int64, intact func(*segment, int64, []byte)) (reached int64, err error) {
	var header [segmentHeader]byte
	if _, err := g.file.ReadAt(header[:], 0); err != nil {
		return begin, err
	}
	salt := binary.BigEndian.Uint64(header[24:]) // with a damaged salt, no frame passes
	r := bufio.NewReaderSize(io.NewSectionReader(g.file, begin, end-begin), scrubBuffer)
	var turns turns
	var frame bytes.Buffer
	for reached = begin; reached < min(end, begin+scrubStretch); {
		frame.Reset()
		size, err := checkFrame(r, salt, &turns, &frame)
		if errors.Is(err, errBadFrame) && size == 0 && reached >= segmentSize {
			return end, nil // the zeros behind the last frame of a full segment
		}
		if err != nil {
			return reached, err
		}
		intact(g, reached, frame.Bytes())
		reached += int64(size)
	}
	return reached, nil
}

// checkFrame reads a frame, and returns the length that it claims. It computes frameSum piece by piece, since a frame may be very large.
// It copies a frame of up to scrubFrame bytes to kept.
func checkFrame(r *bufio.Reader, salt uint64, turns *turns, kept *bytes.Buffer) (size int, err error) {
	b, err := r.Peek(frameHeader)
	if err != nil {
		return 0, err
	}
	size, want := int(binary.BigEndian.Uint32(b[4:])), binary.BigEndian.Uint64(b[16:])
	if string(b[:4]) != frameMagic || size < frameHeader {
		return size, errBadFrame
	}
	var h xxhash.Digest
	h.ResetWithSeed(salt)
	h.Write(b[:16])
	for left := size - frameHeader; ; left -= len(b) {
		if size <= scrubFrame {
			kept.Write(b)
		}
		_, _ = r.Discard(len(b)) // b is in the buffer
		if left == 0 {
			break
		}
		turns.next()
		if b, err = r.Peek(min(left, scrubBuffer)); err != nil {
			return size, err
		}
		h.Write(b)
	}
	if h.Sum64() != want {
		return size, errBadFrame
	}
	return size, nil
}

// CheckPartition is Recount for a caller that has checked the journal. It reads only the values that the journal does not prove.
// suspects has, by segment, the offsets that CheckJournal reported.
func (s *recounter) CheckPartition(ctx context.Context, p int, suspects map[uint32]int64) (replica.PartitionCheck, error) {
	return s.recountPartition(ctx, p, func(x extent) bool {
		g := (*s.journal.segments.Load())[x.Segment]
		if g == nil {
			return true
		}
		proven, suspect := suspects[x.Segment]
		if !suspect {
			proven = g.end.Load()
		}
		return int64(x.Offset)+int64(x.size) > proven
	})
}

// everyValue makes a count read all values.
func everyValue(extent) bool { return true }
