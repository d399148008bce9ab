//go:build !linux

package supervise

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

// adoptsOrphans is false here: the guard finds an orphan only while it is in the command's own process group.
const adoptsOrphans = false

func adoptOrphans() {}

func dieWithParent(*syscall.SysProcAttr) {}

func executable() (string, error) { return os.Executable() }

func rename(string) {}

func listProcesses() (all []process) {
	ps := exec.Command("/bin/ps", "-A", "-o", "pid=", "-o", "ppid=", "-o", "pgid=", "-o", "state=")
	out, _ := ps.Output() // without the list, only the command and its group get signals
	for line := range bytes.Lines(out) {
		var p process
		var state string
		if _, err := fmt.Sscan(string(line), &p.pid, &p.parent, &p.group, &state); err == nil && p.pid != ps.Process.Pid {
			p.zombie = strings.HasPrefix(state, "Z")
			all = append(all, p)
		}
	}
	return all
}
