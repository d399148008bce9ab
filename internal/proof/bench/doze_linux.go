package main

import (
	"time"

	"golang.org/x/sys/unix"
)

// doze sleeps in the kernel, for less than a second: for the runtime's own sleep several threads wake up.
func doze(d time.Duration) { _ = unix.Nanosleep(&unix.Timespec{Nsec: int64(d)}, nil) }
