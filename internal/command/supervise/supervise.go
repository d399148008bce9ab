package supervise

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// ErrExpired is the error of Run if the lease ended before the command could start.
var ErrExpired = errors.New("the lease ended before the command could start")

// Lease is the permission to run. Its methods must be safe for concurrent use.
type Lease interface {
	// Deadline is when the command gets SIGTERM, unless a later call returns a later time.
	Deadline() time.Time
	// Context ends if the lease is lost before its deadline.
	Context() context.Context
}

// Command is a program to run under a lease.
type Command struct {
	Path string   // of the program, as exec.LookPath returns it
	Args []string // beginning with the program's name
	Env  []string // nil: that of this process

	Stdin          io.Reader
	Stdout, Stderr io.Writer

	// Grace is the time from SIGTERM to SIGKILL, and between two looks at the lease's deadline. It must be positive.
	Grace time.Duration
	// WaitChildren makes Run wait for processes that outlive a command which has exited by itself. Otherwise they run on.
	WaitChildren bool
	// OnLinger, if not nil, is called once if Run has waited a second for processes that have outlived the command.
	OnLinger func(pids []int)
}

// Result says how a command has ended.
type Result struct {
	Code    int  // the exit code as a shell shows it: 128 plus the number of a fatal signal
	Expired bool // the lease ended while the command or a descendant ran
	CtrlC   bool // a SIGINT for the whole job has killed the command; see Interrupt
}

// passedOn are the signals that Run takes from this process and gives to the command.
var passedOn = []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM}

// ignoredAtStart are the signals that nohup or a shell's & has made this process ignore. Go keeps that knowledge only for these two,
// and only until the first signal.Notify.
var ignoredAtStart = slices.DeleteFunc([]syscall.Signal{syscall.SIGHUP, syscall.SIGINT}, func(s syscall.Signal) bool { return !signal.Ignored(s) })

// Run runs the command to its end. If ctx ends, the command gets SIGTERM. An error of type *os.PathError, or ErrExpired, means that
// the command did not start.
//
// Run cancels earlier calls of signal.Notify for the signals that it passes on. A process should run one command at a time, and have
// no other children: if the guard is killed, Run kills all descendants of this process.
func (c *Command) Run(ctx context.Context, lease Lease) (Result, error) {
	s := &supervisor{Command: c, lease: lease, signals: make(chan os.Signal, 16)}
	caught := passedOn
	terminal := hasTerminal()
	if terminal {
		caught = append(slices.Clone(caught), syscall.SIGTSTP) // the guard stops this process when the command has stopped
	}
	signal.Reset(caught...)
	signal.Notify(s.signals, caught...)
	defer signal.Stop(s.signals)
	if terminal {
		s.witness = startWitness(caught)
		defer s.witness.dismiss()
	}
	restoreModes := saveModes()
	adoptOrphans()
	if err := s.startGuard(); err != nil {
		return Result{}, fmt.Errorf("starting the command's guard: %v", err)
	}
	defer s.socket.Close()
	s.send(plan{
		Path: c.Path, Args: c.Args, Ignored: ignoredAtStart, OwnGroup: !terminal,
		WaitChildren: c.WaitChildren, Grace: c.Grace, Deadline: instantOf(lease.Deadline()),
	})
	last := s.follow(ctx)
	if !last.Done {
		killDescendants()
	}
	ended := s.guard.Wait()
	if !last.Done || last.Status.Signaled() {
		restoreModes()
	}
	switch {
	case !last.Done:
		return Result{}, fmt.Errorf("the command's guard has died (%v), so the command was killed", ended)
	case last.Errno != 0:
		return Result{}, &os.PathError{Op: "exec", Path: c.Path, Err: last.Errno}
	case last.NotStarted && last.Expired:
		return Result{}, ErrExpired
	case last.Status.Signaled():
		sig := last.Status.Signal()
		return Result{Code: 128 + int(sig), Expired: last.Expired, CtrlC: sig == syscall.SIGINT && s.jobInterrupted()}, nil
	}
	return Result{Code: last.Status.ExitStatus(), Expired: last.Expired}, nil
}

// Interrupt ends this process by SIGINT. Call it after a Result with CtrlC: bash abandons a script only if the program that it waits
// for dies of the signal. Interrupt returns if this process ignores SIGINT.
func Interrupt() {
	signal.Reset(syscall.SIGINT)
	_ = syscall.Kill(os.Getpid(), syscall.SIGINT) // cannot fail for this process
	time.Sleep(time.Second)                       // another thread may get the signal
}

// supervisor is the state of one Run.
type supervisor struct {
	*Command
	lease   Lease
	signals chan os.Signal
	witness *witness // nil without a terminal
	ctrlC   bool     // the whole job has got SIGINT

	guard  *exec.Cmd
	socket *os.File
	orders *gob.Encoder
}

// hasTerminal reports whether this process has a controlling terminal, whatever its standard streams are.
func hasTerminal() bool {
	fd, err := openTerminalDevice()
	if err == nil {
		_ = syscall.Close(fd) // nothing was written
	}
	return err == nil
}

func (s *supervisor) startGuard() error {
	program, err := executable()
	if err != nil {
		return err
	}
	// The guard inherits its end under the number that it has here. ExtraFiles would replace a descriptor 3 meant for the command.
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	defer syscall.Close(pair[1])
	syscall.CloseOnExec(pair[0])
	s.socket = os.NewFile(uintptr(pair[0]), "guard")
	s.orders = gob.NewEncoder(s.socket)
	s.guard = &exec.Cmd{Path: program, Args: []string{guardName, strconv.Itoa(pair[1])}, Env: s.Env, Stdin: s.Stdin, Stdout: s.Stdout, Stderr: s.Stderr}
	if err := s.guard.Start(); err != nil {
		return errors.Join(err, s.socket.Close())
	}
	return nil
}

func (s *supervisor) send(message any) {
	_ = s.orders.Encode(message) // follow notices that the guard has ended
}

// follow informs the guard of signals and renewals, and returns its last report; the zero report if it has died.
func (s *supervisor) follow(ctx context.Context) report {
	reports := receive[report](gob.NewDecoder(s.socket))
	look := time.NewTicker(s.Grace)
	defer look.Stop()
	cancelled, lost := ctx.Done(), s.lease.Context().Done()
	var last report
	for {
		select {
		case r, open := <-reports:
			if !open {
				return last
			}
			if last = r; len(r.Lingering) > 0 && s.OnLinger != nil {
				s.OnLinger(r.Lingering)
			}
			if r.Leaving {
				s.allowLeaving()
			}
		case sig := <-s.signals:
			s.pass(sig.(syscall.Signal))
		case <-cancelled:
			cancelled = nil
			s.send(order{Signal: syscall.SIGTERM})
		case <-lost:
			lost = nil
			s.send(order{Deadline: now()})
		case <-look.C:
			if lost != nil {
				s.send(order{Deadline: instantOf(s.lease.Deadline())})
			}
			_ = s.guard.Process.Signal(syscall.SIGCONT) // somebody may have stopped it
		}
	}
}

func (s *supervisor) pass(sig syscall.Signal) {
	delivered := s.witness.claim(sig)
	s.ctrlC = s.ctrlC || delivered && sig == syscall.SIGINT
	s.send(order{Signal: sig, Delivered: delivered})
}

// allowLeaving first passes on a signal that the command's exit has overtaken. The guard then ends the children if that signal asks for it.
func (s *supervisor) allowLeaving() {
	if sig := s.witness.ask(); sig != 0 && sig != syscall.SIGINT { // a SIGINT must not count twice
		s.send(order{Signal: sig, Delivered: true})
	}
	for len(s.signals) > 0 {
		s.pass((<-s.signals).(syscall.Signal))
	}
	s.send(order{Leave: true})
}

// jobInterrupted also asks the witness, because the command's end may have overtaken the signal.
func (s *supervisor) jobInterrupted() bool { return s.ctrlC || s.witness.claim(syscall.SIGINT) }

// receive returns a channel with the messages of a stream. It is closed when the other process has ended.
func receive[T any](stream *gob.Decoder) <-chan T {
	messages := make(chan T)
	go func() {
		defer close(messages)
		for {
			var m T
			if stream.Decode(&m) != nil {
				return
			}
			messages <- m
		}
	}()
	return messages
}
