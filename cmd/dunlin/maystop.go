package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net/http"
	"time"

	"github.com/alecthomas/kong"

	"github.com/dunlindb/dunlin/client"
)

const (
	mayStopPause   = time.Second      // between two questions
	mayStopTimeout = 20 * time.Second // for one question
)

type mayStopCmd struct {
	Node  string `arg:"" help:"Name or id of the node."`
	nodes `embed:""`
	Wait  waitLimit `help:"Ask again until the answer is yes. With a duration, as in --wait 15m, give up after that time."`
}

// Help is shown below the flags of may-stop.
func (mayStopCmd) Help() string {
	return `The exit code is 0 for yes. It is 1 for no, for an unknown name, and when no node answers. The command stops
nothing, and the answer is no lock: let only one script stop nodes at a time.`
}

// waitLimit is the value of a flag whose duration may be left out. The flag then sets no limit.
type waitLimit time.Duration

// IsBool makes the help show the flag without a value.
func (*waitLimit) IsBool() bool { return true }

// Decode implements kong.MapperValue.
func (w *waitLimit) Decode(ctx *kong.DecodeContext) error {
	next := ctx.Scan.Peek()
	limit, err := time.ParseDuration(next.String())
	switch {
	case err == nil && limit >= 0:
		ctx.Scan.Pop()
		*w = waitLimit(limit)
	case err == nil || next.Type == kong.FlagValueToken:
		return fmt.Errorf("%q is no time to wait; write it like 90s or 15m", next.String())
	default:
		*w = math.MaxInt64
	}
	return nil
}

// Run asks until the answer is yes, or the time is over.
func (c *mayStopCmd) Run(ctx context.Context, s *streams) error {
	if c.Node == "" {
		return errors.New("the name of the node is empty; dunlin status lists the names")
	}
	urls := c.URL
	if len(urls) == 0 {
		urls = defaultURLs
	}
	checked, err := c.client(urls, client.Options{}) // no wait cures a wrong setting
	if err != nil {
		return err
	}
	checked.Close()
	return c.await(ctx, s, c.ask)
}

func (c *mayStopCmd) await(ctx context.Context, s *streams, ask func(context.Context) (client.StopVerdict, error)) error {
	for began, shown := time.Now(), ""; ctx.Err() == nil; {
		v, err := ask(ctx)
		switch {
		case err == nil && v.MayStop:
			fmt.Fprintf(s.out, "%s may stop: %s\n", c.Node, v.Reason)
			for _, cost := range v.Costs {
				fmt.Fprintln(s.out, "COST: "+cost)
			}
			return nil
		case outlastsWaiting(err):
			return plain(err)
		case err != nil:
			v.Reason = plain(err).Error()
		}
		left := time.Duration(c.Wait) - time.Since(began)
		if left <= 0 {
			return fmt.Errorf("do not stop %s: %s", c.Node, v.Reason)
		}
		if v.Reason != shown && ctx.Err() == nil {
			shown = v.Reason
			fmt.Fprintln(s.err, "waiting: "+withoutTokens(oneLine(shown)))
		}
		select {
		case <-time.After(min(mayStopPause, left)):
		case <-ctx.Done():
		}
	}
	return fmt.Errorf("do not stop %s: interrupted before a yes", c.Node)
}

// ask connects anew each time, because the only node on this machine may be the one that has just been restarted.
func (c *mayStopCmd) ask(ctx context.Context) (client.StopVerdict, error) {
	ctx, cancel := context.WithTimeout(ctx, mayStopTimeout)
	defer cancel()
	cluster, err := c.connect(ctx, client.Options{Tries: 1})
	if err != nil {
		return client.StopVerdict{}, err
	}
	defer cluster.Close()
	v, err := cluster.MayStop(ctx, c.Node)
	if !errors.Is(err, client.ErrNotFound) {
		return v, err
	}
	overview, err := cluster.Overview(ctx)
	if err != nil {
		return v, err
	}
	return mayStopByOverview(overview, c.Node)
}

// outlastsWaiting reports whether an error needs a person, as a wrong name or a wrong token does.
func outlastsWaiting(err error) bool {
	if p, ok := errors.AsType[*client.Problem](err); ok {
		return p.Status < http.StatusInternalServerError && p.Status != http.StatusTooManyRequests
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return untrusted || errors.Is(err, http.ErrSchemeMismatch) || errors.Is(err, errUnknownNode)
}
