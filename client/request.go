package client

import (
	"bytes"
	"context"
	crand "crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"
)

// Waits between tries.
const (
	firstWait  = 50 * time.Millisecond
	longestGap = 2 * time.Second
	downFor    = time.Second // an endpoint that refused a connection is passed over this long
)

const (
	headerNode        = "Dunlin-Node" // every answer of a node has it
	headerIdempotency = "Idempotency-Key"
)

// request is one call before it is sent: what stays the same over its tries.
type request struct {
	method string
	path   string // escaped
	query  url.Values
	header http.Header
	body   []byte
	repeat bool // may be sent again after it may have had an effect
	accept []int

	since    string        // the parameter of a try that follows one with an unknown outcome; empty: none
	strong   bool          // the request writes a key that is known to be strong
	patience time.Duration // bounds each try; 0: only the context does
}

// answer is what came back, read completely.
type answer struct {
	status   int
	header   http.Header
	body     []byte
	endpoint string
	unsure   bool // an attempt before this answer may have had an effect
}

// do sends r until it is answered for good, the tries are used up, or ctx
// ends. A status in r.accept (or any 2xx) is an answer, any other a *Problem.
func (c *Client) do(ctx context.Context, r *request) (*answer, error) {
	wait := backoff.NewExponentialBackOff()
	wait.InitialInterval, wait.MaxInterval = firstWait, longestGap
	start, attempt := c.start(), 0
	var last error
	unsure := false
	var sent atomic.Int32 // copies of one try: net/http sends another one itself when a connection that it had kept breaks
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GetConn: func(string) { sent.Add(1) }})
	operation := func() (*answer, error) {
		e, busy := c.next(start, attempt)
		if busy > 0 && attempt > 0 {
			// Not all that were refused at once come back at once.
			if err := sleep(ctx, busy+rand.N(busy/4+1)); err != nil {
				return nil, backoff.Permanent(errors.Join(last, err))
			}
		}
		attempt++
		sent.Store(0)
		a, err := c.try(traced, e, r, unsure)
		unsure = unsure || sent.Load() > 1
		if err == nil {
			a.unsure = unsure
			return a, nil
		}
		unsure = unsure || !nothingDone(err)
		if last == nil || ctx.Err() == nil { // that the time was over while a try was under way says less than the one before
			last = err
		}
		if !c.again(ctx, e, r, err) {
			return nil, backoff.Permanent(err)
		}
		return nil, err
	}
	a, err := backoff.Retry(ctx, operation,
		backoff.WithBackOff(wait),
		backoff.WithMaxTries(uint(c.opt.Tries)),
		backoff.WithMaxElapsedTime(0),
		backoff.WithNotify(func(err error, _ time.Duration) {
			if c.opt.OnRetry != nil {
				c.opt.OnRetry(err)
			}
		}))
	if err != nil && last != nil && ctx.Err() != nil && !errors.Is(err, last) {
		err = fmt.Errorf("%w (last failure: %w)", err, last)
	}
	var p *Problem
	if unsure && r.method != http.MethodGet && errors.As(err, &p) && !(r.strong && p.Status == http.StatusPreconditionFailed) {
		p.doubt() // but in a strong bucket, the 412 of a retry holds for all attempts
	}
	return a, err
}

// try sends r to one endpoint. If an earlier try may have taken effect, it adds since.
func (c *Client) try(ctx context.Context, e *endpoint, r *request, unsure bool) (*answer, error) {
	if r.patience > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.patience)
		defer cancel()
	}
	if !unsure || r.since == "" || r.query.Has("since") {
		return c.send(ctx, e, r)
	}
	retry := *r
	retry.query = maps.Clone(r.query)
	retry.query.Set("since", r.since)
	a, err := c.send(ctx, e, &retry)
	if p, ok := errors.AsType[*Problem](err); ok && p.Status == http.StatusBadRequest && p.Parameter == "since" {
		return c.send(ctx, e, r) // the node is of a release without strong buckets
	}
	return a, err
}

// finalError is a failure that no other try can mend.
type finalError struct{ err error }

func (e *finalError) Error() string { return e.err.Error() }
func (e *finalError) Unwrap() error { return e.err }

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

// again judges a failure: whether r may be sent once more, and for how long e
// is passed over.
func (c *Client) again(ctx context.Context, e *endpoint, r *request, err error) bool {
	var final *finalError
	if errors.As(err, &final) {
		return false
	}
	var p *Problem
	if errors.As(err, &p) {
		if !p.passing() {
			return false
		}
		if p.RetryAfter > 0 {
			c.leaveAlone(e, p.RetryAfter)
		}
		return r.repeat || nothingDone(err)
	}
	if ctx.Err() != nil {
		return false
	}
	c.leaveAlone(e, downFor)
	return r.repeat || nothingDone(err)
}

// nothingDone tells that the failed attempt certainly had no effect: the node
// says so, or no connection existed that could have carried the request.
func nothingDone(err error) bool {
	var p *Problem
	if errors.As(err, &p) {
		return p.Outcome == OutcomeNone
	}
	var op *net.OpError
	var untrusted *tls.CertificateVerificationError
	return errors.As(err, &op) && op.Op == "dial" || errors.As(err, &untrusted)
}

// send does one try at one endpoint.
func (c *Client) send(ctx context.Context, e *endpoint, r *request) (*answer, error) {
	target := e.base + r.path
	if len(r.query) > 0 {
		target += "?" + r.query.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, r.method, target, bytes.NewReader(r.body))
	if err != nil {
		return nil, &finalError{fmt.Errorf("client: %w", err)}
	}
	if r.header != nil {
		req.Header = r.header.Clone()
	}
	if r.strong {
		// net/http resends a request that has this header when a kept connection breaks, and that copy would lack since. It does not
		// recognise the header in lower case.
		req.Header[strings.ToLower(headerIdempotency)] = req.Header[headerIdempotency]
		delete(req.Header, headerIdempotency)
	}
	req.Header.Set("User-Agent", c.opt.UserAgent)
	if c.opt.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.opt.Token)
	}
	seen := ""
	if c.opt.Session != nil {
		seen = c.opt.Session.String()
		req.Header.Set(headerSession, seen)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", e.shown, unwrapURL(err))
	}
	defer resp.Body.Close()
	if got := resp.Request; got != nil && got.Method != r.method { // a 301, 302 or 303 makes a GET of it
		return nil, &finalError{fmt.Errorf("client: %s redirects to %s://%s, and a %s is not sent on; use that address", e.shown, got.URL.Scheme, got.URL.Host, r.method)}
	}
	if c.opt.Session != nil {
		c.opt.Session.learn(seen, resp.Header)
	}
	if r.foreign(resp) {
		return nil, &Problem{
			Status: http.StatusBadGateway, Endpoint: e.shown,
			Detail: fmt.Sprintf("a proxy or another server has answered %d, and no node of Dunlin", resp.StatusCode),
		}
	}
	if !r.accepts(resp.StatusCode) {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, maxProblem))
		return nil, newProblem(&answer{status: resp.StatusCode, header: resp.Header, body: text, endpoint: e.shown})
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody+1))
	if err != nil {
		return nil, fmt.Errorf("%s: reading the answer: %w", e.shown, err)
	}
	if len(body) > maxBody {
		return nil, &finalError{fmt.Errorf("client: %s: the answer is larger than %d bytes", e.shown, maxBody)}
	}
	return &answer{status: resp.StatusCode, header: resp.Header, body: body, endpoint: e.shown}, nil
}

// unwrapURL drops the method and URL that net/http puts before a failure: the
// endpoint is named already.
func unwrapURL(err error) error {
	var u *url.Error
	if errors.As(err, &u) {
		return u.Err
	}
	return err
}

// foreign tells that a proxy has answered a request about keys itself, which is
// neither an absent key nor the success of a write. A node says its name, and
// why there is nothing in a problem document. Other paths a proxy may hide.
func (r *request) foreign(resp *http.Response) bool {
	keys := strings.HasPrefix(r.path, "/kv/") || r.path == "/batch"
	if !keys || resp.Header.Get(headerNode) != "" {
		return false
	}
	media := resp.Header.Get("Content-Type")
	if resp.StatusCode == http.StatusNotFound {
		return media != "" && !strings.HasPrefix(media, "application/problem+json")
	}
	return r.method != http.MethodGet && strings.HasPrefix(media, "text/html") && r.accepts(resp.StatusCode)
}

func (r *request) accepts(status int) bool {
	if status >= 200 && status < 300 {
		return true
	}
	for _, s := range r.accept {
		if s == status {
			return true
		}
	}
	return false
}

// NewIdempotencyKey returns a fresh random key for Write.IdempotencyKey.
func NewIdempotencyKey() string { return crand.Text() }
