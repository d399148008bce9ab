package supervise

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// adoptsOrphans says that adoptOrphans works, so that no process can leave the guard's tree.
const adoptsOrphans = true

// adoptOrphans makes this process the parent of each descendant whose own parent ends.
func adoptOrphans() {
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // every kernel that Go supports has it
}

// dieWithParent makes the kernel kill the command if the guard and the caller are killed together.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

// executable names this program, even if an upgrade has replaced its file.
func executable() (string, error) { return "/proc/self/exe", nil }

func rename(name string) {
	_ = os.WriteFile("/proc/self/comm", []byte(name), 0) // the name is only a label
}

func listProcesses() (all []process) {
	entries, _ := os.ReadDir("/proc") // the guard was started from there
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		stat, _ := os.ReadFile("/proc/" + e.Name() + "/stat") // the process may have ended
		if p, ok := parseStat(pid, stat); ok {
			all = append(all, p)
		}
	}
	return all
}

// parseStat reads "PID (NAME) STATE PARENT GROUP …". The name may contain any character.
func parseStat(pid int, stat []byte) (process, bool) {
	p, state := process{pid: pid}, ""
	_, err := fmt.Sscan(string(stat[bytes.LastIndexByte(stat, ')')+1:]), &state, &p.parent, &p.group)
	p.zombie = state == "Z"
	return p, err == nil
}
