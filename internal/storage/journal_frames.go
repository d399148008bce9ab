package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"syscall"

	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/internal/storage/record"
)

// change is one of a frame.
type change struct {
	kind       byte
	key, value []byte
	payload    int // where it begins in the frame
	size       int // of the payload
}

// parseChange reads the change that b begins with. Its payload's place is that in b.
func parseChange(b []byte) (change, error) {
	if len(b) < changeHeader {
		return change{}, record.Corrupt("a change of %d bytes", len(b))
	}
	key, value, payload := int(binary.BigEndian.Uint16(b[1:])), int(binary.BigEndian.Uint32(b[3:])), int(binary.BigEndian.Uint32(b[7:]))
	size := changeHeader + key + value + payload
	if b[0] != changeSet && b[0] != changeDelete || key == 0 || size > len(b) {
		return change{}, record.Corrupt("a change of kind %d and %d bytes, there are %d", b[0], size, len(b))
	}
	return change{b[0], b[changeHeader:][:key], b[changeHeader+key:][:value], size - payload, payload}, nil
}

// isRecord reports whether the change sets a record, whose checksums prove the lengths, too. at is where the payload is.
func (c change) isRecord(at record.Location) bool {
	if c.kind != changeSet || c.key[0] != spaceObject && c.key[0] != spaceHint {
		return false
	}
	if x, ok := extentOf(c.key, c.value); ok {
		return x.Location == at && x.size == c.size
	}
	_, _, err := record.Decode(c.key, c.value)
	return err == nil && c.size == 0
}

// changes calls fn for each change of a frame whose checksum was checked.
func changes(frame []byte, fn func(change) error) error {
	for at := frameHeader; at < len(frame); {
		c, err := parseChange(frame[at:])
		if err != nil {
			return err
		}
		next := at + c.payload + c.size
		c.payload += at
		if err := fn(c); err != nil {
			return err
		}
		at = next
	}
	return nil
}

// frames reads a segment.
type frames struct {
	g      *segment
	offset int64  // of the next frame
	next   uint64 // the least number that the next frame can have
	gap    bool   // any number of frames may be missing before the next one
	// skipped: something could not be read, or is no frame and stands before one.
	skipped bool
	blind   int64 // before this offset, something could not be read
	wasted  int   // bytes that were read as a frame and are none

	buf    []byte // what the file has from at on
	at     int64
	memory []byte // of buf
}

const (
	readAhead = 1 << 20
	// sectors is the unit in which the system reads a file. One bad sector of the disk takes as much.
	sectors = 4096
	// mostWasted bounds the search behind a damage, where a client may have filled a value with what looks like frames.
	mostWasted = 4 * segmentSize
)

// window returns what the file has at an offset: n bytes, or fewer at its end.
func (f *frames) window(offset int64, n int) ([]byte, error) {
	if offset < f.at || offset+int64(n) > f.at+int64(len(f.buf)) {
		if want := max(n, readAhead); len(f.memory) < want {
			f.memory = make([]byte, want)
		}
		read, err := f.g.file.ReadAt(f.memory, offset)
		if isBadSector(err) {
			read, err = f.readAround(offset)
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		f.buf, f.at = f.memory[:read], offset
	}
	b := f.buf[offset-f.at:]
	return b[:min(n, len(b))], nil
}

// isBadSector reports whether the disk has lost what was to be read.
func isBadSector(err error) bool { return errors.Is(err, syscall.EIO) }

// readAround reads what can be read, and leaves zeros in place of the rest.
func (f *frames) readAround(offset int64) (read int, err error) {
	f.skipped = true
	clear(f.memory)
	for read < len(f.memory) {
		at := offset + int64(read)
		part := f.memory[read:min(len(f.memory), read+sectors-int(at%sectors))]
		n, err := f.g.file.ReadAt(part, at)
		if isBadSector(err) {
			n, err = len(part), nil
			f.blind = max(f.blind, at+int64(n))
		}
		if read += n; err != nil {
			return read, err
		}
	}
	return read, nil
}

// atEnd reports whether nothing but zeros follows.
func (f *frames) atEnd() (bool, error) {
	for at := f.offset; ; {
		b, err := f.window(at, readAhead)
		if err != nil || len(b) == 0 {
			return err == nil, err
		}
		if !isZeros(b) {
			return false, nil
		}
		at += int64(len(b))
	}
}

// open reads the header, and returns the number of the first frame. io.EOF: nothing can be read of the segment.
func (f *frames) open() (first uint64, err error) {
	b, err := f.window(0, segmentHeader)
	be := binary.BigEndian
	switch {
	case err != nil:
		return 0, err
	case len(b) < segmentHeader, string(b[:4]) != segmentMagic, be.Uint64(b[32:]) != xxhash.Sum64(b[:32]), be.Uint32(b[8:]) != f.g.id:
		return 0, io.EOF
	case b[4] != segmentVersion:
		return 0, fmt.Errorf("version %d, this release knows %d", b[4], segmentVersion)
	}
	f.g.salt, f.next = be.Uint64(b[24:]), be.Uint64(b[16:])
	return f.next, nil
}

// read returns the next frame, which is good until the next call. What cannot be read is passed over; io.EOF: no frame
// follows.
func (f *frames) read() ([]byte, error) {
	frame, err := f.frameAt(f.offset)
	if err != nil {
		return nil, err
	}
	if frame == nil {
		// The end, a commit that was cut short, or damage: then others follow.
		next, err := f.search(f.offset + 1)
		if err != nil {
			return nil, err
		}
		f.offset, f.skipped = next, true
		if frame, err = f.frameAt(next); err != nil {
			return nil, err
		}
	}
	f.offset += int64(len(frame))
	f.next, f.gap = binary.BigEndian.Uint64(frame[8:])+1, false
	return frame, nil
}

// frameAt returns the frame at an offset, or nil where none begins.
func (f *frames) frameAt(offset int64) ([]byte, error) {
	b, err := f.window(offset, frameHeader)
	if err != nil || len(b) < frameHeader || string(b[:4]) != frameMagic {
		return nil, err
	}
	size := int(binary.BigEndian.Uint32(b[4:]))
	if all, err := f.g.file.Size(); err != nil || size < frameHeader || int64(size) > min(maxFrame, all-offset) {
		return nil, err
	}
	if b, err = f.window(offset, size); err != nil || len(b) < size {
		return nil, err
	}
	if binary.BigEndian.Uint64(b[16:]) != frameSum(f.g.salt, b) {
		f.wasted += size
		return nil, nil
	}
	return b, nil
}

// search finds the next frame from an offset on. io.EOF: there is none.
func (f *frames) search(offset int64) (int64, error) {
	for {
		b, err := f.window(offset, frameHeader)
		if err != nil {
			return 0, err
		}
		if len(b) < frameHeader {
			return 0, io.EOF
		}
		b = f.buf[offset-f.at:] // all that is in memory
		headers := len(b) - frameHeader + 1
		i := bytes.Index(b[:headers+len(frameMagic)-1], []byte(frameMagic))
		if i < 0 {
			offset += int64(headers)
			continue
		}
		offset += int64(i)
		if f.mayFollow(binary.BigEndian.Uint64(b[i+8:]), offset) {
			if frame, err := f.frameAt(offset); err != nil || frame != nil {
				return offset, err
			}
			if f.wasted > mostWasted {
				f.skipped, f.blind = true, math.MaxInt64
				return 0, io.EOF
			}
		}
		offset++
	}
}

// mayFollow reports whether the frame at an offset can have a number: those that are missing before it took room, too.
func (f *frames) mayFollow(number uint64, offset int64) bool {
	return number >= f.next && (f.gap || number-f.next <= uint64(offset-f.offset)/frameHeader)
}

func isZeros(b []byte) bool { return len(bytes.TrimLeft(b, "\x00")) == 0 }
