package storage

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/internal/storage/changelog"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/internal/storage/names"
	"github.com/dunlindb/dunlin/internal/storage/record"
	"github.com/dunlindb/dunlin/vclock"
)

// update is a change of the index, and the frame of the journal that tells it. It is to be discarded.
type update struct {
	index.Txn
	memory
}

// memory is what an update writes to. The next one may use it again.
type memory struct {
	frame   []byte
	records []journaledRecord
	logged  changelog.Commit
	packer  record.Packer
}

func (m memory) again() memory {
	if cap(m.frame) > bufferKept || m.packer.Cap() > bufferKept {
		return memory{}
	}
	clear(m.records)
	return memory{m.frame[:0], m.records[:0], m.logged.Again(), m.packer}
}

// journaledRecord is a record whose payload stays in the journal. It gets its value when its place is known.
type journaledRecord struct {
	e                   *entry
	h                   record.Header
	value, payload, end int // in the frame
}

// Set and Delete are as those of index.Txn.
func (u *update) Set(key, value []byte) error {
	u.note(changeSet, key, value, 0)
	return u.Txn.Set(key, value)
}

func (u *update) Delete(key []byte) error {
	u.note(changeDelete, key, nil, 0)
	return u.Txn.Delete(key)
}

func (u *update) note(kind byte, key, value []byte, payload int) {
	if len(u.frame) == 0 {
		u.frame = append(u.frame, zeros[:frameHeader]...)
	}
	u.frame = append(u.frame, kind)
	u.frame = binary.BigEndian.AppendUint16(u.frame, uint16(len(key)))
	u.frame = binary.BigEndian.AppendUint32(u.frame, uint32(len(value)))
	u.frame = binary.BigEndian.AppendUint32(u.frame, uint32(payload))
	u.frame = append(append(u.frame, key...), value...)
}

// setRecord sets what an entry holds. The encoded object is packed if the header is short, and may stay in the journal.
func (u *update) setRecord(e *entry, h record.Header, object []byte) error {
	stored := object
	if h.Short {
		stored = u.packer.Pack(object)
	}
	h.Size, h.Saved, h.Journaled = len(object), len(object)-len(stored), len(object) >= journalLeast
	if e.header = h; !h.Journaled {
		e.value = h.Encode(e.key, stored)
		return u.Set(e.key, e.value)
	}
	value := h.Len() + record.ReferenceSize
	u.note(changeSet, e.key, zeros[:value], len(stored))
	at := len(u.frame)
	u.frame = append(u.frame, stored...)
	u.records = append(u.records, journaledRecord{e, h, at - value, at, len(u.frame)})
	return nil
}

// footprint is how many bytes of a frame a record takes whose payload stays in the journal. A move writes all of them again, so
// none of them is garbage while the index refers to the record.
func footprint(key []byte, h record.Header) int {
	return changeHeader + len(key) + h.Len() + record.ReferenceSize + h.Stored()
}

// seal ends the frame, which is to be written at a position of a segment.
func (u *update) seal(at position, salt uint64) error {
	if len(u.frame) == 0 {
		u.frame = append(u.frame, zeros[:frameHeader]...)
	}
	for _, r := range u.records {
		payload := u.frame[r.payload:r.end]
		r.e.at = record.Location{Segment: at.segment, Offset: uint32(at.offset) + uint32(r.payload)}
		ref := record.Reference{Location: r.e.at, Sum: xxhash.Sum64(payload)}.Encode()
		r.e.value = r.h.Append(u.frame[:r.value], r.e.key, ref[:])[r.value:]
		if err := u.Txn.Set(r.e.key, r.e.value); err != nil {
			return err
		}
	}
	f := u.frame
	copy(f, frameMagic)
	binary.BigEndian.PutUint32(f[4:], uint32(len(f)))
	binary.BigEndian.PutUint64(f[8:], at.next)
	binary.BigEndian.PutUint64(f[16:], frameSum(salt, f))
	return nil
}

func frameSum(salt uint64, frame []byte) uint64 {
	var h xxhash.Digest
	h.ResetWithSeed(salt)
	h.Write(frame[:16])
	h.Write(frame[frameHeader:])
	return h.Sum64()
}

// journalLeast is the smallest encoded object that stays in the journal. A smaller one costs the index less than a second read.
const journalLeast = 256

// Packed objects, too, begin at least journalLeast bytes apart in the journal; otherwise this does not compile. The type replaced
// needs that distance: the collector would drop a live record that shared its bit with a replaced record.
const _ uint = record.LeastCompressed + changeHeader + record.LeastHeaderSize + record.ReferenceSize - journalLeast

// readFunc is a way to read the journal.
type readFunc func(*journal, record.Location, []byte) error

// packedBuffers hold packed objects between the journal and Unpack.
var packedBuffers = sync.Pool{New: func() any { return new([]byte) }}

// object returns the encoded object that a record refers to, by read or readNow.
func (j *journal) object(r record.Reference, h record.Header, read readFunc) ([]byte, error) {
	var b []byte
	if h.Saved == 0 || h.Stored() > bufferKept {
		b = make([]byte, h.Stored())
	} else {
		kept := packedBuffers.Get().(*[]byte)
		defer packedBuffers.Put(kept)
		*kept = slices.Grow((*kept)[:0], h.Stored())
		b = (*kept)[:h.Stored()]
	}
	if err := read(j, r.Location, b); err != nil {
		return nil, err
	}
	if xxhash.Sum64(b) != r.Sum {
		return nil, record.Corrupt("the checksum of its value does not match")
	}
	return h.Unpack(b)
}

// setName and deleteName change names together with their records. A frame omits these names, and a replay derives them.

// setName and deleteName change the name of a record in the index alone. In a frame, names would count as garbage, and the store would
// collect segments whose records are all needed.
func (u *update) setName(object []byte) error { return names.Set(&u.Txn, object) }

func (u *update) deleteName(object []byte) error { return names.Delete(&u.Txn, object) }

// extent is a payload in the journal.
type extent struct {
	record.Location
	size int
}

// recordExtent is the payload of a record in the journal.
type recordExtent struct {
	extent
	footprint int
}

// extentOf tells what the journal has of a record or a hint, if anything, by the index's value.
func extentOf(key, value []byte) (x recordExtent, ok bool) {
	h, payload, err := record.Decode(key, value)
	if err != nil || !h.Journaled {
		return recordExtent{}, false
	}
	ref, err := record.DecodeReference(payload)
	return recordExtent{extent{ref.Location, h.Stored()}, footprint(key, h)}, err == nil
}

const entryOverhead = 64 // the index's own, and more

const opOverhead = 512

// weigh is at least the length of the encoded object.
func weigh(o vclock.Object) int {
	return o.Bytes() + 32 + 96*len(o.Siblings) + 48*(len(o.Context)+len(o.Retired))
}
