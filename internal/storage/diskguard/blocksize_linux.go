package diskguard

import "syscall"

// blockSize is the unit in which a file system counts its blocks. Bsize is the size that suits a transfer, and may be larger.
func blockSize(st *syscall.Statfs_t) uint64 { return uint64(st.Frsize) }
