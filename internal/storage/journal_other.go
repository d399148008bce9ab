//go:build !linux

package storage

import (
	"errors"
	"os"
)

// readNow would read what is in memory: here nobody knows what is.
func readNow(*os.File, []byte, int64) error { return errors.ErrUnsupported }

func fdatasync(f *os.File) error { return f.Sync() }
