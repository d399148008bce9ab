package replica

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/vclock"
)

// A digest does not cover an object's notes of replaced requests. A read that needs the notes names its copy by a digest with notes.
// The first half of such a digest is unchanged, and the second half is a hash of the whole digest and the notes.
// A replica of an earlier release takes it for the digest of another object, and sends its own object.

// WithNotes returns the digest with notes of an object that has the given digest and notes.
func WithNotes(digest vclock.Digest, notes []vclock.Retired) vclock.Digest {
	b := append(make([]byte, 0, 3<<10), digest[:]...) // enough for a busy key
	for i := range notes {
		n := &notes[i]
		b = binary.BigEndian.AppendUint64(append(append(b, n.ID.Key[:]...), n.ID.Body[:]...), uint64(n.At))
	}
	binary.BigEndian.PutUint64(digest[8:], xxhash.Sum64(b))
	return digest
}

// Is reports whether known is the copy's digest, with or without notes. For a copy from Recent, known must be the argument of Recent.
func (c *Copy) Is(known vclock.Digest) bool {
	if known == c.Digest || c.SameNotes {
		return true
	}
	return [8]byte(known[:]) == [8]byte(c.Digest[:]) && known == WithNotes(c.Digest, c.Object.Retired)
}
