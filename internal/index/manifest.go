package index

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"google.golang.org/protobuf/proto"
)

// When badger cannot sync its manifest after a change, it deletes the tables that the change made, and tries again with new ones. But the
// manifest has the change from then on: it lists tables that are gone, and not those that were to be merged. No later start could open
// the directory. So takeBack takes the change out of the file. The manifest that badger has in memory, and writes anew after thousands of
// changes, stays wrong: the index is to be opened anew before long.

const (
	manifestStart  = 8 // bytes before the first entry
	manifestHeader = 8 // of an entry: length and checksum
)

// heard gets the arguments of what badger logs of a failure, on the goroutine that failed. When the manifest could not be written, badger has
// deleted the tables by then.
func (x *Index) heard(args []any) {
	for _, arg := range args {
		err, _ := arg.(error)
		if failed, ok := errors.AsType[*fs.PathError](err); ok && filepath.Base(failed.Path) == Manifest && x.opened.Load() {
			x.failed(errors.Join(err, x.takeBack()))
			return
		}
	}
}

// takeBack takes the changes out of the manifest whose tables badger has deleted since it could not sync them.
func (x *Index) takeBack() error {
	dir := x.db.Opts().Dir
	f, err := os.OpenFile(filepath.Join(dir, Manifest), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	before, err := x.undone(f)
	if err != nil {
		return err
	}
	// A table that a compaction has deleted after the manifest was read is not listed any more.
	now, err := x.undone(f)
	if err != nil {
		return err
	}
	for offset, length := range now {
		if _, both := before[offset]; !both {
			continue
		}
		if _, err := f.WriteAt(emptyEntry(length), offset); err != nil {
			return err
		}
	}
	return f.Sync()
}

// undone returns where the manifest has changes all of whose tables are listed, but neither on the disk nor in use, and how long they are.
func (x *Index) undone(f *os.File) (map[int64]int, error) {
	b, err := io.ReadAll(io.NewSectionReader(f, 0, math.MaxInt64))
	if err != nil {
		return nil, err
	}
	listed, made, lengths := make(map[uint64]bool), make(map[int64][]uint64), make(map[int64]int)
	for at := manifestStart; at+manifestHeader <= len(b); {
		body := b[at+manifestHeader:]
		length := int(binary.BigEndian.Uint32(b[at:]))
		if length > len(body) {
			break // badger is writing it
		}
		var set pb.ManifestChangeSet
		if err := proto.Unmarshal(body[:length], &set); err != nil {
			return nil, err
		}
		for _, c := range set.Changes {
			if listed[c.Id] = c.Op == pb.ManifestChange_CREATE; listed[c.Id] {
				made[int64(at)] = append(made[int64(at)], c.Id)
			}
		}
		lengths[int64(at)] = length
		at += manifestHeader + length
	}
	for _, t := range x.db.Tables() {
		listed[t.ID] = false // if its file is gone, that is another damage
	}
	out := make(map[int64]int)
	for at, tables := range made {
		gone := at != manifestStart // the first entry is no change, but all tables that there were when the file was written
		for _, id := range tables {
			info, err := os.Stat(table.NewFilename(id, filepath.Dir(f.Name())))
			// badger empties a file before it removes it.
			gone = gone && listed[id] && (errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0)
		}
		if gone {
			out[at] = lengths[at]
		}
	}
	return out, nil
}

// emptyEntry returns an entry of the manifest that changes nothing, with as many bytes behind its header as one that does. They are fields that
// badger does not know, with the value 0: two bytes each, and one of three where the length is odd.
func emptyEntry(length int) []byte {
	body := bytes.Repeat([]byte{15 << 3, 0}, length/2)
	if length%2 == 1 {
		body = append([]byte{15 << 3, 0x80, 0}, body[2:]...)
	}
	b := binary.BigEndian.AppendUint32(nil, uint32(length))
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
	return append(b, body...)
}
