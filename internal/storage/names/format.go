// Package names keeps the index of names, which orders the keys of a bucket across all partitions. DESIGN.md has the reasons.
//
// Each record has a name. The commit that creates a record sets its name, and the commit that removes the record deletes it. A name without
// a record is harmless. A record without a name would be missing from listings, so an Index says from when on the names are complete.
//
// The package reads the index, but commits only through its Deps. It starts no goroutine: its owner calls Run.
package names

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/internal/storage/record"
)

// Space is the first byte of the index key of every name. The rest is the key of the record without its slice. The value is the slice in
// two bytes, and a checksum of key and slice in four.
const Space = 'l'

const valueSize = 2 + 4

// Writer is a change of the index.
type Writer interface {
	Set(key, value []byte) error
	Delete(key []byte) error
}

// Key returns the index key of a name.
func Key(bucket, key string) []byte {
	b := append(make([]byte, 0, 2+len(bucket)+len(key)), Space)
	return append(append(append(b, bucket...), 0), key...)
}

// Set sets the name of the record that has the given index key.
func Set(w Writer, object []byte) error { return w.Set(of(object)) }

// Delete deletes the name of the record that has the given index key.
func Delete(w Writer, object []byte) error {
	key, _ := of(object)
	return w.Delete(key)
}

func of(object []byte) (key, value []byte) {
	var slice [2]byte
	if len(object) >= 3 { // a shorter key is damaged
		slice = [2]byte(object[1:])
	}
	rest := object[min(3, len(object)):]
	b := append(append(make([]byte, 0, 1+len(rest)+valueSize), Space), rest...)
	n := len(b)
	b = append(b, slice[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(xxhash.Sum64(b)))
	return b[:n:n], b[n:]
}

// sliceOf returns the slice that holds the record of a name. buf is scratch memory.
func sliceOf(key, value []byte, buf *[]byte) (int, error) {
	if len(value) == valueSize {
		*buf = append(append((*buf)[:0], key...), value[:2]...)
		if uint32(xxhash.Sum64(*buf)) == binary.BigEndian.Uint32(value[2:]) {
			return int(binary.BigEndian.Uint16(value)), nil
		}
	}
	return 0, record.Corrupt("a name in the index does not match its checksum")
}
