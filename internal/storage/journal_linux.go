package storage

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// readNow fills b from the system's cache of files, or returns an error.
func readNow(f *os.File, b []byte, offset int64) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	n := 0
	closed := conn.Control(func(fd uintptr) { n, err = unix.Preadv2(int(fd), [][]byte{b}, offset, unix.RWF_NOWAIT) })
	if errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	if closed != nil || err != nil || n != len(b) {
		return errNotNow
	}
	return nil
}

// fdatasync syncs what is in a file, and of what is known about it only what reading needs.
func fdatasync(f *os.File) error {
	for {
		if err := unix.Fdatasync(int(f.Fd())); !errors.Is(err, unix.EINTR) {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}
