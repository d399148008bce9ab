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

// confirm is a put with If-None-Match: *, to a key that holds the value. A node acknowledges it if the value was written
// under the same Idempotency-Key, and answers 412 otherwise. Batches have no conditions, so it is sent alone.
const confirm = "confirm"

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

// send repeats operations on distinct keys until each has succeeded, found no key, or been refused for its own content.
// Any other lasting failure is an error, and there are no results then.
func (w *Writer) send(ops []client.Op) ([]client.Result, error) {
	if len(ops) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(w.ctx, w.opt.GiveUp)
	defer cancel()
	results := make([]client.Result, len(ops))
	open := make([]int, len(ops)) // index in results of each of ops
	for i := range open {
		open[i] = i
	}
	var last error
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		answers, failures := w.attempt(ctx, ops)
		var again []client.Op
		for i, op := range ops {
			switch err := failures[i]; {
			case err == nil || concernsRecord(op, err):
				results[open[i]] = answers[i]
			case ctx.Err() == nil && !mayPass(err):
				return nil, fmt.Errorf("key %q: %w", op.Key, err)
			default:
				if _, answered := errors.AsType[*client.Problem](err); answered || last == nil || ctx.Err() == nil {
					last = err
				}
				open[len(again)], again = open[i], append(again, op)
			}
		}
		if ops = again; len(ops) == 0 {
			return results, nil
		}
		select {
		case <-time.After(pause/2 + rand.N(pause)):
		case <-ctx.Done():
			return nil, fmt.Errorf("key %q: %w within %s (--give-up): %w", ops[0].Key, ErrGaveUp, w.opt.GiveUp, last)
		}
		if w.opt.OnRetry != nil {
			for range ops {
				w.opt.OnRetry(last)
			}
		}
	}
}

// concernsRecord reports whether err is about the key or value of op, so that other records can still be written.
func concernsRecord(op client.Op, err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	if !ok || p.Retryable || slices.Contains([]string{"bucket", "w", "dw", "timeout", "ttl"}, p.Parameter) {
		return false
	}
	switch p.Status {
	case http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusRequestURITooLong,
		http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity:
		return true
	}
	return p.Status == http.StatusNotFound && op.Op == "get" || p.Status == http.StatusPreconditionFailed && op.Op == confirm
}

// mayPass reports whether the same request may succeed later.
func mayPass(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	if !ok {
		return true
	}
	switch p.Status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return p.Retryable
}

// attempt sends ops once and returns a result and an error for each. If the batch fails as a whole, it sends them one by
// one: a proxy may hide the route or limit the size, and the values that were read may be too large for one answer.
func (w *Writer) attempt(ctx context.Context, ops []client.Op) ([]client.Result, []error) {
	failures := make([]error, len(ops))
	var batchErr error
	if ops[0].Op != confirm && time.Now().Unix() >= w.noBatches.Load() && (len(ops) > 1 || lineBytes(ops[0]) <= proxyBytes) {
		var results []client.Result
		results, batchErr = w.client.Batch(ctx, ops, client.Batch{Read: client.Read{Timeout: w.opt.Timeout}, Write: w.writeOptions()})
		if batchErr == nil {
			for i, r := range results {
				if r.Problem != nil {
					failures[i] = r.Problem
				}
			}
			return results, failures
		}
	}
	results := make([]client.Result, len(ops))
	group, singles := errgroup.WithContext(ctx)
	group.SetLimit(singlesAtOnce)
	for i, op := range ops {
		group.Go(func() error {
			if failures[i] = context.Cause(singles); failures[i] != nil {
				return nil
			}
			results[i], failures[i] = w.single(singles, op)
			if concernsRecord(op, failures[i]) {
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
		if err != nil && failures[i] != nil && !concernsRecord(ops[i], failures[i]) {
			failures[i] = err // not the cancellation that it caused
		}
	}
	if p, ok := errors.AsType[*client.Problem](batchErr); ok && err == nil && p.Node == "" && p.Status <= http.StatusBadGateway {
		w.noBatches.Store(time.Now().Add(noBatchesFor).Unix())
	}
	return results, failures
}

func (w *Writer) writeOptions() client.Write {
	return client.Write{W: w.opt.W, DW: w.opt.DW, Timeout: w.opt.Timeout, NoTTL: w.opt.NoTTL}
}

// single does one operation in a request of its own, and returns the result that a batch would have.
func (w *Writer) single(ctx context.Context, op client.Op) (r client.Result, err error) {
	bucket := w.client.Bucket(op.Bucket)
	opt := w.writeOptions()
	opt.Context, opt.IdempotencyKey = op.Context, op.IdempotencyKey
	if w.opt.Strong[op.Bucket] { // a batch ignores them there, but a single request is refused
		opt.W, opt.DW = "", ""
	}
	var written *client.Written
	switch op.Op {
	case "get":
		var o *client.Object
		if o, err = bucket.Get(ctx, op.Key, client.Read{Timeout: w.opt.Timeout}); o != nil {
			r = client.Result{Status: http.StatusMultipleChoices, Context: o.Context, Siblings: o.Siblings}
		}
	default:
		opt.ContentType, opt.ContentEncoding = op.ContentType, op.ContentEncoding
		if op.Op == confirm {
			opt.IfNoneMatch = "*"
		}
		if !op.Expires.IsZero() {
			opt.TTL = max(time.Until(op.Expires), time.Millisecond)
		}
		written, err = bucket.Put(ctx, op.Key, op.Value, opt)
	}
	if written != nil {
		r = client.Result{Status: http.StatusNoContent, Node: written.Node, Acks: written.Acks, SiblingCount: written.Siblings}
	}
	if p, ok := errors.AsType[*client.Problem](err); ok {
		r.Status, r.Problem = p.Status, p
	}
	return r, err
}
