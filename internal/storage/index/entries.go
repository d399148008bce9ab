package index

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"

	"github.com/dgraph-io/badger/v4/pb"
	"google.golang.org/protobuf/proto"
)

const (
	manifestStart  = 8 // bytes before the first entry
	manifestHeader = 8 // of an entry: length and checksum
)

// entry is one change of the tables in the manifest. The first entry has all tables that there were when the file was written.
type entry struct {
	at     int64
	length int // behind its header
	made   []*pb.ManifestChange
	gone   []uint64
}

func (e entry) end() int64 { return e.at + manifestHeader + int64(e.length) }

// readEntries returns the entries of a manifest from an offset on, but for a last one that is not whole.
func readEntries(f *os.File, from int64) (entries []entry, err error) {
	b, err := io.ReadAll(io.NewSectionReader(f, from, math.MaxInt64-from))
	if err != nil {
		return nil, err
	}
	for len(b) >= manifestHeader {
		e := entry{at: from, length: int(binary.BigEndian.Uint32(b))}
		if e.length > len(b)-manifestHeader {
			break
		}
		body := b[manifestHeader:][:e.length]
		if binary.BigEndian.Uint32(b[4:]) != checksum(body) {
			return nil, fmt.Errorf("%s: the entry at %d does not match its checksum", f.Name(), e.at)
		}
		var set pb.ManifestChangeSet
		if err := proto.Unmarshal(body, &set); err != nil {
			return nil, err
		}
		for _, c := range set.Changes {
			if c.Op == pb.ManifestChange_CREATE {
				e.made = append(e.made, c)
			} else {
				e.gone = append(e.gone, c.Id)
			}
		}
		entries = append(entries, e)
		from, b = e.end(), b[manifestHeader+e.length:]
	}
	return entries, nil
}

// listing has the tables that a manifest lists, by their numbers.
type listing map[uint64]*pb.ManifestChange

func listingOf(entries []entry) listing {
	l := make(listing)
	for _, e := range entries {
		l.apply(e)
	}
	return l
}

func (l listing) apply(e entry) {
	for _, c := range e.made {
		l[c.Id] = c
	}
	for _, id := range e.gone {
		delete(l, id)
	}
}

// changeTo returns the change that makes another listing of this one.
func (l listing) changeTo(other listing) (made []*pb.ManifestChange, gone []uint64) {
	for id, c := range other {
		if l[id] == nil {
			made = append(made, c)
		}
	}
	for id := range l {
		if other[id] == nil {
			gone = append(gone, id)
		}
	}
	return made, gone
}

// appendTo writes the entry at the position of f.
func (e entry) appendTo(f *os.File) error {
	set := pb.ManifestChangeSet{Changes: e.made}
	for _, id := range e.gone {
		set.Changes = append(set.Changes, &pb.ManifestChange{Id: id, Op: pb.ManifestChange_DELETE})
	}
	body, err := proto.Marshal(&set)
	if err != nil {
		return err
	}
	_, err = f.Write(withHeader(body))
	return err
}

// erase replaces the entry by one of the same length that changes nothing, since others may follow it.
func (e entry) erase(f *os.File) error {
	_, err := f.WriteAt(emptyEntry(e.length), e.at)
	return err
}

// emptyEntry returns an entry that changes nothing, with as many bytes behind its header as one that does. They are fields that
// badger does not know, with the value 0: two bytes each, and one of three where the length is odd.
func emptyEntry(length int) []byte {
	body := bytes.Repeat([]byte{15 << 3, 0}, length/2)
	if length%2 == 1 {
		body = append([]byte{15 << 3, 0x80, 0}, body[2:]...)
	}
	return withHeader(body)
}

func withHeader(body []byte) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(len(body)))
	b = binary.BigEndian.AppendUint32(b, checksum(body))
	return append(b, body...)
}

func checksum(body []byte) uint32 { return crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)) }
