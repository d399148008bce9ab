package bulk

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/errgroup"

	"github.com/dunlindb/dunlin/client"
)

const (
	// proxyBytes is the largest request that nginx takes by default. A longer line is sent as a PUT, which needs no
	// base64. Its expiry is then a ttl, and so is late by the time that the request takes.
	proxyBytes = 1 << 20

	singlesAtOnce = 4           // requests in place of one batch
	noBatchesFor  = time.Minute // after a proxy has refused a batch
	firstPause    = 50 * time.Millisecond
	longestPause  = 2 * time.Second
)

// params are the parameters that a group of operations has in common, beside those of the WriterOptions.
type params struct {
	read     client.Read
	strong   bool // the bucket is strong, and takes no w or dw
	siblings bool // the operations write to a bucket with siblings
	retry    bool // an earlier attempt of such a write may have taken effect
	noTTL    bool
	degraded bool // a degraded read is a result, and is not repeated
	// final, if not nil, reports whether a failure is the result of its operation, although it may pass.
	final func(*client.Problem) bool
}

// settles reports whether err is the result of op, so that op is not repeated and other records can still be written.
func (p *params) settles(op client.Op, err error) bool {
	problem, ok := errors.AsType[*client.Problem](err)
	return ok && (concernsRecord(op, problem) || p.final != nil && p.final(problem))
}

// noteFailure marks the next attempts as retries, if err leaves the outcome of a write to a bucket with siblings unknown.
// No failure that may pass is final then, because only the same request is sure to add no second sibling.
func (p *params) noteFailure(err error) {
	if p.siblings && errors.Is(err, client.ErrOutcomeUnknown) {
		p.retry, p.final = true, nil
	}
}

var errDegraded = errors.New("too few replicas answered the read")

// ErrGaveUp is matched by the error of a Writer that repeated an operation for longer than WriterOptions.GiveUp.
var ErrGaveUp = errors.New("not acknowledged")

// lineBytes estimates the length of an operation as a line of a batch.
func lineBytes(op client.Op) int {
	size := len(op.Value)
	for _, c := range op.Value {
		if c >= utf8.RuneSelf || c < ' ' || c == '"' || c == '\\' { // escaped, or a reason for base64
			size++
		}
	}
	return max(size, len(op.Value)*4/3) + 2*len(op.Key) + len(op.Bucket) + len(op.ContentType) + 128
}

// persist repeats try until it succeeds, fails for good, or WriterOptions.GiveUp has passed. Its error begins with what.
func (w *Writer) persist(what string, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(w.ctx, w.opt.GiveUp)
	defer cancel()
	var last error
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		err := try(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() == nil && !mayPass(err) {
			return fmt.Errorf("%s: %w", what, err)
		}
		if _, answered := errors.AsType[*client.Problem](err); answered || last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-time.After(pause/2 + rand.N(pause)):
		case <-ctx.Done():
			return fmt.Errorf("%s: %w within %s (--give-up): %w", what, ErrGaveUp, w.opt.GiveUp, last)
		}
	}
}

// send repeats operations on distinct keys of one bucket until each has succeeded, found no key, or been refused for its
// own content. Any other lasting failure is an error, and there are no results then.
func (w *Writer) send(ops []client.Op, p params) ([]client.Result, error) {
	if len(ops) == 0 {
		return nil, nil
	}
	p.read.Timeout, p.read.NoType = w.opt.Timeout, w.opt.NoType
	results := make([]client.Result, len(ops))
	open := make([]int, len(ops)) // index in results of each of ops
	for i := range open {
		open[i] = i
	}
	var last error
	err := w.persist("bucket "+ops[0].Bucket, func(ctx context.Context) error {
		if last != nil && w.opt.OnRetry != nil {
			for range ops {
				w.opt.OnRetry(last)
			}
		}
		answers, failures := w.attempt(ctx, ops, &p)
		var again []client.Op
		for i, op := range ops {
			err := failures[i]
			if err == nil && op.Op == "get" && answers[i].Degraded && !p.degraded {
				err = errDegraded
			}
			if err == nil || p.settles(op, err) {
				results[open[i]] = answers[i]
				continue
			}
			if last = fmt.Errorf("key %q: %w", op.Key, err); !mayPass(err) {
				return last
			}
			open[len(again)], again = open[i], append(again, op)
			p.noteFailure(err)
		}
		if ops = again; len(ops) == 0 {
			return nil
		}
		return last
	})
	if err != nil {
		return nil, err
	}
	return results, nil
}

// concernsRecord reports whether p is about the key or value of op.
func concernsRecord(op client.Op, p *client.Problem) bool {
	if p.Retryable || slices.Contains([]string{"bucket", "r", "w", "dw", "timeout", "ttl"}, p.Parameter) {
		return false
	}
	switch p.Status {
	case http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusRequestURITooLong,
		http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity:
		return true
	case http.StatusForbidden:
		return p.Parameter == "type" || p.Parameter == "oversize" // other records may need neither
	}
	return p.Status == http.StatusNotFound && op.Op == "get" || p.Status == http.StatusPreconditionFailed && op.IfNoneMatch != ""
}

// mayPass reports whether the same request may succeed later.
func mayPass(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	if !ok {
		_, wrongClock := errors.AsType[clockError](err)
		return !wrongClock
	}
	switch p.Status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return p.Retryable
}

// lacksConditions recognises the answer of an older node to a line with a condition.
func lacksConditions(r client.Result) bool {
	return r.Problem != nil && r.Problem.Parameter == "if_none_match"
}

// attempt sends ops once and returns a result and an error for each. If the batch fails as a whole, it sends them one by
// one: a proxy may hide the route or limit the size, the values that were read may be too large for one answer, and an
// older node takes conditions only in single requests.
func (w *Writer) attempt(ctx context.Context, ops []client.Op, p *params) ([]client.Result, []error) {
	failures := make([]error, len(ops))
	var batchErr error
	if time.Now().Unix() >= w.noBatches.Load() && (len(ops) > 1 || lineBytes(ops[0]) <= proxyBytes) {
		var results []client.Result
		results, batchErr = w.client.Batch(ctx, ops, client.Batch{Read: p.read, Write: w.writeOptions(*p)})
		if batchErr == nil && !slices.ContainsFunc(results, lacksConditions) {
			for i, r := range results {
				if r.Problem != nil {
					failures[i] = r.Problem
				}
			}
			return results, failures
		}
	}
	p.noteFailure(batchErr)
	results := make([]client.Result, len(ops))
	group, singles := errgroup.WithContext(ctx)
	group.SetLimit(singlesAtOnce)
	for i, op := range ops {
		group.Go(func() error {
			if failures[i] = context.Cause(singles); failures[i] != nil {
				return nil
			}
			results[i], failures[i] = w.single(singles, op, *p)
			if p.settles(op, failures[i]) {
				return nil
			}
			return failures[i]
		})
	}
	err := group.Wait()
	if ctx.Err() != nil && batchErr != nil {
		err = batchErr
	}
	for i := range failures {
		if err != nil && failures[i] != nil && !p.settles(ops[i], failures[i]) {
			failures[i] = err // not the cancellation that it caused
		}
	}
	if p, ok := errors.AsType[*client.Problem](batchErr); ok && err == nil && p.Node == "" && p.Status <= http.StatusBadGateway {
		w.noBatches.Store(time.Now().Add(noBatchesFor).Unix())
	}
	return results, failures
}

func (w *Writer) writeOptions(p params) client.Write {
	opt := client.Write{Timeout: w.opt.Timeout, NoTTL: p.noTTL, NoType: w.opt.NoType, Oversize: w.opt.Oversize}
	if !p.strong {
		opt.W, opt.DW = w.opt.W, w.opt.DW
	}
	if p.retry {
		opt.Since = "0"
	}
	return opt
}

// single does one operation in a request of its own, and returns the result that a batch would have.
func (w *Writer) single(ctx context.Context, op client.Op, p params) (r client.Result, err error) {
	bucket := w.client.Bucket(op.Bucket)
	opt := w.writeOptions(p)
	opt.Context, opt.IdempotencyKey = op.Context, op.IdempotencyKey
	var written *client.Written
	switch op.Op {
	case "get":
		var o *client.Object
		if o, err = bucket.Get(ctx, op.Key, p.read); o != nil {
			r = client.Result{Status: http.StatusMultipleChoices, Context: o.Context, Siblings: o.Siblings, Degraded: o.Degraded}
		}
	default:
		opt.ContentType, opt.ContentEncoding, opt.IfNoneMatch = op.ContentType, op.ContentEncoding, op.IfNoneMatch
		if !op.Expires.IsZero() {
			opt.TTL = max(time.Until(op.Expires)+time.Duration(w.clockAhead.Load()), time.Millisecond)
		}
		written, err = bucket.Put(ctx, op.Key, op.Value, opt)
	}
	if written != nil {
		r = client.Result{
			Status: http.StatusNoContent, Node: written.Node, Acks: written.Acks, SiblingCount: written.Siblings, Repeated: written.Repeated,
			Degraded: written.Degraded,
		}
	}
	if p, ok := errors.AsType[*client.Problem](err); ok {
		r.Status, r.Problem = p.Status, p
	}
	return r, err
}
