package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/supervise"
)

const (
	longestPeriod = 366 * 24 * time.Hour
	markOutlives  = 24 * time.Hour // the mark of a period is kept this much longer than the period, for machines whose clocks are behind
)

var errPeriodDone = errors.New("the period has had its run")

// period is the span of time in which a job runs once.
//
// A machine chooses it by its own clock, the one that has started the job. So all machines choose the same period for the same
// line of a crontab, however their clocks differ. Each period has a key of its own, so a clock that is far ahead blocks no other.
type period struct {
	start  time.Time
	length time.Duration
	mark   string // the key that exists once the period has had its run
}

func periodAt(now time.Time, length time.Duration, key string) period {
	p := period{start: now.UTC().Truncate(length), length: length}
	p.mark = key + "@" + p.String()
	return p
}

func (p period) String() string { return p.start.Format(time.RFC3339) }

// check returns errPeriodDone if the period has its mark.
func (p period) check(ctx context.Context, b *client.Bucket) error {
	_, err := b.Get(ctx, p.mark, client.Read{Strong: true})
	switch {
	case err == nil:
		return errPeriodDone
	case errors.Is(err, client.ErrNotFound):
		return nil
	}
	return err
}

// setMark writes the mark, or returns errPeriodDone if it exists.
func (p period) setMark(ctx context.Context, b *client.Bucket, holder string) error {
	if holder == "" {
		holder, _ = os.Hostname() // the value is only for people
	}
	opt := client.Write{Strong: true, IfNoneMatch: "*", TTL: p.length + markOutlives, ContentType: "text/plain; charset=utf-8"}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	_, err := b.Put(ctx, p.mark, []byte(holder), opt)
	if errors.Is(err, client.ErrPrecondition) {
		return errPeriodDone
	}
	return err
}

// runOnce runs the command under the lock, unless the period has had its run.
func (c *lockCmd) runOnce(ctx context.Context, s *streams, b *client.Bucket, cmd *supervise.Command, p period) error {
	if err := p.check(ctx, b); err != nil {
		return c.skipped(s, p, err)
	}
	lock, err := c.takeInPeriod(ctx, s, b, p)
	if err != nil {
		return err
	}
	if c.UntilSuccess {
		err = p.check(ctx, b)
	} else {
		err = p.setMark(ctx, b, c.Holder)
	}
	if err != nil {
		return c.release(ctx, s, lock, supervise.Result{}, c.skipped(s, p, err))
	}
	cmd.Env = append(cmd.Env, "DUNLIN_PERIOD="+p.String())
	result, err := runUnder(ctx, lock, cmd)
	if c.UntilSuccess && err == nil && result.Code == 0 && !result.Expired {
		if failed := p.setMark(ctx, b, c.Holder); failed != nil && failed != errPeriodDone {
			err = c.named(fmt.Errorf("the command has succeeded, but may run again, because the period %s could not be marked: %w", p, failed))
		}
	}
	return c.release(ctx, s, lock, result, err)
}

// takeInPeriod takes the lock. It stops waiting when the period has had its run, or is over.
func (c *lockCmd) takeInPeriod(ctx context.Context, s *streams, b *client.Bucket, p period) (*client.Lock, error) {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	lock, err := c.take(ctx, b, func(held error) {
		if _, terminal := columns(s.err); terminal { // cron would mail it
			fmt.Fprintf(s.err, "dunlin: %v; waiting\n", c.named(held))
		}
		watcher.Go(func() {
			over := time.AfterFunc(time.Until(p.start.Add(p.length)), func() { stop(fmt.Errorf("the period %s %w", p, errOver)) })
			defer over.Stop()
			for mark := range b.Watch(ctx, p.mark, client.Read{Strong: true}) {
				if mark != nil {
					stop(errPeriodDone)
				}
			}
			<-ctx.Done() // even if the watch was refused
		})
	})
	if err != nil && context.Cause(ctx) == errPeriodDone {
		return nil, c.skipped(s, p, errPeriodDone)
	}
	return lock, err
}

// skipped is the outcome if the command does not run because of err, which is about the period's mark.
func (c *lockCmd) skipped(s *streams, p period, err error) error {
	if err != errPeriodDone {
		return target{Bucket: c.Bucket, Key: p.mark}.named(fmt.Errorf("the command did not run: %w", err))
	}
	if _, terminal := columns(s.err); !terminal { // cron would mail it
		return c.conflict(0, nil)
	}
	return c.conflict(0, c.named(fmt.Errorf("the period %s has had its run", p)))
}
