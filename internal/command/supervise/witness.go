package supervise

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

// witness is an idle shell in this process's group. It shows whether a signal was sent to the whole group, as by Ctrl-C, or to this
// process alone. Go does not reveal a signal's sender.
//
// A nil witness, and one on a machine without /bin/sh, sees no signal.
type witness struct {
	script string
	shell  *exec.Cmd // nil: none runs
	input  io.Closer
	seen   map[syscall.Signal]bool // signals for the group that this process has not handled yet
}

func startWitness(signals []os.Signal) *witness {
	var script strings.Builder
	for _, s := range signals {
		fmt.Fprintf(&script, "trap 'exit %d' %[1]d; ", int(s.(syscall.Signal)))
	}
	w := &witness{script: script.String() + "echo; read line; exit 0", seen: map[syscall.Signal]bool{}}
	w.start()
	return w
}

// start returns when the shell has set its traps.
func (w *witness) start() {
	w.shell = nil
	shell := exec.Command("/bin/sh", "-c", w.script)
	shell.Env = []string{}
	input, err := shell.StdinPipe()
	if err != nil {
		return
	}
	output, err := shell.StdoutPipe()
	if err != nil || shell.Start() != nil {
		return
	}
	_, _ = output.Read(make([]byte, 1)) // if the shell has died, dismiss finds out why
	w.shell, w.input = shell, input
}

// ask returns the first signal that the group has got since the last call, or 0. A new shell takes the place of the old one.
func (w *witness) ask() syscall.Signal {
	if w == nil {
		return 0
	}
	old := *w
	w.start()
	sig := old.dismiss()
	w.seen[sig] = true
	return sig
}

// claim reports whether the group has got a signal that this process has got. Go delivers pending signals by their numbers, so the
// shell may have reported this one while the process handled another.
func (w *witness) claim(sig syscall.Signal) bool {
	if w == nil {
		return false
	}
	w.ask()
	defer delete(w.seen, sig)
	return w.seen[sig]
}

// dismiss ends the shell, and returns the signal that it has got, or 0. A pending signal arrives before the end of the input does.
func (w *witness) dismiss() syscall.Signal {
	if w.shell == nil {
		return 0
	}
	_ = w.input.Close()                         // nothing was written
	_ = w.shell.Process.Signal(syscall.SIGCONT) // it may be stopped, or have ended
	_ = w.shell.Wait()                          // the status has the answer
	state := w.shell.ProcessState
	if state == nil {
		return 0
	}
	if status := state.Sys().(syscall.WaitStatus); status.Signaled() {
		return status.Signal()
	}
	return syscall.Signal(state.ExitCode())
}
