package supervise

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// terminal is an interactive bash on a pseudo-terminal.
type terminal struct {
	*job
	keyboard *os.File
}

func openTerminal(t *testing.T, files ...string) *terminal {
	t.Helper()
	t.Parallel()
	// env undoes signals that the caller of the test ignores.
	shell := []string{"env", "--default-signal", "PS1=", "HISTFILE=", "TERM=dumb", "bash", "--norc", "--noediting", "-i"}
	if exec.Command("env", "--default-signal", "bash", "-c", "true").Run() != nil {
		t.Skip("needs bash and the env of GNU")
	}
	j := newJob(t, shell...)
	j.write(files...)
	keyboard, err := pty.Start(j.Cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { keyboard.Close() })
	go io.Copy(j, keyboard)
	term := &terminal{j, keyboard}
	term.press("stty -echo; echo shell $((1+1))\n")
	term.expect("shell 2")
	return term
}

func (t *terminal) press(keys string) {
	t.t.Helper()
	if _, err := t.keyboard.WriteString(keys); err != nil {
		t.t.Fatal(err)
	}
}

const ctrlC, ctrlZ, ctrlBackslash = "\x03", "\x1a", "\x1c"

func TestSignalsInATerminalArriveOnce(t *testing.T) {
	term := openTerminal(t)
	term.press("supervised listener\n")
	guard, _ := inspect(term.expect(`pids \d+ (\d+)\.`)[0])
	caller, n := guard.parent, 0
	arrives := func(sig syscall.Signal) {
		t.Helper()
		n++
		term.expect(fmt.Sprintf(`signal %d is %d\.`, n, sig))
	}
	for _, c := range []struct {
		send func()
		sig  syscall.Signal
	}{
		{func() { term.press(ctrlC) }, syscall.SIGINT},
		{func() { term.press(ctrlBackslash) }, syscall.SIGQUIT},
		{func() { term.kill(caller, syscall.SIGINT) }, syscall.SIGINT},
		{func() { term.kill(-caller, syscall.SIGTERM) }, syscall.SIGTERM},
		{func() { term.kill(caller, syscall.SIGHUP) }, syscall.SIGHUP},
	} {
		c.send()
		arrives(c.sig)
		term.kill(caller, syscall.SIGALRM) // a copy of the signal would arrive before this one
		arrives(syscall.SIGALRM)
	}
}

func TestTheCommandAndItsPipelineReadTheTerminal(t *testing.T) {
	term := openTerminal(t,
		"job", `read piped; echo asks >&2; read typed </dev/tty; echo "$piped $typed"; while [ ! -e end ]; do sleep 0.05; done`,
		"pager", `read line; echo "pager has $line"; read key </dev/tty; echo "pager got $key"; touch end`)
	term.press("echo one | supervised sh job | sh pager\n")
	term.expect("asks")
	term.press("two\n")
	term.expect("pager has one two")
	term.press("q\n")
	term.expect(`pager got q\s+result {0 false false} <nil>`)
}

func TestAKilledCommandLeavesTheTerminalAsItWas(t *testing.T) {
	term := openTerminal(t, "job", `stty -icanon; kill -KILL $$`, "check", `stty -a | grep -o -e '-*icanon' | sed 's/.*/mode is &./'`)
	term.press("supervised sh job; sh check\n")
	term.expect(`mode is icanon\.`)
}

func TestCtrlZStopsTheJobAndFgResumesIt(t *testing.T) {
	term := openTerminal(t, "job", `echo ready; read a; echo "got $a"; kill -TSTP $$; echo resumed`)
	term.press("supervised sh job\n")
	term.expect("ready")
	term.press(ctrlZ)
	term.expect("Stopped")
	term.press("fg\nline\n")
	term.expect(`(?s)got line.*Stopped`)
	term.press("fg\n")
	term.expect(`resumed\s+result {0 false false} <nil>`)
}

func TestCtrlZStopsACommandThatAnswersWithSIGSTOP(t *testing.T) {
	term := openTerminal(t, "job", `trap 'kill -STOP $$; echo resumed; exit 0' TSTP; echo ready; while :; do read a; done`)
	term.press("supervised sh job\n")
	term.expect("ready")
	term.press(ctrlZ + "\n") // the line ends a read that began after the signal
	term.expect("Stopped")
	term.press("fg\n")
	term.expect(`resumed\s+result {0 false false} <nil>`)
}

func TestCtrlZStopsAJobOfWhichOnlyChildrenAreLeft(t *testing.T) {
	term := openTerminal(t, "job", `(read a </dev/tty; echo "got $a") &`)
	term.press("WAIT=1 supervised sh job\n")
	term.expect("lingering")
	term.press(ctrlZ)
	term.expect("Stopped")
	term.press("fg\nline\n")
	term.expect(`got line\s+result {0 false false} <nil>`)
}

func TestChildrenEndIfTheCommandsExitOvertakesASignalForTheJob(t *testing.T) {
	term := openTerminal(t, "job", exitsAtASignal)
	term.press("supervised sh job\n")
	pids := term.expect(`pids (\d+) (\d+)\.`)
	guard, _ := inspect(pids[0])
	term.kill(-guard.parent, syscall.SIGTERM)
	if term.expect(`result {0 false false} <nil>`); runs(pids[1]) {
		t.Error("the child runs")
	}
}

func TestACommandMayIgnoreCtrlZ(t *testing.T) {
	term := openTerminal(t, "job", `trap "" TSTP; echo ready; read a; echo "got $a"`)
	term.press("supervised sh job\n")
	term.expect("ready")
	term.press(ctrlZ + "line\n")
	term.expect(`got line\s+result {0 false false} <nil>`)
}

func TestNoProcessOutlastsAStoppedJob(t *testing.T) {
	term := openTerminal(t, "job", stubborn)
	term.press("LEASE=3s supervised sh job\n")
	pids := term.expect(stubbornPids)
	term.press(ctrlZ)
	for _, pid := range pids {
		poll.Eventually(term.t, time.Minute, "the end of all processes", func() bool { return !runs(pid) })
	}
	term.expect(`result {137 true false} <nil>`)
}

func TestNoProcessOutlastsAClosedTerminal(t *testing.T) {
	term := openTerminal(t, "job", `setsid sleep 100 & echo "pids $$ $!."; wait`)
	term.press("supervised sh job\n")
	pids := term.expect(`pids (\d+) (\d+)\.`)
	term.kill(term.Process.Pid, syscall.SIGHUP)
	for _, pid := range pids {
		poll.Eventually(term.t, time.Minute, "the end of all processes", func() bool { return !runs(pid) })
	}
}

func TestCtrlCEndsTheCallingScriptAfterChildrenHaveCleanedUp(t *testing.T) {
	term := openTerminal(t,
		"script", `supervised sh -c 'env --default-signal sh job & wait'; echo "the script goes on"`,
		"job", `trap 'until [ -e end ]; do sleep 0.05; done; echo cleaned; exit' INT; echo ready; while :; do sleep 0.05; done`)
	term.press("bash script\n")
	term.expect("ready")
	term.press(ctrlC)
	term.expect("lingering")
	term.write("end", "")
	term.expect(`cleaned\s+result {130 false true} <nil>`)
	term.press("echo code $?\n")
	term.expect(`^\s*code 130`)
}
