package s3

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	patience     = 5 * time.Minute  // for which a failed operation is repeated
	longestPause = 10 * time.Second // between two attempts
	notePause    = 30 * time.Second // between two notes about one operation
	firstSilence = 20 * time.Second // without a byte, after which a request is given up
	longestTry   = time.Hour        // of an attempt whose bytes still move
)

// final is an error that another attempt would meet again.
type final struct{ error }

func (f final) Unwrap() error { return f.error }

// repeat calls try until it succeeds, fails for good, or has failed for too long.
func (b *Bucket) repeat(ctx context.Context, verb, key string, try func(context.Context) error) error {
	what := fmt.Sprintf("%s s3://%s/%s", verb, b.name, key)
	var failedAt, notedAt time.Time
	silence, pause, adapted := firstSilence, 250*time.Millisecond, 0
	for {
		attempt, cancel := context.WithTimeout(context.WithValue(ctx, silenceKey{}, silence), longestTry)
		err := try(attempt)
		cancel()
		switch {
		case err == nil:
			b.reached = true
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case adapted < 2 && b.adapt(err):
			adapted++
			continue
		case !b.mayPass(err):
			return fmt.Errorf("%s at %s: %w%s", what, b.host, err, advice(err))
		case failedAt.IsZero():
			failedAt = time.Now()
		case time.Since(failedAt) >= patience:
			return fmt.Errorf("%s at %s has failed for %s: %w", what, b.host, time.Since(failedAt).Round(time.Second), err)
		}
		if time.Since(notedAt) >= notePause {
			notedAt = time.Now()
			b.note(fmt.Sprintf("%s: %v; trying again for up to %s", what, err, (patience - time.Since(failedAt)).Round(time.Second)))
		}
		if errors.Is(err, errStalled) {
			silence *= 2 // on a slow line, an upload looks silent while the kernel sends its buffer
		}
		select {
		case <-time.After(pause/2 + rand.N(pause/2)):
			pause = min(2*pause, longestPause)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// adapt follows a refusal that names the bucket's region, or that asks for fresh keys. It reports whether it did.
func (b *Bucket) adapt(err error) bool {
	switch r := minio.ToErrorResponse(err); r.Code {
	case "ExpiredToken", "TokenRefreshRequired":
		b.options.Creds.Expire()
		return true
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "TemporaryRedirect", "InvalidRegion", "IllegalLocationConstraintException":
		if r.Region != "" && r.Region != b.options.Region {
			b.options.Region = r.Region
			return b.connect() == nil
		}
	}
	return false
}

// mayPass reports whether waiting may cure an error.
func (b *Bucket) mayPass(err error) bool {
	if _, ok := errors.AsType[final](err); ok {
		return false
	}
	if r, ok := errors.AsType[minio.ErrorResponse](err); ok {
		switch r.Code {
		case "RequestTimeout", "SlowDown", "InternalError", "IncompleteBody", "BadDigest", "OperationAborted", "ConditionalRequestConflict",
			"Throttling", "ThrottlingException", "KMS.ThrottlingException", "RequestLimitExceeded":
			return true
		}
		return isOutage(r.StatusCode)
	}
	if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
		return b.reached // else the name is mistyped
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return !untrusted && !errors.Is(err, http.ErrSchemeMismatch)
}

func isOutage(status int) bool {
	return status == http.StatusRequestTimeout || status == http.StatusTooManyRequests ||
		status >= 499 && status != http.StatusNotImplemented && status != http.StatusInsufficientStorage // 499 is nginx's
}

// advice says what to do about an error that will not pass.
func advice(err error) string {
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "; AWS_CA_BUNDLE names a file with the certificate of your authority"
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return "; check --s3-endpoint and --s3-addressing"
	}
	switch code := minio.ToErrorResponse(err).Code; code {
	case "":
		return ""
	case minio.AccessDenied:
		return " (AccessDenied); the keys need s3:ListBucket, s3:GetObject and, to make backups, s3:PutObject and s3:DeleteObject; " +
			"the bucket's policy may also require --s3-sse"
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "ExpiredToken":
		return " (" + code + "); check or renew the keys and AWS_SESSION_TOKEN"
	default:
		return " (" + code + ")"
	}
}

var errStalled = errors.New("the transfer has stalled")

// silenceKey is the key of a context's value: the time for which a request may move no byte.
type silenceKey struct{}

// watchful is a transport that ends a request when no byte of it or of its answer has moved for some time.
type watchful struct{ http.RoundTripper }

func (w watchful) RoundTrip(req *http.Request) (*http.Response, error) {
	silence, ok := req.Context().Value(silenceKey{}).(time.Duration)
	if !ok {
		silence = firstSilence
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	timer := time.AfterFunc(silence, func() { cancel(fmt.Errorf("%w for %s", errStalled, silence)) })
	moved, end := func() { timer.Reset(silence) }, func() { timer.Stop(); cancel(nil) }
	req = req.WithContext(ctx)
	if req.Body != nil && req.Body != http.NoBody {
		req.Body = watchedBody{req.Body, ctx, moved, func() {}}
	}
	resp, err := w.RoundTripper.RoundTrip(req)
	if err != nil {
		defer end()
		return nil, causeOf(ctx, err)
	}
	moved()
	resp.Body = watchedBody{resp.Body, ctx, moved, end}
	return resp, nil
}

// causeOf returns the stall that has caused err, or else err. HTTP/2 reports only that the request was cancelled.
func causeOf(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, errStalled) {
		return cause
	}
	return err
}

type watchedBody struct {
	io.ReadCloser
	ctx           context.Context
	moved, closed func()
}

func (b watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 {
		b.moved()
	}
	return n, causeOf(b.ctx, err)
}

func (b watchedBody) Close() error {
	defer b.closed()
	return b.ReadCloser.Close()
}

// outages is a transport that returns an outage as an error. The providers of keys would hide its status.
type outages struct{ http.RoundTripper }

func (o outages) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := o.RoundTripper.RoundTrip(req)
	if err == nil && isOutage(resp.StatusCode) {
		return nil, errors.Join(errors.New(resp.Status), resp.Body.Close())
	}
	return resp, err
}

// isOfNetwork reports whether an error arose between sending a request and reading the last byte of its answer.
func isOfNetwork(err error) bool {
	request, ok := errors.AsType[*url.Error](err)
	_, connection := errors.AsType[*net.OpError](err)
	return ok && request.Op != "parse" || connection || errors.Is(err, errStalled) || errors.Is(err, io.ErrUnexpectedEOF)
}
