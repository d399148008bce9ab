package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/internal/storage/record"
)

// The journal has all that is committed, in order, in segments of some size. It is written, and with Fsync synced, before
// the index gets to know of a change, and what the index had not yet written to its tables when the process ended comes from there:
// the index's own logs are never read. The values of records stay in it; the index has where they are.
//
// A segment begins with a header, all numbers big endian:
//
//	 0  4  magic "DLSG"
//	 4  1  version
//	 5  3  zero
//	 8  4  its number
//	12  4  zero
//	16  8  number of its first frame
//	24  8  its salt, random bits: no value that a client chose looks like a frame
//	32  8  xxhash64 of all before
//
// Frames follow, each one commit:
//
//	 0  4  magic "DLFR"
//	 4  4  length of the whole
//	 8  8  its number, one more than that of the one before, over all segments
//	16  8  xxhash64 of all before this field and all behind it, with the segment's salt as seed
//	24    changes
//
// and changes are
//
//	 0  1  kind
//	 1  2  length of the key
//	 3  4  length of the index's value
//	 7  4  length of the payload
//	11    the index's key and value, and the payload, which the index does not get
const (
	journalName      = "journal"
	segmentExtension = ".seg"

	segmentMagic   = "DLSG"
	segmentVersion = 1
	segmentHeader  = 40

	frameMagic   = "DLFR"
	frameHeader  = 24
	changeHeader = 11
	// maxFrame bounds what a frame may claim to be: a batch that ends with the largest object.
	maxFrame = record.MaxObject + 64<<20

	changeSet    = 1
	changeDelete = 2

	// segmentSize is where a segment ends, after the frame that reaches it. While no next one can be made, it goes on up to segmentMost.
	segmentSize = 64 << 20
	segmentMost = 1 << 30
	// zeroAhead is how many bytes are written as zeros at once, ahead of the end, when each commit is synced: to sync a
	// block that the file did not have before takes a write of the inode, or of the file system's journal, too.
	zeroAhead = 256 << 10
	// zeroBelow is the size from which a frame gets no zeros behind it: writing such frames twice costs more than it saves.
	zeroBelow = 64 << 10
	// tellEvery is after how many bytes the index is told how far the journal is. As much is told again after a crash.
	tellEvery = 256 << 10
)

var zeros [zeroAhead]byte

// errMoved: the segment is gone. The record was written again elsewhere before.
var errMoved = errors.New("moved in the journal")

// notWritten is why a commit failed of which nothing is in the journal, nor in the index. A later one may succeed.
type notWritten struct{ error }

func (e notWritten) Unwrap() error { return e.error }

func isNotWritten(err error) bool {
	_, is := errors.AsType[notWritten](err)
	return is
}

// position is between two frames.
type position struct {
	segment uint32
	offset  int64
	next    uint64 // number of the frame behind it
}

type journal struct {
	dir string
	// create makes the file of a segment.
	create func(id uint32) (segmentFile, error)
	// sync and syncDir put a segment and its name on the disk; with OS they are left to syncAll.
	sync    func(segmentFile) error
	syncDir func(string) error
	syncs   bool
	seed    uint64 // of the segments' salts

	segments atomic.Pointer[map[uint32]*segment] // never changed, only replaced, by who holds mu

	mu     sync.Mutex // held while something is committed
	at     *segment   // that is written
	next   uint64     // number of the next frame
	told   position   // what the index was last told of it
	zeroed int64      // up to where at has blocks
	failed error      // of a commit whose frame was written. That frame stays the last one, which the next start writes again

	syncing   sync.Mutex    // taken before mu
	syncErr   error         // of syncAll, under syncing
	unnamed   bool          // under syncing: the name of a segment may not be on the disk
	synced    atomic.Uint64 // number of the last frame that is on the disk
	collector collector
}

type segment struct {
	id   uint32
	salt uint64
	file segmentFile
	end  atomic.Int64 // of its frames
	live atomic.Int64 // the footprints of the records that the index refers to, about
	// replaced are places that the index does not refer to any more.
	replaced replaced
	// unsynced: with OS, it may have frames that are not on the disk.
	unsynced atomic.Bool
	// damaged: not all of it can be read, so it is not collected.
	damaged atomic.Bool
}

func segmentName(id uint32) string { return fmt.Sprintf("%08d%s", id, segmentExtension) }

// newJournal returns a journal in memory that has no segment yet.
func newJournal(seed uint64) *journal {
	j := &journal{seed: seed, next: 1, sync: segmentFile.Sync, syncDir: func(string) error { return nil }}
	j.create = func(uint32) (segmentFile, error) { return &memorySegment{}, nil }
	j.collector.busy, j.collector.restFor = make(chan struct{}, 1), restForTables
	j.segments.Store(&map[uint32]*segment{})
	return j
}

// openSegments opens what there is of a journal, and makes its directory where there is none.
func openSegments(dir string, seed uint64, o Options) (*journal, error) {
	if err := makeDir(dir); err != nil {
		return nil, err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	j := newJournal(seed)
	j.dir, j.syncDir, j.syncs = dir, syncPath, o.Durability == Fsync
	j.create = func(id uint32) (segmentFile, error) { return openDiskSegment(dir, id, os.O_CREATE|os.O_TRUNC) }
	found := *j.segments.Load()
	for _, f := range files {
		number, ok := strings.CutSuffix(f.Name(), segmentExtension)
		id, err := strconv.ParseUint(number, 10, 32)
		if !ok || err != nil || f.Name() != segmentName(uint32(id)) {
			continue
		}
		file, err := openDiskSegment(dir, uint32(id), 0)
		if err != nil {
			return nil, errors.Join(err, j.close())
		}
		if o.segment != nil {
			file = o.segment(file)
		}
		found[uint32(id)] = &segment{id: uint32(id), salt: j.salt(uint32(id)), file: file}
	}
	return j, nil
}

// salt returns the salt of a segment. It can be told without the segment's header, so the frames outlive damage of the header. Earlier
// releases drew a salt for each segment, which only the header has.
func (j *journal) salt(id uint32) uint64 {
	var h xxhash.Digest
	h.ResetWithSeed(j.seed)
	h.Write(binary.BigEndian.AppendUint32(nil, id))
	return h.Sum64()
}

// ids lists the segments, the oldest first.
func (j *journal) ids() []uint32 { return slices.Sorted(maps.Keys(*j.segments.Load())) }

// begin begins a new segment, from now on the one that is written. mu is held, or nobody commits. If it fails, no file is left: the present
// segment may go on, and a start would miss frames between the two.
func (j *journal) begin(id uint32) error {
	file, err := j.create(id)
	if err != nil {
		return err
	}
	g := &segment{id: id, salt: j.salt(id), file: file}
	if _, err := file.WriteAt(g.header(j.next), 0); err != nil {
		return errors.Join(err, file.remove())
	}
	if j.syncs {
		if err := errors.Join(j.sync(file), j.syncDir(j.dir)); err != nil {
			return errors.Join(err, file.remove())
		}
	}
	j.at = g
	j.at.end.Store(segmentHeader)
	j.zeroed = 0
	all := maps.Clone(*j.segments.Load())
	all[id] = j.at
	j.segments.Store(&all)
	return nil
}

// goOn has commits follow the frames of a segment that an earlier start has left. A commit that was cut short may have left something there.
func (j *journal) goOn(g *segment) error {
	if err := errors.Join(g.file.Truncate(g.end.Load()), j.sync(g.file)); err != nil {
		return err
	}
	j.at, j.zeroed = g, 0
	return nil
}

// end ends the segment that is written.
func (j *journal) end() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.begin(j.at.id + 1)
}

func (g *segment) header(first uint64) []byte {
	b := make([]byte, segmentHeader)
	copy(b, segmentMagic)
	b[4] = segmentVersion
	binary.BigEndian.PutUint32(b[8:], g.id)
	binary.BigEndian.PutUint64(b[16:], first)
	binary.BigEndian.PutUint64(b[24:], g.salt)
	binary.BigEndian.PutUint64(b[32:], xxhash.Sum64(b[:32]))
	return b
}

// commit writes the change to the journal, and then to the index. So nobody reads what the end of the process, or with Fsync a
// power cut, takes back.
func (j *journal) commit(u *update) (err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.failed != nil {
		return j.failed
	}
	defer func() {
		if !isNotWritten(err) {
			j.failed = err
		}
	}()
	if full := j.at.end.Load(); full >= segmentSize {
		// Where that fails, as without a free file descriptor, the present segment goes on.
		if err := j.begin(j.at.id + 1); err != nil && full >= segmentMost {
			return notWritten{err}
		}
	}
	end := j.at.end.Load()
	if err := u.seal(position{j.at.id, end, j.next}, j.at.salt); err != nil {
		return notWritten{err}
	}
	after := position{j.at.id, end + int64(len(u.frame)), j.next + 1}
	tell := after.segment != j.told.segment || after.offset >= j.told.offset+tellEvery
	if tell {
		if err := u.Txn.Set(positionKey, encodePosition(after)); err != nil {
			return notWritten{err}
		}
	}
	if err := j.append(u.frame, end); err != nil {
		return err
	}
	if err := u.Txn.Commit(); err != nil {
		return err
	}
	if tell {
		j.told = after
	}
	return nil
}

func (j *journal) append(frame []byte, end int64) error {
	if _, err := j.at.file.WriteAt(frame, end); err != nil {
		j.zeroed = 0
		return notWritten{errors.Join(err, j.at.file.Truncate(end))} // a part of a frame counts for nothing, but takes room
	}
	end += int64(len(frame))
	j.at.end.Store(end)
	j.next++
	if !j.syncs {
		j.at.unsynced.Store(true)
		return nil
	}
	if end > j.zeroed && len(frame) < zeroBelow {
		j.zeroed = (end + zeroAhead) &^ 4095
		_, _ = j.at.file.WriteAt(zeros[:j.zeroed-end], end) // where it fails, the next commit takes its blocks itself
	}
	if err := j.sync(j.at.file); err != nil {
		return err
	}
	j.synced.Store(j.next - 1)
	return nil
}

// syncAll has all that was committed on the disk, where commits do not see to that. Once it failed it always does: the system may
// say of what it could not write that it is on the disk, when it is asked again.
func (j *journal) syncAll() error {
	j.syncing.Lock()
	defer j.syncing.Unlock()
	if j.syncErr != nil {
		return j.syncErr
	}
	j.mu.Lock()
	last := j.next - 1
	j.mu.Unlock()
	made := false
	for _, g := range *j.segments.Load() {
		if !g.unsynced.Swap(false) {
			continue
		}
		made = true
		if err := j.sync(g.file); err != nil && !errors.Is(err, os.ErrClosed) {
			j.syncErr = fmt.Errorf("sync the journal: %w", err)
			return j.syncErr
		}
	}
	if !made && !j.unnamed {
		return nil // with Fsync, commits see to all of this
	}
	j.unnamed = true
	if err := j.syncDir(j.dir); err != nil {
		return err
	}
	j.unnamed = false
	j.synced.Store(last)
	return nil
}

// read fills b with what is at a place.
func (j *journal) read(p record.Location, b []byte) error {
	g := (*j.segments.Load())[p.Segment]
	if g == nil {
		return errMoved
	}
	_, err := g.file.ReadAt(b, int64(p.Offset))
	switch {
	case errors.Is(err, os.ErrClosed):
		return errMoved
	case errors.Is(err, io.EOF):
		return record.Corrupt("the journal ends before the record does")
	case isBadSector(err):
		return record.Corrupt("%v", err)
	case err != nil:
		return fmt.Errorf("%w: %w", ErrRead, err)
	}
	return nil
}

// readNow is read that does not wait for the disk.
func (j *journal) readNow(p record.Location, b []byte) error {
	g := (*j.segments.Load())[p.Segment]
	if g == nil {
		return errMoved
	}
	return g.file.readNow(b, int64(p.Offset))
}

// count has a segment hold n bytes more that the index refers to, or less. It reports whether there is that segment.
func (j *journal) count(p record.Location, n int) bool {
	g := (*j.segments.Load())[p.Segment]
	if g != nil {
		g.live.Add(int64(n))
	}
	return g != nil
}

// replaced notes that the index does not refer to a place any more: a commit that said so has succeeded.
func (j *journal) replaced(p record.Location) {
	if g := (*j.segments.Load())[p.Segment]; g != nil {
		g.replaced.add(p.Offset)
	}
}

// size is what all segments have, and what of it the index refers to, in bytes.
func (j *journal) size() (all, live int64) {
	all, garbage := j.since(0)
	return all, all - garbage
}

// remove deletes a segment. Who still reads it gets errMoved.
func (j *journal) remove(g *segment) error {
	j.mu.Lock()
	all := maps.Clone(*j.segments.Load())
	delete(all, g.id)
	j.segments.Store(&all)
	j.mu.Unlock()
	return g.file.remove()
}

// close ends the journal. Nobody commits or reads any more.
func (j *journal) close() error {
	var err error
	for _, g := range *j.segments.Load() {
		err = errors.Join(err, g.file.Close())
	}
	return err
}
