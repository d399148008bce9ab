package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/internal/dev"
	"github.com/dunlindb/dunlin/internal/dev/fleet"
)

// devCommandGrace is the time between SIGTERM and SIGKILL for the command of an interrupted dev.
const devCommandGrace = 10 * time.Second

// runCommand runs the cluster for as long as c.Command runs, and returns the command's outcome.
func (c *devCmd) runCommand(ctx context.Context, s *streams, opt dev.Options) error {
	if c.Lab {
		return errors.New("--lab does not go with a command; leave out one of them")
	}
	path, err := findCommand(c.Command[0]) // before --fresh deletes anything
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	outcome := errors.New("interrupted before the command started")
	var running sync.WaitGroup
	opt.Secret = rand.Text() // only the operator may make users
	opt.Commands = strings.NewReader("")
	opt.Event = func(text string) { fmt.Fprintln(s.err, oneLine(text)) }
	opt.Ready = func(nodes []fleet.Node) {
		cmd := exec.CommandContext(ctx, path, c.Command[1:]...)
		cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = devEnvironment(nodes, opt.Secret), s.in, s.out, s.err
		cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, devCommandGrace
		running.Go(func() {
			defer stop()
			if outcome = cmd.Run(); outcome != nil && ctx.Err() != nil {
				outcome = errors.New("interrupted")
			}
		})
	}
	if err := dev.Run(ctx, opt); err != nil {
		return err
	}
	running.Wait()
	if exit, ok := errors.AsType[*exec.ExitError](outcome); ok {
		return &exitCode{max(exit.ExitCode(), 1), fmt.Errorf("the command has failed: %w", exit)}
	}
	return outcome
}

// devEnvironment returns the variables of a command that must reach these nodes, and no other cluster.
func devEnvironment(nodes []fleet.Node, secret string) []string {
	env := slices.DeleteFunc(os.Environ(), func(e string) bool {
		return strings.HasPrefix(e, "DUNLIN_") && !strings.HasPrefix(e, "DUNLIN_S3_")
	})
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.URL(""))
	}
	return append(env, "DUNLIN_URL="+strings.Join(urls, ","), "DUNLIN_SECRET="+secret)
}
