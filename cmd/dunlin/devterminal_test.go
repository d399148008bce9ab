package main

import (
	"fmt"
	"io"
	"os/exec"
	"syscall"
	"testing"

	"github.com/creack/pty"
)

func TestDevGoesOnInTheBackgroundOfATerminal(t *testing.T) {
	const job = `dunlin dev --nodes 1 --dir "$0" --port-base "$1" & read -r; fg`
	p := &process{Cmd: exec.Command("bash", "-m", "-c", job, t.TempDir(), freeBase(t)), done: make(chan struct{})}
	terminal, err := pty.Start(p.Cmd)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		_, _ = io.Copy(p, terminal)
		_ = p.Wait()
		close(p.done)
	}()
	t.Cleanup(func() { _ = terminal.Close() })
	p.says(t, "Ctrl-C stops all")
	_ = syscall.Kill(pidOf(t, p, "n1"), syscall.SIGKILL)
	p.says(t, "n1 ended") // a stopped job would not notice

	fmt.Fprint(terminal, "to the foreground\nn1\n")
	p.says(t, "n1 is ready again")
	fmt.Fprint(terminal, "\x03")
	p.says(t, "all nodes have stopped")
	<-p.done
}
