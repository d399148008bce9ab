package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
)

// Touch gives a key the expiry that a Put with opt would give it, and reports whether the key had a value. The value, its type and
// its encoding stay. The error matches ErrSiblings if the key has several values.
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
		case len(o.Siblings) > 1:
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

// rewrite stores the only value of o again. A typed key gets an empty change, because a put would undo the changes since the read.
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

// putUntil is Put with an instant as expiry, which only a line of a batch can have. A ttl would depend on this machine's clock.
func (b *Bucket) putUntil(ctx context.Context, key string, value []byte, expires time.Time, opt Write) (*Written, error) {
	if err := opt.check(); err != nil {
		return nil, err
	}
	if err := b.checkConditions(ctx, key, opt); err != nil {
		return nil, err
	}
	params := opt
	params.ReturnBody = true // or the result has no ETag
	r, err := batchRequest([]Op{{
		Op: "put", Bucket: b.name, Key: key, Value: value, Expires: expires, IdempotencyKey: NewIdempotencyKey(),
		Context: opt.Context, ContentType: opt.ContentType, ContentEncoding: opt.ContentEncoding,
	}}, Batch{Write: params})
	if err != nil {
		return nil, err
	}
	r.oneLine = true
	a, err := b.c.do(ctx, r)
	if err != nil {
		return nil, err
	}
	if b.c.opt.Session != nil {
		b.addToSession(ctx, key, a.line.Acks)
	}
	return a.line.written(opt), nil
}

// checkConditions checks a write's conditions with a read, as a node does outside strong buckets. A batch cannot carry them.
func (b *Bucket) checkConditions(ctx context.Context, key string, opt Write) error {
	if opt.IfMatch == "" && opt.IfNoneMatch == "" {
		return nil
	}
	read := opt.read()
	read.IfMatch, read.IfNoneMatch = opt.IfMatch, opt.IfNoneMatch
	_, err := b.Get(ctx, key, read)
	return err
}

// addToSession shows the session a write of a batch, whose answer has nothing for sessions. It reads so many replicas that one of
// them has the write. If that read fails, the session's later reads ask all replicas.
func (b *Bucket) addToSession(ctx context.Context, key, acks string) {
	var acked, replicas int
	if _, err := fmt.Sscanf(acks, "%d/%d", &acked, &replicas); err == nil {
		if o, err := b.Get(ctx, key, Read{R: strconv.Itoa(replicas - acked + 1)}); err == nil && !o.Degraded {
			return
		}
	}
	b.c.opt.Session.askAllReplicas()
}

// written returns what Put with opt would have returned. r is the result of a put with ReturnBody.
func (r *Result) written(opt Write) *Written {
	w := &Written{
		Context: r.Context, ETag: r.ETag, Siblings: r.SiblingCount, Node: r.Node, Acks: r.Acks, Repeated: r.Repeated, Degraded: r.Degraded,
	}
	switch {
	case opt.ReturnBody && r.ETag != "":
		w.Object = &Object{Context: r.Context, ETag: r.ETag, Siblings: r.Siblings, Node: r.Node, Acks: r.Acks, Degraded: r.Degraded}
		if len(r.Siblings) == 0 {
			w.Object.Siblings = []Sibling{{Value: r.Value, ContentType: r.ContentType, ContentEncoding: r.ContentEncoding, Expires: r.Expires}}
		}
	case r.SiblingCount > 1: // the result's context covers values that the caller has not seen
		w.Context, w.ETag = opt.Context, ""
	}
	return w
}
