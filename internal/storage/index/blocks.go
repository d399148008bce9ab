package index

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"sort"
	"sync"
	"syscall"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"google.golang.org/protobuf/proto"
)

// A table consists of blocks and a footer, which lists the blocks and holds the filter:
//
//	block:  entries, checksum, length of the checksum
//	footer: index, length of the index, checksum, length of the checksum
//
// Each length takes four bytes.
const lengthSize = 4

var (
	errCutShort = errors.New("the file was cut short")
	errChecksum = errors.New("its checksum does not match")
)

// blocks reads and verifies the blocks of one table. It reads the file and not badger's mapping, so a bad sector is an error.
type blocks struct {
	file  *os.File
	index *fb.TableIndex
}

// buffers holds a *[]byte for each reader of blocks.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// blocksOf returns the blocks of a table that badger has opened. They are valid while the table is.
func blocksOf(t *table.Table) blocks {
	rest, _, _ := cutLast(t.Data)
	_, index, _ := cutLast(rest)
	return blocks{t.Fd, fb.GetRootAsTableIndex(index, 0)}
}

// readFooter reads and verifies the footer of a table.
func readFooter(f *os.File) (blocks, error) {
	info, err := f.Stat()
	if err != nil {
		return blocks{}, err
	}
	sum, end, err := readLast(f, info.Size())
	if err != nil {
		return blocks{}, err
	}
	index, _, err := readLast(f, end)
	if err != nil {
		return blocks{}, err
	}
	if len(index) == 0 || !matches(index, sum) {
		return blocks{}, fmt.Errorf("%s is damaged: the list of its blocks: %w", f.Name(), errChecksum)
	}
	return blocks{f, fb.GetRootAsTableIndex(index, 0)}, nil
}

// readLast reads a part of a footer whose length stands before end. It also returns where that part begins.
func readLast(f *os.File, end int64) (part []byte, begin int64, err error) {
	var length [lengthSize]byte
	end -= lengthSize
	if _, err := f.ReadAt(length[:], max(0, end)); err != nil && err != io.EOF {
		return nil, 0, diskError(err)
	}
	if begin = end - int64(binary.BigEndian.Uint32(length[:])); begin < 0 {
		return nil, 0, fmt.Errorf("%s: %w", f.Name(), errCutShort)
	}
	part = make([]byte, end-begin)
	_, err = f.ReadAt(part, begin)
	return part, begin, diskError(err)
}

// cutLast cuts off the part whose length stands at the end of b.
func cutLast(b []byte) (rest, part []byte, ok bool) {
	end := int64(len(b)) - lengthSize
	if end < 0 {
		return nil, nil, false
	}
	begin := end - int64(binary.BigEndian.Uint32(b[end:]))
	if begin < 0 {
		return nil, nil, false
	}
	return b[:begin], b[begin:end], true
}

// matches reports whether data has the encoded checksum.
func matches(data, encoded []byte) bool {
	var sum pb.Checksum
	return proto.Unmarshal(encoded, &sum) == nil && sum.Algo == pb.Checksum_CRC32C &&
		sum.Sum == uint64(crc32.Checksum(data, y.CastagnoliCrcTable))
}

// diskError says what the failed read of a table means.
func diskError(err error) error {
	switch {
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("the disk has lost a file, or failed while the index was written: %w", err)
	case errors.Is(err, syscall.EIO):
		return fmt.Errorf("the disk has a bad sector: %v", err) // no trouble with the system, which other errors tell of
	}
	return err
}

func (b blocks) count() int { return b.index.OffsetsLength() }

// extent returns where the blocks from first to last begin and end in the file.
func (b blocks) extent(first, last int) (begin, end int) {
	var o fb.BlockOffset
	b.index.Offsets(&o, first)
	begin = int(o.Offset())
	b.index.Offsets(&o, last)
	return begin, int(o.Offset()) + int(o.Len())
}

// between returns the first and the last block that may have a key from low to high. A nil high is above all keys.
func (b blocks) between(low, high []byte) (first, last int) {
	var o fb.BlockOffset
	begins := func(i int) []byte {
		b.index.Offsets(&o, i)
		return y.ParseKey(o.KeyBytes())
	}
	n := b.count()
	first = max(0, sort.Search(n, func(i int) bool { return bytes.Compare(begins(i), low) >= 0 })-1)
	last = first
	for last+1 < n && (high == nil || bytes.Compare(begins(last+1), high) <= 0) {
		last++
	}
	return first, last
}

// read calls use with the bytes from begin to end.
func (b blocks) read(begin, end int, use func([]byte) error) error {
	buf := buffers.Get().(*[]byte)
	defer buffers.Put(buf)
	if cap(*buf) < end-begin {
		*buf = make([]byte, 2*(end-begin))
	}
	data := (*buf)[:end-begin]
	if _, err := b.file.ReadAt(data, int64(begin)); err != nil {
		return diskError(fmt.Errorf("%s at %d: %w", b.file.Name(), begin, err))
	}
	return use(data)
}

// verify reads a block, and compares it with its checksum.
func (b blocks) verify(i int) error {
	begin, end := b.extent(i, i)
	return b.read(begin, end, func(block []byte) error {
		if entries, sum, ok := cutLast(block); !ok || len(entries) == 0 || !matches(entries, sum) {
			return fmt.Errorf("%s is damaged: the block at %d: %w", b.file.Name(), begin, errChecksum)
		}
		return nil
	})
}
