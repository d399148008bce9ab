// Package dircopy copies data directories for tests, also while a node runs on them. Holes stay holes: an open index has
// hundreds of megabytes of them, and writing these out stalls the syncs of all tests on the machine.
package dircopy

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// tries is how often Dir begins a copy.
const tries = 20

// Dir copies a directory to a place that is empty or does not exist. If a file is renamed or removed meanwhile, it begins again.
func Dir(from, to string) error {
	err := walk(from, to)
	for try := 1; errors.Is(err, fs.ErrNotExist) && try < tries; try++ {
		if err = os.RemoveAll(to); err == nil {
			err = walk(from, to)
		}
	}
	return err
}

func walk(from, to string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if e.IsDir() {
			return os.MkdirAll(filepath.Join(to, name), 0o700)
		}
		return File(filepath.Join(from, name), filepath.Join(to, name))
	})
}

// File copies the parts of a file that have data.
func File(from, to string) error {
	r, err := os.Open(from)
	if err != nil {
		return err
	}
	defer r.Close()
	w, err := os.OpenFile(to, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer w.Close()
	info, err := r.Stat()
	if err != nil {
		return err
	}
	for end := int64(0); end < info.Size(); {
		begin, err := r.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			break
		}
		if err != nil {
			return err
		}
		if end, err = r.Seek(begin, unix.SEEK_HOLE); err != nil {
			return err
		}
		if _, err := io.Copy(io.NewOffsetWriter(w, begin), io.NewSectionReader(r, begin, end-begin)); err != nil {
			return err
		}
	}
	return w.Truncate(info.Size())
}
