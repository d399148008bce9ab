package loadgen

import (
	"bytes"
	"context"
	"crypto/tls"
	"maps"
	"net/url"
	"strconv"
	"sync"
	"time"
)

// HTTPTarget is a bucket of a Dunlin cluster.
type HTTPTarget struct {
	URLs    []*url.URL // connections take them in turn
	Bucket  string
	Write   url.Values // parameters of each write
	Read    url.Values // parameters of each read
	Timeout time.Duration
	// Contexts makes each write carry the newest context that was answered for
	// its key, so that it replaces what is there instead of standing beside it.
	Contexts bool
	// Replace gives each PUT replace=true. With IdempotencyKey, that is the write of Dunlin's clients.
	Replace bool
	// IdempotencyKey, if not nil, makes the Idempotency-Key of each write. All connections call it at once.
	IdempotencyKey func() string
	// Header lines are sent with each request, each ended by CRLF.
	Header string
	// Sign, if not nil, makes one more such line for each request. It is called by all connections at once.
	Sign func() string
	// TLS says whom to trust at https URLs; nil: whom this machine trusts.
	TLS *tls.Config
}

const contextHeader = "Dunlin-Context"

// Dialer returns connections to t.
func (t HTTPTarget) Dialer() Dialer {
	var seen *contexts
	keep := ""
	if t.Contexts {
		seen, keep = newContexts(), contextHeader
	}
	return func(ctx context.Context, i int) (Conn, error) {
		base := t.URLs[i%len(t.URLs)]
		conn, err := dialBase(ctx, base, t.Timeout, t.TLS)
		if err != nil {
			return nil, err
		}
		c := &kvConn{http: newHTTPConn(ctx, conn, t.Timeout, keep), seen: seen, host: base.Host, path: base.Path + "/kv/" + t.Bucket + "/", header: t.Header, sign: t.Sign}
		c.queries, c.idempotencyKey = t.queries(), t.IdempotencyKey
		return c, nil
	}
}

// queries returns the query of each kind of operation, with its question mark.
func (t HTTPTarget) queries() (out [kinds]string) {
	put := url.Values{}
	maps.Copy(put, t.Write)
	if t.Replace {
		put.Set("replace", "true")
	}
	for kind, values := range [kinds]url.Values{Put: put, Get: t.Read, Delete: t.Write} {
		if len(values) > 0 {
			out[kind] = "?" + values.Encode()
		}
	}
	return out
}

// kvConn does operations over one connection.
type kvConn struct {
	http               *HTTPConn
	seen               *contexts // nil: writes carry no context
	host, path, header string
	queries            [kinds]string
	idempotencyKey     func() string
	sign               func() string
	request            []byte
}

var methods = [kinds]string{Put: "PUT ", Get: "GET ", Delete: "DELETE "}

// Do does op.
func (c *kvConn) Do(op *Op) Answer {
	c.request = c.appendRequest(c.request[:0], op)
	a, err := c.http.Do(c.request)
	if err != nil {
		return Lost(err)
	}
	return c.answer(op, a)
}

func (c *kvConn) appendRequest(b []byte, op *Op) []byte {
	b = append(b, methods[op.Kind]...)
	b = append(b, c.path...)
	b = append(b, op.Key...)
	b = append(b, c.queries[op.Kind]...)
	b = append(b, " HTTP/1.1\r\nHost: "...)
	b = append(b, c.host...)
	b = append(b, "\r\n"...)
	b = append(b, c.header...)
	if c.sign != nil {
		b = append(b, c.sign()...)
	}
	if c.seen != nil && op.Kind != Get {
		b = c.seen.appendHeader(b, op.Index)
	}
	if c.idempotencyKey != nil && op.Kind != Get {
		b = append(b, "Idempotency-Key: "...)
		b = append(b, c.idempotencyKey()...)
		b = append(b, "\r\n"...)
	}
	if op.Kind == Put {
		b = append(b, "Content-Type: application/octet-stream\r\nContent-Length: "...)
		b = strconv.AppendInt(b, int64(len(op.Value)), 10)
		b = append(b, "\r\n"...)
	}
	b = append(b, "\r\n"...)
	return append(b, op.Value...)
}

// answer tells what a means for op.
func (c *kvConn) answer(op *Op, a HTTPAnswer) Answer {
	if c.seen != nil && len(a.Kept) > 0 {
		c.seen.keep(op.Index, a.Kept)
	}
	out := Answer{Class: OK, Reason: reasons[a.Status], Value: a.Body, Close: a.Close}
	switch {
	case a.Status >= 200 && a.Status < 300:
	case op.Kind == Get && a.Status == 300:
		out.Class = Siblings
	case op.Kind == Get && a.Status == 404:
		out.Class = Missing
	default:
		out.Class, out.Wait = Failed, a.RetryAfter
		out.Detail = string(bytes.TrimSpace(a.Body[:min(len(a.Body), 300)])) + " (from " + c.host + ")"
	}
	return out
}

// Close ends the connection.
func (c *kvConn) Close() { c.http.Close() }

// reasons are the texts of all statuses, so that none is made per operation.
var reasons = func() (out [1000]string) {
	for i := range out {
		out[i] = strconv.Itoa(i)
	}
	return out
}()

// contexts are the newest contexts by key. Safe for concurrent use.
type contexts struct{ part [64]contextPart }

type contextPart struct {
	mu sync.Mutex // guards by
	by map[int][]byte
}

func newContexts() *contexts {
	c := &contexts{}
	for i := range c.part {
		c.part[i].by = map[int][]byte{}
	}
	return c
}

func (c *contexts) keep(i int, value []byte) {
	p := &c.part[i%len(c.part)]
	p.mu.Lock()
	defer p.mu.Unlock()
	p.by[i] = append(p.by[i][:0], value...)
}

func (c *contexts) appendHeader(b []byte, i int) []byte {
	p := &c.part[i%len(c.part)]
	p.mu.Lock()
	defer p.mu.Unlock()
	v, ok := p.by[i]
	if !ok {
		return b
	}
	b = append(b, contextHeader+": "...)
	b = append(b, v...)
	return append(b, "\r\n"...)
}
