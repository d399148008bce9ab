package supervise

import (
	"syscall"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// saveModes returns a function that gives the terminal its present modes again. A shell does that after a program has died of a signal,
// but the caller of Run exits normally. Nothing is saved or restored unless this process is in the foreground.
func saveModes() (restore func()) {
	var saved *term.State
	inForeground(func(fd int) { saved, _ = term.GetState(fd) })
	return func() {
		if saved != nil {
			inForeground(func(fd int) { _ = term.Restore(fd, saved) }) // the terminal may have hung up
		}
	}
}

// inForeground calls f with the controlling terminal, if this process is in its foreground.
func inForeground(f func(fd int)) {
	fd, err := openTerminalDevice()
	if err != nil {
		return
	}
	defer syscall.Close(fd)
	if group, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP); err == nil && group == syscall.Getpgrp() {
		f(fd)
	}
}

func openTerminalDevice() (fd int, err error) {
	return syscall.Open("/dev/tty", syscall.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
}
