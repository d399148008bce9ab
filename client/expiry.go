package client

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// Touch gives a key the expiry that a Put with opt would give it, and reports whether the key had a value. The value, its type and
// its encoding stay. The error matches ErrSiblings if the key has different values.
//
// Touch reads the key and writes it again, which is atomic only in a strong bucket. Elsewhere, Touch may undo a concurrent delete,
// and in an lww bucket a concurrent put. Concurrent changes of a counter, set or document stay.
func (b *Bucket) Touch(ctx context.Context, key string, opt Write) (found bool, err error) {
	if opt.Context+opt.IdempotencyKey+opt.IfMatch+opt.IfNoneMatch+opt.ContentType+opt.ContentEncoding != "" || opt.Replace {
		return false, errors.New("client: Touch writes what it has read; it takes no Context, IdempotencyKey, Replace, condition or type")
	}
	for pause := updatePause; ; pause = min(2*pause, longestConflictPause) {
		o, err := b.readForUpdate(ctx, key, opt)
		switch {
		case err != nil || len(o.Siblings) == 0:
			return false, err
		case slices.ContainsFunc(o.Siblings, func(s Sibling) bool { return !bytes.Equal(s.Value, o.Siblings[0].Value) }):
			return true, ErrSiblings
		}
		if err := b.rewrite(ctx, key, o, opt); !errors.Is(err, ErrPrecondition) {
			return true, err
		}
		if err := sleep(ctx, rand.N(pause)); err != nil {
			return true, err
		}
	}
}

// rewrite stores the value of o again. A typed key gets an empty change, because a put would undo the changes since the read.
func (b *Bucket) rewrite(ctx context.Context, key string, o *Object, opt Write) (err error) {
	opt.IfMatch = "*"
	switch v := o.Siblings[0]; {
	case o.ETag == "":
		err = errors.New("client: the answer has no ETag, which Touch needs; a proxy may remove it")
	case o.Strong || o.Context != "":
		opt.Context, opt.IfMatch = o.Context, strings.TrimPrefix(o.ETag, "W/")
		opt.ContentType, opt.ContentEncoding = v.ContentType, v.ContentEncoding
		_, err = b.Put(ctx, key, v.Value, opt)
	case bytes.HasPrefix(v.Value, []byte("{")):
		_, err = b.Patch(ctx, key, struct{}{}, opt)
	case bytes.HasPrefix(v.Value, []byte("[")):
		_, err = b.ChangeSet(ctx, key, SetChange{Add: []string{}}, opt)
	default:
		_, _, err = b.Add(ctx, key, 0, opt)
	}
	return err
}

// latestExpiry returns when the last of the values expires, or the zero time if one of them never does.
func latestExpiry(values []Sibling) (latest time.Time) {
	for _, v := range values {
		if v.Expires.IsZero() {
			return time.Time{}
		}
		if v.Expires.After(latest) {
			latest = v.Expires
		}
	}
	return latest
}

// refusedFor reports whether a node has refused a write because of this parameter, and no attempt has stored anything.
func refusedFor(err error, parameter string) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Parameter == parameter && !errors.Is(err, ErrOutcomeUnknown)
}

// putMerged is Put for Update. It obeys KeepTTL also in buckets where the nodes do not. expires is that of the replaced values.
func (b *Bucket) putMerged(ctx context.Context, key string, value []byte, expires time.Time, opt Write) (*Written, error) {
	if !opt.KeepTTL || opt.Context == "" { // a key without a context is typed, or absent
		if w, err := b.Put(ctx, key, value, opt); !refusedFor(err, "keepttl") {
			return w, err
		}
	}
	if opt.KeepTTL = false; expires.IsZero() {
		return b.Put(ctx, key, value, opt)
	}
	return b.putUntil(ctx, key, value, expires, opt)
}

// putUntil is Put with an instant as expiry. A node refuses the instant if it has just passed, or if the node runs release 0.4. The
// value then gets the time that is left as its ttl.
func (b *Bucket) putUntil(ctx context.Context, key string, value []byte, expires time.Time, opt Write) (*Written, error) {
	if err := opt.check(); err != nil {
		return nil, err
	}
	opt.TTL, opt.NoTTL = 0, false
	r := &request{method: http.MethodPut, path: b.path(key), body: value, query: url.Values{"expires": {expires.Format(time.RFC3339Nano)}}}
	if w, err := b.write(ctx, r, opt); !refusedFor(err, "expires") {
		return w, err
	}
	opt.TTL = max(expires.Sub(estimateClock(r.answerDate)), time.Millisecond)
	return b.Put(ctx, key, value, opt)
}

// estimateClock returns the time of a node that has just sent this Date. This machine's clock gives only the fraction of the second.
func estimateClock(date string) time.Time {
	second := httpTime(date)
	if second.IsZero() {
		return time.Now()
	}
	return second.Add(min(max(time.Since(second), 0), time.Second))
}
