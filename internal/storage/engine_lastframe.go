package storage

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// leastSector is the smallest part of a file that a disk writes as a whole.
const leastSector = 512

// end looks at the end of the journal, where no later frame tells whether something is missing.
func (r *replay) end() error {
	if err := r.reachedTables(); err != nil || r.last == nil {
		return err
	}
	if err := r.writeAgain(); isNoRoom(err) { // a file system that copies on write needs some
		return fmt.Errorf("%w: %w; make room", ErrFull, err)
	} else if err != nil {
		if err := r.miss(); err != nil {
			return err
		}
	}
	return r.lookBehind()
}

// lookBehind looks for a damaged frame behind the last good one of the segment that was read last.
func (r *replay) lookBehind() error {
	offset := r.last.end.Load()
	size, err := r.last.file.Size()
	if err != nil || size <= offset {
		return err
	}
	f := &frames{g: r.last}
	rest, err := f.window(offset, int(min(size-offset, maxFrame)))
	if err != nil || f.blind == 0 && isCutShort(rest, offset, r.last.salt) {
		return err
	}
	if err := r.miss(); err != nil {
		return err
	}
	return r.salvageEnd()
}

// writeAgain writes and syncs the last frame once more. If its sync has failed, the system may show it from memory, and never write it.
func (r *replay) writeAgain() error {
	if r.latest.size == 0 {
		return nil
	}
	frame := make([]byte, r.latest.size)
	if err := r.j.read(r.latest.Location, frame); err != nil {
		return err
	}
	file := (*r.j.segments.Load())[r.latest.Segment].file
	if _, err := file.WriteAt(frame, int64(r.latest.Offset)); err != nil {
		return err
	}
	return r.j.sync(file)
}

// isCutShort reports whether b, which a segment has at an offset behind its last frame, may be what a crash has left of a commit, or is nothing. A
// crash leaves sectors unwritten: they are zeros, or the file ends before them. Anything else is damage of a frame that may have been acknowledged.
func isCutShort(b []byte, offset int64, salt uint64) bool {
	if len(b) < frameHeader {
		return true
	}
	for i := range frameMagic { // a crash leaves each byte of the header as it should be, or zero
		if b[i] != 0 && b[i] != frameMagic[i] {
			return false
		}
	}
	if binary.BigEndian.Uint32(b[4:]) > maxFrame || hasWrongLength(b, salt) {
		return false
	}
	size := max(frameHeader, int(binary.BigEndian.Uint32(b[4:]))) // what follows is of a later commit
	there := b[:min(size, len(b))]
	for at, end := 0, leastSector-int(offset%leastSector); at < len(there); at, end = end, end+leastSector {
		if isZeros(there[at:min(end, len(there))]) {
			return true
		}
	}
	return size > len(b) && string(b[:4]) == frameMagic
}

// hasWrongLength reports whether b begins with a frame that is whole but for the length in its header.
func hasWrongLength(b []byte, salt uint64) bool {
	size := frameHeader
	for {
		c, err := parseChange(b[size:])
		if err != nil {
			break
		}
		size += c.payload + c.size
	}
	frame := slices.Clone(b[:size])
	binary.BigEndian.PutUint32(frame[4:], uint32(size))
	return binary.BigEndian.Uint64(frame[16:]) == frameSum(salt, frame)
}
