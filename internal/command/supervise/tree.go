package supervise

import (
	"os"
	"syscall"
	"time"
)

// process is an entry in the system's list of processes.
type process struct {
	pid, parent, group int
	zombie             bool
}

// descendants returns the processes below root, the members of group, and the processes below those. Parents come before their
// children. Group 0 is none.
func descendants(all []process, root, group int) (pids []int) {
	children := map[int][]int{}
	for _, p := range all {
		if group != 0 && p.group == group {
			p.parent = root
		}
		children[p.parent] = append(children[p.parent], p.pid)
	}
	pids = children[root]
	delete(children, root)
	for i := 0; i < len(pids); i++ {
		pids = append(pids, children[pids[i]]...)
		delete(children, pids[i])
	}
	return pids
}

func signalAll(pids []int, sig syscall.Signal) {
	for _, pid := range pids {
		_ = syscall.Kill(pid, sig) // it may have ended, or belong to another user
	}
}

// killDescendants returns when no descendant of this process runs any more.
func killDescendants() {
	for ; ; time.Sleep(pollPeriod) {
		all := listProcesses()
		running := map[int]bool{}
		for _, p := range all {
			running[p.pid] = !p.zombie
		}
		left := false
		for _, pid := range descendants(all, os.Getpid(), 0) {
			_ = syscall.Kill(pid, syscall.SIGKILL) // also a zombie, whose other threads may run
			left = left || running[pid]
		}
		if !left {
			return
		}
	}
}
