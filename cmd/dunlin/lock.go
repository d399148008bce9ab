package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// exitNoLock is the exit code of a command that did not get its lock, or lost it: EX_TEMPFAIL of sysexits.h.
const exitNoLock = 75

type lockCmd struct {
	nodes   `embed:""`
	Bucket  string         `arg:"" help:"A strong bucket."`
	Key     string         `arg:"" help:"Name of the lock, any text."`
	Command []string       `arg:"" help:"The command and its arguments, after --."`
	TTL     time.Duration  `name:"ttl" default:"30s" placeholder:"DURATION" help:"How long the lock outlives this process if it crashes; at least 1s."`
	Wait    *time.Duration `placeholder:"DURATION" help:"Give up if the lock is still held after so long; 0 does not wait. Without it, wait for ever."`
}

// Help is shown below the flags of lock.
func (lockCmd) Help() string {
	return `Takes the lock, runs the command, renews the lock meanwhile, and releases it. The command finds the lock's fence in DUNLIN_FENCE.
If the lock is lost, the command gets SIGTERM, and SIGKILL a twentieth of --ttl later.
The exit code is the command's, or 75 if the lock was held by another or was lost.`
}

// Run runs the command under the lock.
func (c *lockCmd) Run(ctx context.Context, s *streams) error {
	if c.TTL < time.Second {
		return fmt.Errorf("--ttl: %s is too short; use at least 1s", c.TTL)
	}
	if _, err := exec.LookPath(c.Command[0]); err != nil { // before any waiting
		return &exitCode{127, err}
	}
	lock, err := c.take(ctx, s)
	if err != nil {
		return err
	}
	ran := c.supervise(ctx, s, lock)
	releasing, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*slack)
	defer cancel()
	switch err := lock.Unlock(releasing); {
	case errors.Is(err, client.ErrLockLost):
		return &exitCode{exitNoLock, c.named(err)}
	case err != nil:
		fmt.Fprintf(s.err, "dunlin: %v; the lock is free within %s\n", c.named(err), c.TTL)
	}
	return ran
}

func (c *lockCmd) named(err error) error { return target{Bucket: c.Bucket, Key: c.Key}.named(err) }

// take takes the lock. If it has to wait, it says for whom.
func (c *lockCmd) take(ctx context.Context, s *streams) (*client.Lock, error) {
	cl, err := c.connect(ctx, client.Options{})
	if err != nil {
		return nil, err
	}
	b := cl.Bucket(c.Bucket)
	lock, err := b.Lock(ctx, c.Key, client.LockOptions{TTL: c.TTL, NoWait: true})
	if errors.Is(err, client.ErrLocked) && (c.Wait == nil || *c.Wait > 0) {
		fmt.Fprintf(s.err, "dunlin: %v; waiting\n", c.named(err))
		if c.Wait != nil {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeoutCause(ctx, *c.Wait, fmt.Errorf("--wait %s is over", *c.Wait))
			defer cancel()
		}
		if lock, err = b.Lock(ctx, c.Key, client.LockOptions{TTL: c.TTL}); err != nil && ctx.Err() != nil {
			err = fmt.Errorf("%w: %w", client.ErrLocked, context.Cause(ctx))
		}
	}
	switch {
	case errors.Is(err, client.ErrLocked):
		return nil, &exitCode{exitNoLock, c.named(err)}
	case err != nil:
		return nil, c.named(err)
	}
	return lock, nil
}

// supervise runs the command to its end. If ctx ends, it passes SIGTERM on and keeps the lock while the command cleans up.
func (c *lockCmd) supervise(ctx context.Context, s *streams, lock *client.Lock) error {
	cmd := exec.Command(c.Command[0], c.Command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = s.in, s.out, s.err
	cmd.Env = append(os.Environ(), fmt.Sprint("DUNLIN_FENCE=", lock.Fence()))
	// In a process group of its own, the command's children get its signals, too. But such a group cannot read from a terminal.
	_, interactive := columns(s.in)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: !interactive}
	dieWithParent(cmd.SysProcAttr)
	if err := cmd.Start(); err != nil {
		return &exitCode{126, err}
	}
	pid := cmd.Process.Pid
	if !interactive {
		pid = -pid
		defer guardGroup(cmd.Process.Pid)()
	}
	signal := func(sig syscall.Signal) { _ = syscall.Kill(pid, sig) } // the command may have ended
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	interrupted, lost := ctx.Done(), lock.Context().Done()
	var kill <-chan time.Time
	var killAt time.Time // zero: the lock is not lost
	for {
		select {
		case err := <-ended:
			if (lost == nil || ctx.Err() != nil) && !interactive {
				endGroup(cmd.Process.Pid, cmp.Or(killAt, time.Now().Add(c.TTL/20)))
			}
			return exitOf(err)
		case <-interrupted:
			interrupted = nil
			signal(syscall.SIGTERM)
		case <-lost:
			lost, kill, killAt = nil, time.After(c.TTL/20), time.Now().Add(c.TTL/20)
			signal(syscall.SIGTERM)
		case <-kill:
			signal(syscall.SIGKILL)
		}
	}
}

// endGroup gives the children that have outlived a command until the deadline, and then kills them.
func endGroup(group int, deadline time.Time) {
	for syscall.Kill(-group, 0) == nil && time.Now().Before(deadline) {
		time.Sleep(10 * time.Millisecond)
	}
	_ = syscall.Kill(-group, syscall.SIGKILL) // the group may be empty
}

// guardGroup starts a shell that kills a process group if this process ends before it calls dismiss. Nobody renews the lock then,
// and dieWithParent does not reach the command's children. Without a shell, the group has no guard.
func guardGroup(group int) (dismiss func()) {
	guard := exec.Command("/bin/sh", "-c", fmt.Sprintf("read x; kill -9 -%d", group))
	guard.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // signals for this process's group must spare it
	if _, err := guard.StdinPipe(); err != nil || guard.Start() != nil {
		return func() {}
	}
	return func() {
		_ = guard.Process.Kill() // it may have ended
		_ = guard.Wait()         // closes the pipe
	}
}

// exitOf turns the end of a command into the exit code that a shell would show.
func exitOf(err error) error {
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok {
		return err
	}
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return &exitCode{code: 128 + int(status.Signal())}
	}
	return &exitCode{code: exit.ExitCode()}
}
