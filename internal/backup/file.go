package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"syscall"

	"github.com/dunlindb/dunlin/internal/bulk"
)

// Stream is a Target that cannot be read again, such as a pipe.
type Stream struct{ io.Writer }

// Append writes a part.
func (s Stream) Append(_ context.Context, _ int, part []byte) error {
	_, err := s.Write(part)
	return err
}

// File is a backup in an open file. The caller closes it.
type File struct {
	file *os.File
	name string // that Commit gives it
}

// CreateFile opens path + ".partial" as a Store. Commit replaces an earlier backup at path, but no other file.
func CreateFile(path string) (*File, error) {
	if err := checkReplaceable(path); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path+".partial", os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("the directory %s does not exist; make it, or name another file", filepath.Dir(path))
	}
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, errors.Join(fmt.Errorf("another backup is writing %s; wait for it, or name another file", f.Name()), f.Close())
	}
	return &File{file: f, name: path}, nil
}

func checkReplaceable(path string) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is no regular file; name one, or - for stdout", path)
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
	if _, partial := os.Stat(path + ".partial"); err != nil && partial == nil {
		return nil, fmt.Errorf("the backup %s is unfinished; the command that began it continues it", path)
	}
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
		return &File{file: f}, nil
	}
	defer f.Close()
	return Spool(f)
}

// Spool copies in to a temporary file without a name, so that it can be read twice.
func Spool(in io.Reader) (*File, error) {
	head, err := io.ReadAll(io.LimitReader(in, int64(len(marker))))
	if err != nil {
		return nil, err
	}
	if string(head) != marker[:len(head)] {
		return nil, errNoBackup
	}
	f, err := os.CreateTemp("", "dunlin-restore")
	if err == nil {
		_, err = f.Write(head)
		if err = errors.Join(err, os.Remove(f.Name())); err == nil {
			_, err = io.Copy(f, in)
		}
		if err == nil {
			return &File{file: f}, nil
		}
		_ = f.Close() // the copy is given up
	}
	return nil, fmt.Errorf("copying the backup to a temporary file (TMPDIR): %w", err)
}

// Open returns the content of the file.
func (f *File) Open(context.Context) (io.ReadCloser, error) {
	return io.NopCloser(io.NewSectionReader(f.file, 0, math.MaxInt64)), nil
}

// Append writes a part. It need not sync, because a later run checks each part.
func (f *File) Append(_ context.Context, _ int, part []byte) error {
	_, err := f.file.Write(part)
	return err
}

// Truncate cuts the file.
func (f *File) Truncate(_ context.Context, _ int, size int64) error { return f.file.Truncate(size) }

// Commit makes the file durable under its final name.
func (f *File) Commit(context.Context, Info) error {
	if err := f.file.Sync(); err != nil {
		return err
	}
	if err := os.Rename(f.file.Name(), f.name); err != nil {
		return err
	}
	return bulk.SyncDir(filepath.Dir(f.name))
}

// Close closes the file. It removes an unfinished backup that is still empty.
func (f *File) Close() error {
	if info, err := f.file.Stat(); err == nil && f.name != "" && info.Size() == 0 {
		_ = os.Remove(f.file.Name()) // an empty file does no harm
	}
	return f.file.Close()
}
