package supervise

import (
	"encoding/gob"
	"errors"
	"io"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// guardName is the guard's name in a list of processes. It has neither the program's name nor the command's, so that a killall or
// pkill for those spares the guard.
const guardName = "lock-guard"

const (
	lingerNotice = time.Second           // after which the guard reports processes that have outlived the command
	pollPeriod   = 20 * time.Millisecond // between looks for processes whose end sends no signal
)

// The guard starts here and not in main, so that every program that calls Run can be its own guard, including a test.
func init() {
	if len(os.Args) != 2 || os.Args[0] != guardName {
		return
	}
	fd, err := strconv.Atoi(os.Args[1])
	if err != nil {
		os.Exit(2)
	}
	syscall.CloseOnExec(fd)
	os.Exit(runGuard(os.NewFile(uintptr(fd), "supervisor")))
}

// guard is the state of the guard process.
type guard struct {
	plan
	reports *gob.Encoder
	caller  int // the process id of the caller of Run
	command int // the process id of the command

	result      report
	ended       bool // the command has ended
	childless   bool // the guard has no child left
	interrupts  int  // SIGINTs so far
	mustEnd     bool // a signal has asked the job to end, so nothing may outlive the command
	groupTermed bool // the command's own group has got SIGTERM
	paused      bool // the guard has stopped the caller
	mayLeave    bool // the caller has answered report.Leaving

	killAt   instant // when the job gets SIGKILL; 0: it may run
	noticeAt instant // when the guard reports lingering processes; 0: not due
}

func runGuard(socket *os.File) (exitCode int) {
	stream := gob.NewDecoder(socket)
	g := &guard{reports: gob.NewEncoder(socket), caller: os.Getppid()}
	if stream.Decode(&g.plan) != nil {
		return 1
	}
	children := make(chan os.Signal, 1)
	signal.Notify(children, syscall.SIGCHLD)
	if g.start() {
		g.watch(receive[order](stream), children)
	}
	g.resumeCaller()
	g.result.Done = true
	_ = g.reports.Encode(g.result) // the caller may have died
	return 0
}

// start starts the command, and then leaves the caller's session, where signals for the job or from the terminal cannot reach it.
func (g *guard) start() bool {
	// The command starts with the default action for signals that the guard catches, and inherits those that the guard ignores.
	early := make(chan os.Signal, 1)
	signal.Notify(early, passedOn...)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
	for _, sig := range g.Ignored {
		signal.Ignore(sig)
	}
	rename(guardName)
	adoptOrphans()
	select {
	case sig := <-early:
		g.result = report{NotStarted: true, Status: syscall.WaitStatus(sig.(syscall.Signal))}
		return false
	default:
	}
	if g.Deadline.until() <= 0 {
		g.result = report{NotStarted: true, Expired: true}
		return false
	}
	attr := &syscall.SysProcAttr{Setpgid: g.OwnGroup}
	dieWithParent(attr)
	process := &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, 1, 2}, Sys: attr}
	pid, err := syscall.ForkExec(g.Path, g.Args, process)
	if err == syscall.ENOEXEC && isText(g.Path) { // a script without #!, which shells, cron and env give to sh
		pid, err = syscall.ForkExec("/bin/sh", append([]string{"sh", g.Path}, g.Args[1:]...), process)
	}
	if err != nil {
		g.result = report{NotStarted: true, Errno: syscall.EINVAL}
		errors.As(err, &g.result.Errno)
		return false
	}
	g.command = pid
	_, _ = syscall.Setsid() // fails only for the leader of a group
	return true
}

// isText reports whether a file begins without a zero byte. A program for another processor has one.
func isText(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	head, err := io.ReadAll(io.LimitReader(f, 128))
	return err == nil && !slices.Contains(head, 0)
}

// watch returns when the command and its descendants have ended.
func (g *guard) watch(orders <-chan order, children <-chan os.Signal) {
	for {
		select {
		case o, open := <-orders:
			if open {
				g.obey(o)
			} else { // the caller has died
				orders, g.paused, g.killAt = nil, false, now()
			}
		case <-children:
		case <-time.After(g.nextLook()):
		}
		if g.reap(); g.finished() {
			return
		}
		g.enforce()
	}
}

func (g *guard) nextLook() time.Duration {
	switch {
	case g.killAt != 0 || g.noticeAt != 0:
		return pollPeriod
	case g.ended:
		return min(lingerNotice, g.Deadline.until())
	}
	return g.Deadline.until()
}

func (g *guard) obey(o order) {
	if o.Deadline != 0 && !g.result.Expired {
		g.Deadline = o.Deadline
	}
	g.mayLeave = g.mayLeave || o.Leave
	if o.Signal == 0 {
		return
	}
	if !o.Delivered {
		g.forward(o.Signal)
	}
	if slices.Contains(g.Ignored, o.Signal) {
		return
	}
	switch o.Signal {
	case syscall.SIGINT: // after the first one, children may take their time to clean up
		g.interrupts++
		g.mustEnd = g.mustEnd || g.interrupts > 1
	case syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT:
		g.mustEnd = true
	case syscall.SIGTSTP:
		if g.ended && !g.leavesChildren() { // no command is left whose stop reap could see
			g.stopCaller()
		}
	}
}

func (g *guard) forward(sig syscall.Signal) {
	switch {
	case g.OwnGroup:
		_ = syscall.Kill(-g.command, sig) // the group may be empty
		g.groupTermed = g.groupTermed || sig == syscall.SIGTERM
	case !g.ended:
		_ = syscall.Kill(g.command, sig) // it may belong to another user
	}
}

// reap collects the children that have ended. If the command stops in a terminal, reap stops the caller, for which the shell waits.
func (g *guard) reap() {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG|syscall.WUNTRACED|syscall.WCONTINUED, nil)
		switch {
		case err == syscall.EINTR:
		case pid <= 0:
			g.childless = err == syscall.ECHILD
			return
		case pid != g.command || g.ended:
		case status.Exited() || status.Signaled():
			g.ended, g.result.Status, g.noticeAt = true, status, now()+instant(lingerNotice)
			g.mustEnd = g.mustEnd || status.Signaled() && status.Signal() != syscall.SIGINT
			g.resumeCaller()
			if g.leavesChildren() {
				_ = g.reports.Encode(report{Leaving: true}) // the caller may have died
			}
		case stopSignal(status) == syscall.SIGTSTP || stopSignal(status) == syscall.SIGSTOP: // top answers Ctrl-Z with the latter
			g.stopCaller()
		case status.Continued() || stopSignal(status) == syscall.SIGCONT: // the latter on macOS
			g.resumeCaller()
		}
	}
}

// stopSignal is status.StopSignal, except that it also knows SIGSTOP on macOS.
func stopSignal(status syscall.WaitStatus) syscall.Signal {
	if status&0xff != 0x7f {
		return -1
	}
	return syscall.Signal(status >> 8 & 0xff)
}

// stopCaller gives the terminal back to the shell. Without a terminal it does nothing.
func (g *guard) stopCaller() {
	if !g.OwnGroup {
		g.paused = syscall.Kill(g.caller, syscall.SIGSTOP) == nil
	}
}

func (g *guard) resumeCaller() {
	if g.paused {
		g.paused = false
		_ = syscall.Kill(g.caller, syscall.SIGCONT) // it may have died
	}
}

func (g *guard) finished() bool {
	switch {
	case !g.ended:
		return false
	case g.mayLeave && g.leavesChildren():
		return true
	}
	return g.childless && (adoptsOrphans || len(g.processes()) == 0)
}

// leavesChildren reports whether the children of the command, which has ended, may run on without the lease.
func (g *guard) leavesChildren() bool {
	return !g.WaitChildren && g.result.Status.Exited() && !g.mustEnd && g.killAt == 0 && g.Deadline.until() > 0
}

// enforce sends SIGTERM when the job must end, and SIGKILL after the grace.
func (g *guard) enforce() {
	expired := g.Deadline.until() <= 0
	g.result.Expired = g.result.Expired || expired
	switch {
	case g.killAt == 0 && (expired || g.ended && g.mustEnd):
		g.killAt = min(now(), g.Deadline) + instant(g.Grace)
		g.terminate()
	case g.killAt != 0 && g.killAt.until() <= 0:
		if g.OwnGroup && !g.ended { // quicker than the search for descendants
			g.forward(syscall.SIGKILL)
		}
		signalAll(g.processes(), syscall.SIGKILL)
	case g.killAt == 0 && g.noticeAt != 0 && g.noticeAt.until() <= 0:
		g.noticeAt = 0
		if !g.leavesChildren() {
			_ = g.reports.Encode(report{Lingering: g.processes()}) // the caller may have died
		}
	}
}

// terminate sends SIGTERM to the processes that have not got it from the guard, and wakes those that are stopped.
func (g *guard) terminate() {
	all := g.processes()
	signalAll(slices.DeleteFunc(slices.Clone(all), func(pid int) bool {
		group, err := syscall.Getpgid(pid)
		return g.groupTermed && err == nil && group == g.command
	}), syscall.SIGTERM)
	signalAll(all, syscall.SIGCONT)
}

// processes returns the command and its descendants.
func (g *guard) processes() []int {
	group := 0
	if g.OwnGroup && !adoptsOrphans {
		group = g.command
	}
	pids := descendants(listProcesses(), os.Getpid(), group)
	if !g.ended && !slices.Contains(pids, g.command) { // the system may have no list of processes
		pids = append(pids, g.command)
	}
	return pids
}
