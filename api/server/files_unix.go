//go:build unix

package server

import "syscall"

// openFiles returns how many files this process may open. Go has raised the soft limit to the hard one.
func openFiles() uint64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 2 * mostConns
	}
	return uint64(limit.Cur)
}
