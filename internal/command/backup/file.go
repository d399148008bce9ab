package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/dunlindb/dunlin/internal/command/bulk"
)

// Stream is a Target that cannot be read again, such as a pipe.
type Stream struct{ io.Writer }

// Append writes a part.
func (s Stream) Append(_ context.Context, _ int, part []byte) error {
	_, err := s.Write(part)
	return aboutRoom(err)
}

const partialSuffix = ".partial"

// ErrBusy says that two jobs write to one place.
var ErrBusy = errors.New("another backup is writing")

// File is a backup in an open file. The caller closes it.
type File struct {
	file *os.File
	name string // that Commit gives it

	pipe   io.Reader // of which file is a copy so far, or nil
	opened io.Closer // the pipe, if OpenFile opened it
}

// CreateFile opens path + ".partial" as a Store. Commit replaces an earlier backup at path, but no other file.
// If path is a symbolic link, the backup is written to its target.
func CreateFile(path string) (*File, error) {
	if err := checkReplaceable(path); err != nil {
		return nil, err
	}
	path, err := followLinks(path)
	if err != nil {
		return nil, err
	}
	f, err := lockPartial(path + partialSuffix)
	if err != nil {
		return nil, err
	}
	return &File{file: f, name: path}, nil
}

// followLinks returns the file to which path leads. That file need not exist. The caller has ruled out a loop.
func followLinks(path string) (string, error) {
	before, missing := os.Stat(path)
	target := path
	for range 255 {
		next, err := os.Readlink(target)
		if err != nil {
			break
		}
		if dir, _ := filepath.Split(target); !filepath.IsAbs(next) {
			next = dir + next // filepath.Join would resolve ".." without regard to links
		}
		target = next
	}
	if after, err := os.Lstat(target); missing == nil && (err != nil || !os.SameFile(before, after)) {
		return "", fmt.Errorf("%s leads to a file without a name; name a file, or - for stdout", path)
	}
	return target, nil
}

// lockPartial opens or makes the file of an unfinished backup, and locks it until it is closed.
func lockPartial(path string) (*os.File, error) {
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is %s, and the backup needs that name while it grows; remove it, or name another file", path, kindOf(info))
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|os.O_APPEND|syscall.O_NOFOLLOW, 0o600)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("the directory %s does not exist; make it, or name another file", filepath.Dir(path))
	}
	if err != nil {
		return nil, aboutRoom(err)
	}
	// Where the file system has no locks, the chain of the parts still exposes a second writer.
	// The previous holder of the lock may have finished this very file, and renamed it.
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) || !hasItsName(f) {
		return nil, errors.Join(fmt.Errorf("%w %s; wait for it, or name another file", ErrBusy, path), f.Close())
	}
	return f, nil
}

// hasItsName reports whether the name by which f was opened still leads to f.
func hasItsName(f *os.File) bool {
	open, err := f.Stat()
	if err != nil {
		return false
	}
	named, err := os.Lstat(f.Name())
	return err == nil && os.SameFile(open, named)
}

func kindOf(info os.FileInfo) string {
	switch mode := info.Mode(); {
	case mode.IsDir():
		return "a directory"
	case mode&os.ModeSymlink != 0:
		return "a symbolic link"
	case mode&os.ModeNamedPipe != 0:
		return "a pipe"
	case mode&os.ModeDevice != 0:
		return "a device"
	}
	return "no regular file"
}

// aboutRoom adds advice to the error of a full disk.
func aboutRoom(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w; make room on that disk", err)
	}
	return err
}

func checkReplaceable(path string) error {
	info, err := os.Stat(path)
	switch {
	case path == "":
		return errors.New("the name of the backup is empty; name a file, or - for stdout")
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.IsDir():
		return fmt.Errorf("%s is a directory; name a file in it, or give --keep N for dated backups", path)
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is %s; name a file, or give - and redirect stdout", path, kindOf(info))
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if head, err := io.ReadAll(io.LimitReader(f, int64(len(marker)))); err != nil || string(head) != marker[:len(head)] {
		return fmt.Errorf("%s exists and is no backup; name another file", path)
	}
	return nil
}

// OpenFile opens a backup as a Source. It copies a pipe as Spool does.
func OpenFile(path string) (*File, error) {
	f, err := os.Open(path)
	if _, partial := os.Stat(path + partialSuffix); errors.Is(err, os.ErrNotExist) && partial == nil {
		return nil, fmt.Errorf("the backup %s is unfinished; the command that began it continues it, "+
			"and dunlin restore %[1]s%s --damaged skip restores its whole parts", path, partialSuffix)
	}
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	switch {
	case err != nil:
	case info.Mode().IsRegular():
		return &File{file: f}, nil
	case info.IsDir():
		err = fmt.Errorf("%s is a directory; name one backup in it, or give --newest", path)
	default:
		var spooled *File
		if spooled, err = Spool(f); err == nil {
			spooled.opened = f
			return spooled, nil
		}
	}
	return nil, errors.Join(err, f.Close())
}

// Spool returns a pipe as a Source. What is read from the pipe is copied to a temporary file without a name, so that it can be read again.
func Spool(pipe io.Reader) (*File, error) {
	f, err := os.CreateTemp("", "dunlin-restore")
	if err != nil {
		return nil, aboutSpool(err)
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, aboutSpool(errors.Join(err, f.Close()))
	}
	return &File{file: f, pipe: pipe}, nil
}

func aboutSpool(err error) error {
	return fmt.Errorf("copying the backup to a temporary file: %w; set TMPDIR to a directory with room for it", err)
}

// Open returns the content of the file. A pipe allows one reader at a time.
func (f *File) Open(context.Context) (io.ReadCloser, error) {
	info, err := f.file.Stat()
	if err != nil {
		return nil, err
	}
	var content io.Reader = &sectors{file: f.file, size: info.Size()}
	if f.pipe != nil {
		content = io.MultiReader(content, spooler{f})
	}
	return io.NopCloser(content), nil
}

// spooler reads the pipe of a File, and copies it to the end of the file.
type spooler struct{ *File }

func (s spooler) Read(p []byte) (int, error) {
	n, err := s.pipe.Read(p)
	if _, err := s.file.Write(p[:n]); err != nil {
		return 0, aboutSpool(err)
	}
	return n, err
}

// sectors reads a file. It returns a gap for each sector that the disk cannot read.
type sectors struct {
	file     io.ReaderAt
	at, size int64
}

func (s *sectors) Read(p []byte) (int, error) {
	const sector = 4096
	if s.at >= s.size {
		return 0, io.EOF
	}
	n, err := s.file.ReadAt(p, s.at)
	s.at += int64(n)
	switch {
	case n > 0:
		return n, nil // the next call meets the error again
	case errors.Is(err, syscall.EIO):
		err = gap{fmt.Errorf("at byte %d: %w", s.at, err)}
		s.at += sector - s.at%sector
	}
	return 0, err
}

// Append writes a part. It need not sync, because a later run checks each part.
func (f *File) Append(_ context.Context, _ int, part []byte) error {
	_, err := f.file.Write(part)
	return aboutRoom(err)
}

// Truncate cuts the file.
func (f *File) Truncate(_ context.Context, _ int, size int64) error { return f.file.Truncate(size) }

// Commit makes the file durable under its final name.
func (f *File) Commit(context.Context, Info) error {
	if err := f.file.Sync(); err != nil {
		return aboutRoom(err)
	}
	if !hasItsName(f.file) {
		return fmt.Errorf("%s was removed or replaced during the backup; let only one job write it", f.file.Name())
	}
	if err := checkReplaceable(f.name); err != nil {
		return err
	}
	if err := os.Rename(f.file.Name(), f.name); err != nil {
		return err
	}
	dir, _ := filepath.Split(f.name)
	return bulk.SyncDir(dir + ".")
}

// Close closes the file. It removes an unfinished backup that is still empty.
func (f *File) Close() error {
	if info, err := f.file.Stat(); err == nil && f.name != "" && info.Size() == 0 && hasItsName(f.file) {
		_ = os.Remove(f.file.Name()) // an empty file does no harm
	}
	if f.opened != nil {
		_ = f.opened.Close() // it was only read
	}
	return f.file.Close()
}
