package record

import (
	"bytes"
	"slices"

	"github.com/klauspost/compress/s2"
)

// A packed object is shorter than the encoded object that it stands for. Its first byte names the method:
//
//	0  S2. One byte counts the bytes of padding. The padding follows, and then one block
//	n  the encoded object lacks phrases[n-1]. One byte says where the phrase belongs, and the rest of the object follows
const methodS2 = 0

// LeastCompressed is the length to which Pack pads a compressed object. Omitting a phrase saves at most 51 bytes. So no object of
// 256 bytes or more is stored in less than LeastCompressed.
const LeastCompressed = 202

const (
	// compressFrom is the length of an encoded object from which S2 is tried. S2 saves about a tenth of a JSON value of 200 bytes.
	compressFrom = 1 << 10
	// A compressed object must save one byte in leastSaving. Less does not pay for the work of each read.
	leastSaving = 8
	// phraseWithin bounds the bytes in which a phrase is sought, so that its place fits into one byte.
	phraseWithin = 255
)

// The encoding of a sibling has the hash of the client's request, and then the content type with its length. The hash is zero for a write
// without an Idempotency-Key.
const noRequest = "\xc4\x10\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"

// phrases are byte strings that most small objects contain. Pack omits the first one that it finds. The list is a part of the format.
var phrases = [][]byte{
	[]byte(noRequest + "\xb8application/octet-stream"),
	[]byte(noRequest + "\xb0application/json"),
	[]byte(noRequest + "\xd9\x21application/x-www-form-urlencoded"),
	[]byte(noRequest + "\xb9text/plain; charset=utf-8"),
	[]byte(noRequest + "\xaatext/plain"),
	[]byte(noRequest),
	[]byte("\xb8application/octet-stream"),
	[]byte("\xb0application/json"),
	[]byte("\xd9\x21application/x-www-form-urlencoded"),
	[]byte("\xb9text/plain; charset=utf-8"),
	[]byte("\xaatext/plain"),
}

// Packer shortens encoded objects for short records. The zero value is ready. A Packer is not safe for concurrent use.
type Packer struct{ buf []byte }

// Pack returns the bytes to store for an encoded object: a shorter, packed object, or the object itself if packing does not pay. The caller
// sets Header.Saved to the difference of the lengths. The result is valid until the next call.
func (p *Packer) Pack(object []byte) []byte {
	if len(object) >= compressFrom {
		return p.compress(object)
	}
	start := object[:min(len(object), phraseWithin)]
	for i, phrase := range phrases {
		if at := bytes.Index(start, phrase); at >= 0 {
			p.buf = append(append(append(p.buf[:0], byte(i+1), byte(at)), object[:at]...), object[at+len(phrase):]...)
			return p.buf
		}
	}
	return object
}

func (p *Packer) compress(object []byte) []byte {
	room := s2.MaxEncodedLen(len(object))
	p.buf = append(slices.Grow(p.buf[:0], 2+room), methodS2, 0)
	b := p.buf[:2+len(s2.Encode(p.buf[2:2+room], object))] // Encode writes to the given bytes, because they are enough
	if len(b) > len(object)-len(object)/leastSaving {
		return object
	}
	if padding := LeastCompressed - len(b); padding > 0 {
		b = slices.Insert(b, 2, make([]byte, padding)...)
		b[1] = byte(padding)
	}
	return b
}

// Cap returns the bytes of memory that the Packer keeps.
func (p *Packer) Cap() int { return cap(p.buf) }

// Unpack returns the encoded object, given the bytes that the record stores. The result is stored itself if the object is not packed, and
// new memory otherwise. Errors wrap ErrCorrupt.
func (h Header) Unpack(stored []byte) ([]byte, error) {
	if h.Saved == 0 {
		return stored, nil
	}
	return h.UnpackCopy(stored)
}

// UnpackCopy is Unpack that always returns new memory. So stored may be on the caller's stack.
func (h Header) UnpackCopy(stored []byte) ([]byte, error) {
	switch {
	case h.Saved == 0:
		return bytes.Clone(stored), nil
	case len(stored) < 2 || int(stored[0]) > len(phrases) || int(stored[1]) > len(stored)-2:
		return nil, Corrupt("a packed object of %d bytes has an unknown method, or ends early", len(stored))
	case stored[0] == methodS2:
		return decompress(stored[2+int(stored[1]):], h.Size)
	}
	phrase, at, rest := phrases[stored[0]-1], int(stored[1]), stored[2:]
	if len(rest)+len(phrase) != h.Size {
		return nil, Corrupt("a packed object of %d bytes does not give %d", len(stored), h.Size)
	}
	return slices.Concat(rest[:at], phrase, rest[at:]), nil
}

func decompress(block []byte, size int) ([]byte, error) {
	if n, err := s2.DecodedLen(block); err != nil || n != size {
		return nil, Corrupt("a compressed object does not have the %d bytes of its header", size)
	}
	object, err := s2.Decode(nil, block)
	if err != nil {
		return nil, Corrupt("a compressed object: %v", err)
	}
	return object, nil
}
