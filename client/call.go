package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v5"
)

const (
	firstWait  = 50 * time.Millisecond // between two attempts
	longestGap = 2 * time.Second

	nodeTimeout     = 5 * time.Second // what a node takes at most for a request without a timeout, by default
	longestWork     = 65 * time.Second
	pauseLimit      = 5 * time.Second // within an answer
	uploadPerSecond = 64 << 10        // bytes
	defaultDeadline = 30 * time.Second
)

// call is the state of one request over its attempts.
type call struct {
	c        *Client
	r        *request
	place    place
	began    time.Time // when the call got its place
	deadline time.Time // for the first byte of an answer; zero: the caller has set the limit

	tries        int
	misses       int  // attempts that have missed a limit
	unsure       bool // an attempt may have had an effect
	unsureBefore bool // the same, without the latest answer
	addsLoad     bool // a retry would, after the latest failure
	left         bool // an attempt has left its node after a probe
	previous     *endpoint
	failures     map[*endpoint]error // the latest at each node
	last         error
}

// do sends r until a node answers it for good, the tries or the budget are used up, or ctx ends. A status in r.accept, or any 2xx, is
// an answer. Any other is a *Problem.
//
// If the answer suggests that its node is cut off, do asks a spare node, too.
func (c *Client) do(ctx context.Context, r *request) (*answer, error) {
	a, err := c.retry(ctx, r)
	if err != nil || !a.lonely(r) || !c.moveOn(a.from, r) {
		return a, err
	}
	if again, err := c.retry(ctx, r); err == nil {
		return again, nil
	}
	return a, nil
}

// moveOn avoids a node that has done only a part of r. It reports whether another node should get the request.
func (c *Client) moveOn(e *endpoint, r *request) bool {
	c.nodes.failed(e, doubted, 0)
	return r.repeat && c.opt.Tries != 1 && c.nodes.hasSpare(e)
}

// retry makes the attempts of one call.
func (c *Client) retry(ctx context.Context, r *request) (*answer, error) {
	k := &call{c: c, r: r, place: place{queue: c.queueOf(r)}, unsure: r.unsure}
	_, bounded := ctx.Deadline()
	impatient := !bounded && !c.patient()
	if err := k.place.acquire(ctx, ticket{impatient: impatient, withdrawn: r.withdrawn}); err != nil {
		return nil, k.failure(err)
	}
	defer k.place.release()
	if k.began = time.Now(); impatient && r.repeat {
		k.deadline = k.began.Add(defaultDeadline + r.duration("wait") + r.duration("timeout") + r.upload())
	}
	pauses := backoff.NewExponentialBackOff()
	pauses.InitialInterval, pauses.MaxInterval = firstWait, longestGap
	for {
		e, err := k.nextNode(ctx)
		if err != nil {
			return nil, k.failure(err)
		}
		a, again, err := k.try(ctx, e)
		k.place.recordResult(err)
		if err == nil {
			return a, nil
		}
		if !again {
			return nil, k.failure(err)
		}
		_ = sleep(ctx, pauses.NextBackOff()) // nextNode notices the end of ctx
		if !k.affordsRetry() {               // after the pause, more is known about the other nodes
			return nil, k.failure(err)
		}
		if c.opt.OnRetry != nil && ctx.Err() == nil {
			k.place.release() // the callback may use the client
			c.opt.OnRetry(err)
			_ = k.place.acquire(ctx, ticket{returning: true}) // nextNode notices the end of ctx
		}
	}
}

// patient reports whether the caller has asked for more tries than usual, and so keeps its own pace.
func (c *Client) patient() bool { return c.opt.Tries > defaultTries || c.opt.Tries < 0 }

// nextNode returns the node for the next attempt. A retry waits until that node wants requests again.
func (k *call) nextNode(ctx context.Context) (*endpoint, error) {
	order, busy := k.c.nodes.order(k.previous)
	if k.tries > 0 {
		if !k.deadline.IsZero() && max(busy, 0) >= time.Until(k.deadline) {
			return nil, k.last
		}
		if busy > 0 {
			_ = sleep(ctx, busy+rand.N(busy/4+1)) // calls that were refused together do not come back together
		}
	}
	return k.c.nodes.choose(ctx, k.r, order), context.Cause(ctx)
}

// try makes one attempt. After a failure, it reports whether the call may make another.
func (k *call) try(ctx context.Context, e *endpoint) (a *answer, again bool, err error) {
	t := &attempt{nodes: k.c.nodes, node: e, r: k.r, limits: k.limits(), hasty: k.r.repeat && !k.left}
	a, err = t.run(ctx, func(ctx context.Context) (*answer, error) { return k.send(ctx, t) })
	k.tries, k.previous = k.tries+1, e
	k.unsure = k.unsure || t.copies.Load() > 1
	if err == nil {
		a.unsure = k.unsure
		k.c.nodes.served(e, k.r)
		k.c.retries.reward()
		return a, false, nil
	}
	harmless := nothingDone(err) || t.neverConnected(k.c.opt.HTTPClient == nil)
	_, answered := errors.AsType[*Problem](err)
	k.unsure, k.unsureBefore = k.unsure || !harmless, k.unsure || !harmless && !answered
	switch {
	case ctx.Err() != nil:
		if ctx.Err() == context.DeadlineExceeded && len(k.c.nodes.all) > 1 {
			k.c.nodes.probe(context.Background(), e) // or calls with short deadlines would never find out that the node is silent
		}
		return nil, false, err
	case !mayPass(err), t.limits.lastChance && errors.Is(err, context.DeadlineExceeded):
		return nil, false, err
	}
	k.addsLoad = k.blame(t, err)
	return nil, (k.r.repeat || harmless) && k.tries != k.c.opt.Tries, err
}

// affordsRetry takes a token of the budget, unless the retry is free.
func (k *call) affordsRetry() bool {
	return !k.addsLoad || k.r.patience > 0 || k.c.patient() || k.c.nodes.hasSpare(k.previous) || k.c.retries.spend()
}

// blame records a failure that may pass. It reports whether the node may be at work, so that a retry adds to the cluster's load.
func (k *call) blame(t *attempt, err error) (addsLoad bool) {
	if k.failures == nil {
		k.failures = map[*endpoint]error{}
	}
	k.failures[t.node], k.last = err, err
	if p, ok := errors.AsType[*Problem](err); ok {
		k.c.nodes.failed(t.node, p.nodeHealth(), p.RetryAfter)
		return true
	}
	wait := downFor
	if k.r.patience > 0 && errors.Is(err, errLate) { // the node may only be busy, and a lock has little time
		wait = 0
	}
	if k.tries == 1 && t.foundStale(err) {
		wait = 0
	}
	k.c.nodes.failed(t.node, silent, wait)
	switch {
	case errors.Is(err, errLeft):
		k.left = true
	case errors.Is(err, errLate):
		if k.misses++; t.passed.Load() {
			k.c.nodes.stalled(t.node)
		}
	default:
		return false
	}
	return true
}

// limits returns those of the next attempt. They double with each miss, so that a slow node gets its chance.
func (k *call) limits() limits {
	doubled := func(d time.Duration) time.Duration { return min(d<<min(k.misses, 6), longestWork) }
	work := doubled(cmp.Or(k.r.duration("timeout"), k.r.work, nodeTimeout) + time.Second)
	if !k.r.repeat {
		work = longestWork
	}
	l := limits{first: k.wait() + work + k.r.upload(), pause: doubled(pauseLimit), whole: doubled(k.r.patience)}
	if k.r.path == pathBatch { // each line of the answer may take the whole timeout
		l.pause = work
	}
	if left := time.Until(k.deadline); !k.deadline.IsZero() && left < l.first {
		l.first, l.lastChance = left, true
	}
	return l
}

// wait returns how long the next attempt lets the node wait for a change. A retry waits only for the rest.
func (k *call) wait() time.Duration {
	wait := k.r.duration("wait")
	if k.tries == 0 || wait <= time.Second {
		return wait
	}
	return max(wait-time.Since(k.began).Truncate(time.Second), time.Second)
}

// send sends the request. If an earlier attempt may have taken effect, it adds since.
func (k *call) send(ctx context.Context, t *attempt) (*answer, error) {
	query := k.r.query
	if k.tries > 0 && query.Has("wait") {
		query = maps.Clone(query)
		query.Set("wait", k.wait().String())
	}
	if k.unsure && k.r.since != "" && !query.Has("since") {
		query = maps.Clone(query)
		query.Set("since", k.r.since)
	}
	a, err := k.c.send(ctx, t, query)
	valid := k.r.since != "" && query.Get("since") == k.r.since // the caller's own may be faulty
	if p, ok := errors.AsType[*Problem](err); ok && valid && p.Status == http.StatusBadRequest && p.Parameter == "since" {
		query = maps.Clone(query)
		query.Del("since")
		return k.c.send(ctx, t, query) // the node is of a release without strong buckets
	}
	return a, err
}

// failure returns the error of a call that err has ended. It says whether a write may have taken effect. Unless a node has answered,
// it also says what went wrong at the other nodes.
func (k *call) failure(err error) error {
	if _, answered := errors.AsType[*Problem](err); !answered {
		err = k.withEarlierFailures(err)
	}
	if !k.unsure || k.r.reads() {
		return err
	}
	p, answered := errors.AsType[*Problem](err)
	switch {
	case !answered:
		return fmt.Errorf("%w; %w", err, ErrOutcomeUnknown)
	case !k.r.strong || p.Status != http.StatusPreconditionFailed: // in a strong bucket, the 412 of a retry holds for all attempts
		p.doubt(k.unsureBefore)
	}
	return err
}

func (k *call) withEarlierFailures(err error) error {
	var others []string
	for _, e := range k.c.nodes.all {
		switch failure := k.failures[e]; {
		case failure == nil || failure == k.last:
		case strings.HasPrefix(failure.Error(), e.shown):
			others = append(others, failure.Error())
		default:
			others = append(others, e.shown+": "+failure.Error())
		}
	}
	if k.last != nil && k.last != err { // that the time is over says less than the failure before it
		err = fmt.Errorf("%w (last failure: %w)", err, k.last)
	}
	if len(others) > 0 {
		err = fmt.Errorf("%w (before that: %s)", err, strings.Join(others, "; "))
	}
	return err
}

// finalError is a failure that no other try can mend.
type finalError struct{ err error }

func (e *finalError) Error() string { return e.err.Error() }
func (e *finalError) Unwrap() error { return e.err }

// mayPass reports whether a request that has failed with err may succeed at another node, or later.
func mayPass(err error) bool {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p.passing()
	}
	_, final := errors.AsType[*finalError](err)
	return !final
}

// nothingDone reports whether a failed attempt certainly had no effect: the node says so, a proxy has turned it away, or no
// connection existed that could have carried it.
func nothingDone(err error) bool {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p.Outcome == OutcomeNone || p.Status == http.StatusTooManyRequests
	}
	var op *net.OpError
	var untrusted *tls.CertificateVerificationError
	return errors.As(err, &op) && op.Op == "dial" || errors.As(err, &untrusted)
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
