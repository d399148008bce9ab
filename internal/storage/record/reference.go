package record

import "encoding/binary"

// Location is where a payload begins in the journal. The zero value means that the payload is not in the journal.
type Location struct{ Segment, Offset uint32 }

// Reference is the payload of a record whose object is in the journal.
type Reference struct {
	Location
	Sum uint64 // xxhash64 of the stored object
}

// ReferenceSize is the length of an encoded Reference, in bytes.
const ReferenceSize = 4 + 4 + 8

// Encode returns the segment, the offset and the sum, big endian.
func (r Reference) Encode() (b [ReferenceSize]byte) {
	binary.BigEndian.PutUint32(b[:], r.Segment)
	binary.BigEndian.PutUint32(b[4:], r.Offset)
	binary.BigEndian.PutUint64(b[8:], r.Sum)
	return b
}

// DecodeReference is the inverse of Reference.Encode. Errors wrap ErrCorrupt.
func DecodeReference(b []byte) (Reference, error) {
	if len(b) != ReferenceSize {
		return Reference{}, Corrupt("reference to the journal of %d bytes, want %d", len(b), ReferenceSize)
	}
	be := binary.BigEndian
	return Reference{Location{be.Uint32(b), be.Uint32(b[4:])}, be.Uint64(b[8:])}, nil
}
