package matrix

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// row is one use of a command.
type row struct {
	command string // as dunlin --help names it
	variant string // separates the rows of one command
	test    func(*cell)
}

func (r row) name() string { return strings.TrimSpace(r.command + " " + r.variant) }

// cell is one row in one column.
type cell struct {
	*testing.T
	*cluster
	command string
	env     []string
	// meetFault returns when the fault has begun. A row calls it once its command is under way, unless the row starts after the fault.
	meetFault func()
}

// run runs a row as a subtest.
func (c *cluster) run(t *testing.T, r row, meetFault func(*testing.T)) {
	t.Run(r.name(), func(t *testing.T) {
		r.test(&cell{T: t, cluster: c, command: r.command, env: c.environ(), meetFault: func() { meetFault(t) }})
	})
}

// process is a command that a cell has started.
type process struct {
	x              *cell
	cmd            *exec.Cmd
	stdin          io.WriteCloser
	stdout, stderr string // paths
	done           chan struct{}
}

// start starts the row's command with these arguments.
func (x *cell) start(args ...string) *process {
	x.Helper()
	return x.startTo(nil, args...)
}

// startTo is start with another stdout, unless that is nil.
func (x *cell) startTo(stdout *os.File, args ...string) *process {
	x.Helper()
	dir := x.TempDir()
	p := &process{x: x, stdout: filepath.Join(dir, "stdout"), stderr: filepath.Join(dir, "stderr"), done: make(chan struct{})}
	p.cmd = exec.Command(x.program, append(strings.Fields(x.command), args...)...)
	out, err := os.Create(p.stdout)
	must(x.T, err)
	defer out.Close() // the process has its own copy
	errs, err := os.Create(p.stderr)
	must(x.T, err)
	defer errs.Close()
	p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = x.env, out, errs
	if stdout != nil {
		p.cmd.Stdout = stdout
	}
	p.stdin, err = p.cmd.StdinPipe()
	must(x.T, err)
	must(x.T, p.cmd.Start())
	go func() {
		_ = p.cmd.Wait() // the result is in ProcessState
		close(p.done)
	}()
	x.Cleanup(func() {
		_ = p.cmd.Process.Kill() // it may have ended
		<-p.done
		if x.Failed() {
			x.Logf("dunlin %s: %v\nstdout: %s\nstderr: %s", strings.Join(p.cmd.Args[1:], " "), p.cmd.ProcessState, tail(p.out()), tail(p.errs()))
		}
	})
	return p
}

func tail(text string) string { return strings.TrimSpace(text[max(0, len(text)-1000):]) }

func (p *process) out() string  { return p.read(p.stdout) }
func (p *process) errs() string { return p.read(p.stderr) }

func (p *process) read(path string) string {
	text, err := os.ReadFile(path)
	must(p.x.T, err)
	return string(text)
}

func (p *process) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// reaches waits for a condition that the command must bring about before it ends.
func (p *process) reaches(what string, check func(context.Context) error) {
	p.x.Helper()
	await(p.x.T, what, func(ctx context.Context) error {
		p.x.Helper()
		ended := p.ended()
		err := check(ctx)
		if err != nil && ended {
			p.x.Fatalf("the command ended before %s: %v", what, err)
		}
		return err
	})
}

// shows waits until the command has printed a text, on either stream.
func (p *process) shows(text string) {
	p.x.Helper()
	p.reaches(fmt.Sprintf("it prints %q", text), func(context.Context) error {
		if !strings.Contains(p.out()+p.errs(), text) {
			return errors.New("the output lacks it")
		}
		return nil
	})
}

// excuse reports whether a command may fail with this message.
type excuse func(x *cell, message string) bool

// needsN1 is for a command that needs every member. While n1 is away, it may fail with a message that names n1.
func needsN1(x *cell, message string) bool { return x.fault.away() && x.namesN1(message) }

func (x *cell) namesN1(text string) bool {
	return regexp.MustCompile(`\bn1\b|` + regexp.QuoteMeta(strings.TrimPrefix(x.urls[0], "http://"))).MatchString(text)
}

var unknownOutcome = regexp.MustCompile(`\b(unknown|may or may not have)\b`)

// sentOnce is for a request that no client may repeat. If probes pass, the request can reach the staller. The command must then say that
// the outcome is unknown.
func sentOnce(x *cell, message string) bool {
	return x.fault.probesPass && unknownOutcome.MatchString(message)
}

// wait waits for the end of the command, and reports whether it has succeeded. The cell fails if the command hangs, or if it fails
// with a last line that no excuse accepts.
func (p *process) wait(excuses ...excuse) bool {
	p.x.Helper()
	ctx, cancel := context.WithTimeout(p.x.Context(), *patience)
	defer cancel()
	select {
	case <-p.done:
	case <-ctx.Done():
		poll.TimedOut(p.x, "the command hangs: it has not ended after %v", *patience)
	}
	if p.cmd.ProcessState.Success() {
		return true
	}
	message := strings.TrimSpace(p.errs())
	message = message[strings.LastIndexByte(message, '\n')+1:]
	for _, accepts := range excuses {
		if p.cmd.ProcessState.ExitCode() == 1 && accepts(p.x, message) {
			p.x.Log("failed, as it may:", message)
			return false
		}
	}
	p.x.Fatal("the command failed")
	return false
}

// output runs the command, which must succeed, and returns its stdout.
func (x *cell) output(args ...string) string {
	x.Helper()
	p := x.start(args...)
	p.wait()
	return p.out()
}

// prints runs the command, which must succeed and print a text.
func (x *cell) prints(text string, args ...string) {
	x.Helper()
	if !strings.Contains(x.output(args...), text) {
		x.Fatalf("stdout lacks %q", text)
	}
}

// equal fails the cell unless both values print alike.
func (x *cell) equal(what string, got, want any) {
	x.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		x.Fatalf("%s: got %.300s, want %.300s", what, fmt.Sprint(got), fmt.Sprint(want))
	}
}
