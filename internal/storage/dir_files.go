package storage

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/dunlindb/dunlin/internal/storage/index"
)

// writeFile replaces the file durably: whoever reads it, now or after a power cut, finds the old or the new
// content as a whole.
func writeFile(path string, data []byte) (err error) {
	tmp := path + ".tmp"
	f, err := os.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(tmp))
		}
	}()
	if _, err = f.Write(data); err != nil {
		return errors.Join(err, f.Close())
	}
	if err = f.Sync(); err != nil {
		return errors.Join(err, f.Close())
	}
	if err = f.Close(); err != nil {
		return err
	}
	if err = os.Rename(tmp, path); err != nil {
		return err
	}
	return syncPath(filepath.Dir(path))
}

// syncPath fsyncs a file or a directory.
func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// syncFiles fsyncs the directory and every file in it but the index's tables, which the index syncs itself. What a killed
// process had written and not synced is still in the page cache: from here on it is on the disk, and "nothing changed"
// is a durable answer. The index may be at work meanwhile.
func syncFiles(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !e.Type().IsRegular() || index.IsTable(e.Name()) {
			continue
		}
		// One that the index has removed meanwhile is in a table by now.
		if err := syncPath(filepath.Join(dir, e.Name())); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return syncPath(dir)
}

// makeDir creates a directory and makes its name durable.
func makeDir(path string) error {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	return syncPath(filepath.Dir(path))
}
