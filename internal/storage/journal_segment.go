package storage

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

// segmentFile is what the journal needs of a file.
type segmentFile interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Name() string
	Size() (int64, error)
	Truncate(size int64) error
	// Sync puts its data on the disk.
	Sync() error
	// readNow is ReadAt that does not wait for the disk. It fails with errNotNow, or with errors.ErrUnsupported.
	readNow(b []byte, offset int64) error
	// remove deletes the file and closes it. Reads get os.ErrClosed from then on.
	remove() error
}

// errNotNow: what is to be read is not in memory.
var errNotNow = errors.New("not in memory")

type diskSegment struct{ *os.File }

func openDiskSegment(dir string, id uint32, flags int) (segmentFile, error) {
	f, err := os.OpenFile(filepath.Join(dir, segmentName(id)), os.O_RDWR|flags, 0o600)
	return diskSegment{f}, err
}

func (f diskSegment) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (f diskSegment) Sync() error { return fdatasync(f.File) }

func (f diskSegment) readNow(b []byte, offset int64) error { return readNow(f.File, b, offset) }

func (f diskSegment) remove() error { return errors.Join(os.Remove(f.Name()), f.Close()) }

// memorySegment is a file in memory, of stores that touch no disk.
type memorySegment struct {
	mu   sync.RWMutex
	data []byte
}

func (f *memorySegment) ReadAt(b []byte, offset int64) (int, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if offset >= int64(len(f.data)) {
		return 0, io.EOF
	}
	n := copy(b, f.data[offset:])
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

func (f *memorySegment) WriteAt(b []byte, offset int64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if end := int(offset) + len(b); end > len(f.data) {
		f.data = slices.Grow(f.data, end-len(f.data))[:end]
	}
	return copy(f.data[offset:], b), nil
}

func (f *memorySegment) Size() (int64, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return int64(len(f.data)), nil
}

func (f *memorySegment) Truncate(size int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.data = f.data[:min(int(size), len(f.data))]
	return nil
}

func (f *memorySegment) readNow(b []byte, offset int64) error {
	_, err := f.ReadAt(b, offset)
	return err
}

func (f *memorySegment) Name() string  { return "memory" }
func (f *memorySegment) Sync() error   { return nil }
func (f *memorySegment) Close() error  { return nil }
func (f *memorySegment) remove() error { return nil }

// replacedPage is the bytes of a segment whose places are noted together.
const replacedPage = 1 << 20

// replaced notes the places of a segment whose records were replaced or deleted since the store was opened, by a commit that
// succeeded. So whoever collects the segment need not ask the index for them, which takes longer than to write a record. It has a
// bit for each journalLeast bytes, since no two payloads begin closer, and only for pages where there is something to note.
// Safe for concurrent use.
type replaced struct {
	mu    sync.Mutex
	pages []*[replacedPage / journalLeast / 64]uint64
}

func (r *replaced) add(offset uint32) {
	page, bit := offset/replacedPage, offset%replacedPage/journalLeast
	r.mu.Lock()
	defer r.mu.Unlock()
	for int(page) >= len(r.pages) {
		r.pages = append(r.pages, nil)
	}
	if r.pages[page] == nil {
		r.pages[page] = new([replacedPage / journalLeast / 64]uint64)
	}
	r.pages[page][bit/64] |= 1 << (bit % 64)
}

func (r *replaced) has(offset uint32) bool {
	page, bit := offset/replacedPage, offset%replacedPage/journalLeast
	r.mu.Lock()
	defer r.mu.Unlock()
	return int(page) < len(r.pages) && r.pages[page] != nil && r.pages[page][bit/64]&(1<<(bit%64)) != 0
}
