package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/supervise"
)

const (
	exitNoLock        = 75 // the command did not get its lock, or lost it: EX_TEMPFAIL of sysexits.h
	exitNotExecutable = 126
	exitNoSuchCommand = 127
)

// lastLookLimit bounds the read that checks, at the end of a wait, whether -E applies.
const lastLookLimit = 5 * time.Second

// errOver is matched by the cause of a wait that has used up its time: --wait, or the period.
var errOver = errors.New("is over")

type lockCmd struct {
	nodes   `embed:""`
	Bucket  string         `arg:"" help:"A strong bucket."`
	Key     string         `arg:"" help:"Name of the lock, any text."`
	Command []string       `arg:"" help:"The command and its arguments, after --."`
	TTL     time.Duration  `name:"ttl" default:"30s" placeholder:"DURATION" help:"How long the lock outlives this process if it crashes; at least 1s."`
	Wait    *time.Duration `placeholder:"DURATION" help:"Give up if the lock is still held after so long; 0 does not wait. Without it, wait for ever, or to the end of the period."`
	Holder  string         `placeholder:"NAME" help:"What dunlin holder shows to others, such as an address. Default: the host's name and the process id."`

	OncePer      *time.Duration `placeholder:"PERIOD" help:"Run the command only if no machine has started it in this period, such as 1h or 24h. Periods are aligned to UTC."`
	UntilSuccess bool           `help:"With --once-per: only a run that exits with 0 counts, so another machine repeats a failed one."`

	WaitChildren     bool   `help:"After the command has exited, hold the lock until all processes that it started have ended."`
	ConflictExitCode *uint8 `short:"E" placeholder:"CODE" help:"Exit code if the command did not run because of another holder. Default: 75, or 0 if the period has had its run."`
	LostExitCode     uint8  `default:"75" placeholder:"CODE" help:"Exit code if the lock was lost after the command had started."`
}

// Help is shown below the flags of lock.
func (lockCmd) Help() string {
	return `Takes the lock, runs the command, renews the lock meanwhile, and releases it. The command finds the lock's fence in DUNLIN_FENCE.
If the lock is lost, the command and its children get SIGTERM, and SIGKILL a twentieth of --ttl later.
The exit code is the command's, or 75 if the lock was held by another or was lost.`
}

// Run runs the command under the lock.
func (c *lockCmd) Run(ctx context.Context, s *streams) error {
	if err := c.check(); err != nil {
		return err
	}
	path, err := findCommand(c.Command[0]) // before any waiting
	if err != nil {
		return err
	}
	cmd := &supervise.Command{
		Path: path, Args: c.Command, Env: os.Environ(), Stdin: s.in, Stdout: s.out, Stderr: s.err,
		Grace: c.TTL / 20, WaitChildren: c.WaitChildren,
		OnLinger: func(pids []int) {
			fmt.Fprintf(s.err, "dunlin: the command has ended, but its processes %v still run; the lock is held until they end\n", pids)
		},
	}
	began := time.Now()
	cl, err := c.connect(ctx, client.Options{})
	if err != nil {
		return err
	}
	b := cl.Bucket(c.Bucket)
	if c.OncePer != nil {
		return c.runOnce(ctx, s, b, cmd, periodAt(began, *c.OncePer, c.Key))
	}
	lock, err := c.take(ctx, b, func(held error) { fmt.Fprintf(s.err, "dunlin: %v; waiting\n", c.named(held)) })
	if err != nil {
		return err
	}
	result, err := runUnder(ctx, lock, cmd)
	return c.release(ctx, s, lock, result, err)
}

func (c *lockCmd) check() error {
	switch {
	case c.TTL < time.Second:
		return fmt.Errorf("--ttl: %s is too short; use at least 1s", c.TTL)
	case c.OncePer != nil && (*c.OncePer < time.Second || *c.OncePer > longestPeriod || *c.OncePer%time.Second != 0):
		return fmt.Errorf("--once-per: %s is no period; use whole seconds from 1s to a year, such as 10m or 24h", *c.OncePer)
	case c.UntilSuccess && c.OncePer == nil:
		return errors.New("--until-success needs --once-per")
	}
	return nil
}

// findCommand returns the path of a program, or an error with the exit code that a shell would give.
func findCommand(name string) (string, error) {
	path, err := exec.LookPath(name)
	switch {
	case err == nil:
		return path, nil
	case errors.Is(err, exec.ErrNotFound) && !strings.Contains(name, "/"):
		for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
			if info, err := os.Stat(filepath.Join(dir, name)); err == nil && info.Mode().IsRegular() {
				return "", &exitCode{exitNotExecutable, fmt.Errorf("%s is not executable", filepath.Join(dir, name))}
			}
		}
		return "", &exitCode{exitNoSuchCommand, err}
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, exec.ErrDot):
		return "", &exitCode{exitNoSuchCommand, err}
	}
	return "", &exitCode{exitNotExecutable, err}
}

func (c *lockCmd) named(err error) error { return target{Bucket: c.Bucket, Key: c.Key}.named(err) }

// conflict is the error of a command that did not run because of another holder.
func (c *lockCmd) conflict(code int, reason error) error {
	if c.ConflictExitCode != nil {
		code = int(*c.ConflictExitCode)
	}
	return &exitCode{code, reason}
}

// take takes the lock. It calls waiting before it waits for another holder.
func (c *lockCmd) take(ctx context.Context, b *client.Bucket, waiting func(held error)) (*client.Lock, error) {
	lock, err := b.Lock(ctx, c.Key, client.LockOptions{TTL: c.TTL, Holder: c.Holder, NoWait: true})
	if held := err; errors.Is(held, client.ErrLocked) && (c.Wait == nil || *c.Wait > 0) {
		waiting(held)
		if c.Wait != nil {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeoutCause(ctx, *c.Wait, fmt.Errorf("--wait %s %w", *c.Wait, errOver))
			defer cancel()
		}
		if lock, err = b.Lock(ctx, c.Key, client.LockOptions{TTL: c.TTL, Holder: c.Holder}); err != nil && ctx.Err() != nil {
			return nil, c.gaveUp(ctx, b)
		}
	}
	switch {
	case errors.Is(err, client.ErrLocked):
		return nil, c.conflict(exitNoLock, c.named(err))
	case err != nil:
		return nil, c.named(err)
	}
	return lock, nil
}

// gaveUp is the error of a wait that has ended with ctx. -E applies only if the time is over and the lock is still held. That takes
// another read, because a waiting request cannot distinguish a held lock from a cluster that hangs.
func (c *lockCmd) gaveUp(ctx context.Context, b *client.Bucket) error {
	cause := context.Cause(ctx)
	if cause == errCtrlC {
		supervise.Interrupt()
	}
	if !errors.Is(cause, errOver) {
		return &exitCode{exitNoLock, c.named(fmt.Errorf("stopped waiting for the lock: %w", cause))}
	}
	if c.ConflictExitCode != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastLookLimit)
		defer cancel()
		switch _, err := b.Holder(ctx, c.Key); {
		case errors.Is(err, client.ErrNotFound):
			return &exitCode{exitNoLock, c.named(fmt.Errorf("%w, and the lock became free too late", cause))}
		case err != nil:
			return &exitCode{exitNoLock, c.named(fmt.Errorf("%w, and the lock could not be read: %v", cause, err))}
		}
	}
	return c.conflict(exitNoLock, c.named(fmt.Errorf("%w: %w", client.ErrLocked, cause)))
}

// runUnder runs the command while the lock lasts.
func runUnder(ctx context.Context, lock *client.Lock, cmd *supervise.Command) (supervise.Result, error) {
	if ctx.Err() != nil {
		return supervise.Result{}, errors.New("interrupted before the command started")
	}
	cmd.Env = append(cmd.Env, fmt.Sprint("DUNLIN_FENCE=", lock.Fence()))
	result, err := cmd.Run(ctx, lock)
	if _, notStarted := errors.AsType[*os.PathError](err); notStarted {
		err = &exitCode{exitNotExecutable, err}
	}
	return result, err
}

// release releases the lock, and returns the outcome of dunlin lock. If failed is not nil, the command has no result.
func (c *lockCmd) release(ctx context.Context, s *streams, lock *client.Lock, result supervise.Result, failed error) error {
	err := lock.Unlock(ctx)
	lost := errors.Is(err, client.ErrLockLost)
	if err != nil && !lost {
		fmt.Fprintf(s.err, "dunlin: %v; the lock is free within %s\n", c.named(err), c.TTL)
	}
	switch {
	case failed != nil:
		return failed
	case lost:
		return &exitCode{int(c.LostExitCode), c.named(err)}
	case result.Expired:
		return &exitCode{int(c.LostExitCode), c.named(fmt.Errorf("%w: it was not renewed in time", client.ErrLockLost))}
	case result.CtrlC:
		supervise.Interrupt()
	}
	return &exitCode{code: result.Code}
}
