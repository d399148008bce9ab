package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// cpuOfProcess reads the CPU clock of a process, which is finer than the ticks of /proc.
func cpuOfProcess(pid int) (time.Duration, error) {
	const scheduled = 2 // CPUCLOCK_SCHED, as clock_getcpuclockid(3) sets it
	var t unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|scheduled), &t)
	return time.Duration(t.Nano()), err
}

// readFromDisk is what a process has had read from disks.
func readFromDisk(pid int) (n int64, err error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(b), "\nread_bytes: ")
	_, err = fmt.Sscan(rest, &n)
	return n, err
}

// unmapTables has the system reclaim the pages of the tables that a process has mapped, which evict cannot do.
func unmapTables(pid int) error {
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		return err
	}
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return os.NewSyscallError("pidfd_open", err)
	}
	defer unix.Close(process)
	for line := range strings.Lines(string(maps)) {
		var from, to uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err != nil || !strings.HasSuffix(line, ".sst\n") {
			continue
		}
		pages := unix.RemoteIovec{Base: from, Len: int(to - from)}
		_, _, errno := unix.Syscall6(unix.SYS_PROCESS_MADVISE, uintptr(process), uintptr(unsafe.Pointer(&pages)), 1, unix.MADV_PAGEOUT, 0, 0)
		if errno != 0 && errno != unix.ENOMEM { // a merge has removed the table
			return os.NewSyscallError("process_madvise", errno)
		}
	}
	return nil
}

// evict takes the files below a directory out of the system's cache, but for pages that are mapped.
func evict(dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		} else if err != nil {
			return err
		}
		return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
	})
}

// memoryGroup is a control group that limits memory, as a container's does.
type memoryGroup struct{ dir, peakFile string }

// newMemoryGroup makes a group. In version 1 it lies within that of this process, whose limits go on to hold.
// Version 2 allows no such group.
func newMemoryGroup(limit int64) (*memoryGroup, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	g, limitFile := &memoryGroup{"/sys/fs/cgroup", "memory.peak"}, "memory.max"
	if _, rest, version1 := strings.Cut(string(own), ":memory:"); version1 {
		parent, _, _ := strings.Cut(rest, "\n")
		g, limitFile = &memoryGroup{filepath.Join(g.dir, "memory", parent), "memory.max_usage_in_bytes"}, "memory.limit_in_bytes"
	}
	g.dir = filepath.Join(g.dir, fmt.Sprintf("dunlin-bench-%d", os.Getpid()))
	if err := os.Mkdir(g.dir, 0o755); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(g.dir, limitFile), strconv.AppendInt(nil, limit, 10), 0o644); err != nil {
		return nil, errors.Join(err, g.remove())
	}
	return g, nil
}

// procs is the file that takes the ids of the group's processes.
func (g *memoryGroup) procs() string { return filepath.Join(g.dir, "cgroup.procs") }

// peak is the most bytes that the group has used.
func (g *memoryGroup) peak() (int64, error) {
	b, err := os.ReadFile(filepath.Join(g.dir, g.peakFile))
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
}

// remove is called when the group's processes have ended.
func (g *memoryGroup) remove() error { return os.Remove(g.dir) }
