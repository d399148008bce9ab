package index

import (
	"bytes"
	"encoding/binary"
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

// readEntries returns the entries of a manifest, but for a last one that is not whole.
func readEntries(f *os.File) (entries []entry, err error) {
	b, err := io.ReadAll(io.NewSectionReader(f, 0, math.MaxInt64))
	if err != nil {
		return nil, err
	}
	for at := manifestStart; at+manifestHeader <= len(b); {
		body := b[at+manifestHeader:]
		e := entry{at: int64(at), length: int(binary.BigEndian.Uint32(b[at:]))}
		if e.length > len(body) {
			break
		}
		var set pb.ManifestChangeSet
		if err := proto.Unmarshal(body[:e.length], &set); err != nil {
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
		at += manifestHeader + e.length
	}
	return entries, nil
}

// listing has the tables that a manifest lists, by their numbers.
type listing map[uint64]*pb.ManifestChange

func listingOf(entries []entry) listing {
	l := make(listing)
	for _, e := range entries {
		for _, c := range e.made {
			l[c.Id] = c
		}
		for _, id := range e.gone {
			delete(l, id)
		}
	}
	return l
}

// changeTo returns the change that makes another listing of this one.
func (l listing) changeTo(other listing) (e entry) {
	for id, c := range other {
		if l[id] == nil {
			e.made = append(e.made, c)
		}
	}
	for id := range l {
		if other[id] == nil {
			e.gone = append(e.gone, id)
		}
	}
	return e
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

// erase replaces the entry by one of the same length that changes nothing, since badger writes on behind it.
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
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
	return append(b, body...)
}
