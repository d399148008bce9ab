package sim

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/dunlindb/dunlin/internal/proof/dircopy"
	"github.com/dunlindb/dunlin/internal/storage"
	"github.com/dunlindb/dunlin/internal/storage/index"
	"github.com/dunlindb/dunlin/ring"
)

// disk is a data directory that outlives the nodes that run on it.
type disk interface {
	Node() ring.NodeID
	Open() (*storage.Dir, error)
	// PowerCut leaves what is on the disk now to the next Open. The node that has it open changes nothing of that any more.
	PowerCut() error
	Sync()
	Close() error
}

// memoryDisk is a disk without files.
type memoryDisk struct{ *storage.MemoryDisk }

func (d memoryDisk) Open() (*storage.Dir, error) { return d.MemoryDisk.Open(), nil }

// fileDisk is a real data directory, which can be damaged, and put back from a copy. After a power cut the next node gets a copy
// of the directory, since the former one still runs.
type fileDisk struct {
	node ring.NodeID
	root string // of all copies

	commits sync.RWMutex // held while a node commits, so that a copy is of one moment
	copies  int
	path    string
}

// newFileDisk makes the directory of a node that has an id, but no data.
func newFileDisk(id ring.NodeID) (*fileDisk, error) {
	in := "/dev/shm" // where an fsync takes no time
	if _, err := os.Stat(in); err != nil {
		in = ""
	}
	root, err := os.MkdirTemp(in, "dunlin-sim-")
	if err != nil {
		return nil, err
	}
	d := &fileDisk{node: id, root: root, path: filepath.Join(root, "0")}
	marker := fmt.Sprintf(`{"format":2,"node":%q,"cluster":"sim","created":"2026-01-01T00:00:00Z"}`, id)
	return d, errors.Join(os.Mkdir(d.path, 0o700), os.WriteFile(filepath.Join(d.path, "dunlin.json"), []byte(marker), 0o600))
}

func (d *fileDisk) Node() ring.NodeID { return d.node }

func (d *fileDisk) Open() (*storage.Dir, error) { return storage.OpenDir(d.path, "sim") }

func (d *fileDisk) Sync() {}

func (d *fileDisk) Close() error { return os.RemoveAll(d.root) }

func (d *fileDisk) PowerCut() error {
	copied, err := d.copy()
	if err == nil {
		d.path = copied
	}
	return err
}

// copy copies the directory as it is now, also while a node runs on it.
func (d *fileDisk) copy() (path string, err error) {
	d.commits.Lock()
	defer d.commits.Unlock()
	d.copies++
	path = filepath.Join(d.root, fmt.Sprint(d.copies))
	return path, copyTree(d.path, path)
}

// commit is what stands around each commit of the node that runs.
func (d *fileDisk) commit(commit func() error) error {
	d.commits.RLock()
	defer d.commits.RUnlock()
	return commit()
}

// copyTree copies a directory, but for logs of the index, which are never read and large.
func copyTree(from, to string) error {
	return filepath.WalkDir(from, func(path string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // it is being replaced
			return nil
		}
		if err != nil {
			return err
		}
		at := filepath.Join(to, strings.TrimPrefix(path, from))
		if e.IsDir() {
			return os.Mkdir(at, 0o700)
		}
		if index.IsLog(path) {
			return nil
		}
		err = dircopy.File(path, at)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// damage changes a byte of a frame of the journal, while no node runs: of the last frame, the first one, or one of the last.
// After a crash the last one is left alone: a frame that was cut short looks the same.
func (d *fileDisk) damage(r *rand.Rand, clean bool) (what string, err error) {
	segments, err := filepath.Glob(filepath.Join(d.path, "journal", "*.seg"))
	if err != nil || len(segments) == 0 {
		return "nothing", err
	}
	slices.Sort(segments)
	for _, path := range slices.Backward(segments) { // the last one may have no frames yet
		b, err := os.ReadFile(path)
		if err != nil {
			return "", err
		}
		var frames []int
		for at := 40; at+24 < len(b) && string(b[at:at+4]) == "DLFR"; at += int(binary.BigEndian.Uint32(b[at+4:])) {
			frames = append(frames, at)
		}
		if !clean && len(frames) > 0 {
			frames = frames[:len(frames)-1]
		}
		if len(frames) == 0 {
			continue
		}
		i := [3]int{len(frames) - 1, 0, max(0, len(frames)-1-r.IntN(12))}[r.IntN(3)]
		length := int(binary.BigEndian.Uint32(b[frames[i]+4:]))
		b[frames[i]+16+r.IntN(length-16)] ^= 1
		return fmt.Sprintf("frame %d of %d in %s", i+1, len(frames), filepath.Base(path)), os.WriteFile(path, b, 0o600)
	}
	return "nothing", nil
}
