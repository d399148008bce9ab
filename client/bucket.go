package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"

	"github.com/google/uuid"
)

// Bucket is the keys of one bucket, as one Client sees them. Safe for
// concurrent use.
type Bucket struct {
	c    *Client
	name string
}

// Written is the answer to a write that was acknowledged.
type Written struct {
	// Context covers what was written and what the context sent with it covered. Where the key has siblings that
	// this client has not read, it covers none of those, and may not cover the write: read the key to replace all.
	Context  string
	Siblings int    // live siblings of the key after the write, when more than one
	Node     string // the coordinator
	Acks     string // e.g. "2/3"
	Trace    []byte // with Write.Trace
	Object   *Object
	Key      string // of Create

	ETag     string // of the key after the write; empty after a delete, or if the key has values that this client has not seen
	Fence    uint64 // as Object.Fence
	Repeated bool   // an earlier attempt with the same IdempotencyKey has taken effect, and this one has not
	Degraded bool   // too few replicas answered the read before the write: what only the others hold may outlast it
}

// path is the escaped URL path of a key. A key of dots alone is escaped too,
// because proxies resolve such path segments.
func (b *Bucket) path(key string) string {
	p := "/kv/" + url.PathEscape(b.name) + "/"
	if key == "." || key == ".." {
		return p + strings.ReplaceAll(key, ".", "%2E")
	}
	return p + url.PathEscape(key)
}

func checkKey(bucket, key string) error {
	if bucket == "" || key == "" {
		return errors.New("client: bucket and key must not be empty")
	}
	return nil
}

// Get reads key. An absent or deleted key is an error that matches ErrNotFound;
// the Object is then still there when the key was deleted, without siblings
// but with the context of the deletion. Safe to repeat.
func (b *Bucket) Get(ctx context.Context, key string, opt Read) (*Object, error) {
	return b.get(ctx, key, opt, &request{})
}

// get is Get with the lane and the patience of r.
func (b *Bucket) get(ctx context.Context, key string, opt Read, r *request) (*Object, error) {
	if err := checkKey(b.name, key); err != nil {
		return nil, err
	}
	if err := checkTimeout(opt.Timeout); err != nil {
		return nil, err
	}
	h := opt.header()
	// The value as it was written: net/http would decode gzip, and for * alone a proxy may pack.
	h.Set("Accept-Encoding", "identity, *;q=0.5")
	r.method, r.path, r.query, r.header, r.repeat = http.MethodGet, b.path(key), opt.query(), h, true
	r.accept = []int{http.StatusMultipleChoices, http.StatusNotFound}
	a, err := b.c.do(ctx, r)
	if err != nil {
		return nil, err
	}
	b.c.versions.note(b.path(key), a)
	if a.status == http.StatusNotFound {
		return a.bare(), newProblem(a)
	}
	return a.object()
}

// Put stores value under key. A *Problem tells in Outcome whether the write
// may have been stored nevertheless.
func (b *Bucket) Put(ctx context.Context, key string, value []byte, opt Write) (*Written, error) {
	if err := checkKey(b.name, key); err != nil {
		return nil, err
	}
	return b.write(ctx, &request{method: http.MethodPut, path: b.path(key), body: value}, opt)
}

// Create stores value under a fresh time-ordered key, Written.Key. With an
// IdempotencyKey of the caller's the key is made from that one, and has no order.
func (b *Bucket) Create(ctx context.Context, value []byte, opt Write) (*Written, error) {
	if opt.IdempotencyKey == "" {
		key, err := uuid.NewV7()
		if err != nil {
			return nil, fmt.Errorf("client: making a key: %w", err)
		}
		w, err := b.Put(ctx, key.String(), value, opt)
		if w != nil {
			w.Key = key.String()
		}
		return w, err
	}
	return b.write(ctx, &request{method: http.MethodPost, path: "/kv/" + url.PathEscape(b.name), body: value}, opt)
}

// Delete removes key: exactly what opt.Context covers or, without one, what
// the coordinator sees. Deleting an absent key succeeds.
func (b *Bucket) Delete(ctx context.Context, key string, opt Write) (*Written, error) {
	if err := checkKey(b.name, key); err != nil {
		return nil, err
	}
	return b.write(ctx, &request{method: http.MethodDelete, path: b.path(key)}, opt)
}

func (b *Bucket) write(ctx context.Context, r *request, opt Write) (*Written, error) {
	w, a, err := b.send(ctx, r, opt)
	if err == nil && r.method == http.MethodPost {
		w.Key, err = b.created(a)
	}
	return w, err
}

// send adds the parameters of a write to r, and sends it.
func (b *Bucket) send(ctx context.Context, r *request, opt Write) (*Written, *answer, error) {
	if err := opt.check(); err != nil {
		return nil, nil, err
	}
	query := opt.query()
	maps.Copy(query, r.query)
	r.query, r.header, r.repeat = query, opt.header(), true
	if r.method != http.MethodDelete {
		put(r.header, "Content-Type", opt.ContentType)
		put(r.header, "Content-Encoding", opt.ContentEncoding)
		if opt.ContentType == "" {
			r.header.Set("Content-Type", "application/octet-stream")
		}
	}
	if opt.ReturnBody {
		r.accept = []int{http.StatusMultipleChoices}
	}
	b.c.versions.prepareRetries(r, opt)
	a, err := b.c.do(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	b.c.versions.note(r.path, a)
	bare := a.bare()
	w := &Written{Context: bare.Context, Node: bare.Node, Acks: bare.Acks, Trace: bare.Trace, ETag: bare.ETag, Fence: bare.Fence}
	w.Repeated, w.Degraded = a.header.Get("Dunlin-Repeated") == "true", bare.Degraded
	w.Siblings, _ = strconv.Atoi(a.header.Get("Dunlin-Siblings"))
	if opt.ReturnBody && a.status != http.StatusNoContent {
		if w.Object, err = a.object(); err != nil {
			return nil, nil, err
		}
	}
	return w, a, nil
}

// created reads the fresh key from the Location of the answer.
func (b *Bucket) created(a *answer) (string, error) {
	u, err := url.Parse(a.header.Get("Location"))
	if err != nil {
		return "", errors.New("client: the answer to a POST names no usable Location")
	}
	dir, escaped := path.Split(u.EscapedPath()) // behind a proxy, the path may have a prefix
	key, err := url.PathUnescape(escaped)
	if !strings.HasSuffix(dir, "/kv/"+url.PathEscape(b.name)+"/") || err != nil || key == "" {
		return "", errors.New("client: the answer to a POST names no key in its Location")
	}
	return key, nil
}
