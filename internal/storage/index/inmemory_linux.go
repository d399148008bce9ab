package index

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// inMemory reports whether the system's cache has the mapped pages. It looks at the first 64 pages only. If the system refuses to tell, the
// answer is yes.
func inMemory(pages []byte) bool {
	var state [64]byte
	size := os.Getpagesize()
	n := min(len(state), (len(pages)+size-1)/size)
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&pages[0])), uintptr(n*size), uintptr(unsafe.Pointer(&state)))
	for _, s := range state[:n] {
		if s&1 == 0 {
			return errno != 0
		}
	}
	return true
}
