package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dunlindb/dunlin/ring"
)

// erasingName is the name of the marker while its node is being erased. A rename is atomic, and works on a full disk.
const erasingName = "dunlin.erasing"

// Erase deletes the identity and all data of a node that has closed its directory. Files beside the node's own folders stay.
// After a crash, the directory is either whole, or LockDir finishes the work.
func Erase(path string, node ring.NodeID) (err error) {
	lock, err := lockDir(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	m, found, err := readMarker(path)
	if err != nil {
		return err
	}
	if !found || m.Node != node {
		return fmt.Errorf("%w: %s does not belong to node %s", ErrDirectory, path, node)
	}
	if err := os.Rename(filepath.Join(path, markerName), filepath.Join(path, erasingName)); err != nil {
		return err
	}
	return finishErasing(path)
}

// finishErasing does nothing unless Erase has begun. The caller holds the lock.
func finishErasing(path string) error {
	erasing := filepath.Join(path, erasingName)
	if begun, err := exists(erasing); !begun {
		return err
	}
	if err := syncPath(path); err != nil { // no deletion may reach the disk before the rename
		return err
	}
	// An earlier release may have started a new node here since, or somebody has restored a directory.
	inhabited, err := exists(filepath.Join(path, markerName))
	if err != nil {
		return err
	}
	if !inhabited {
		for _, name := range nodeFolders {
			if err := emptyFolder(filepath.Join(path, name)); err != nil {
				return err
			}
		}
	}
	if err := os.Remove(erasing); err != nil {
		return err
	}
	return syncPath(path)
}

func exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// emptyFolder keeps the folder itself, which may be a link or a mount point.
func emptyFolder(path string) error {
	entries, err := os.ReadDir(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := os.RemoveAll(filepath.Join(path, e.Name())); err != nil {
			return err
		}
	}
	return syncPath(path)
}
