package diskguard

import (
	"syscall"
	"testing"
)

// Mounts of Docker Desktop suggest transfers of 1 MiB, and count blocks of 4 KiB.
func TestSpaceIsCountedInFragments(t *testing.T) {
	free, total := roomOf(&syscall.Statfs_t{Blocks: 100, Bfree: 20, Bavail: 10, Bsize: 1 << 20, Frsize: 4 << 10})
	if free != 40<<10 || total != 400<<10 {
		t.Errorf("%d of %d bytes are free", free, total)
	}
}
