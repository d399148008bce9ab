package api

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/observe/top"
)

// traffic is the part of a request that /cluster/top has not counted yet.
type traffic struct {
	in, out  int  // bytes of the bodies
	streamed bool // weighPage has counted the pages
}

// ending is how a request has ended.
type ending struct {
	status  int
	problem *web.Problem // nil: none
	took    time.Duration
}

// weighRequest counts a request for /cluster/top, if it is a batch or names a bucket.
func (a *api) weighRequest(w *recorder, r *http.Request, end ending) {
	rt, p := w.route, end.problem
	if rt == nil || rt.right.to != toBucket && rt.path != "/batch" {
		return
	}
	q := top.Request{Client: clientName(w.sender, r), Refused: isShed(p)}
	// The lines of a batch have counted its bytes. A client without the right to a bucket causes no load there.
	if rt.right.to == toBucket && !isRefusal(end.status) {
		q.Bucket, q.Key = validNames(r)
		q.In, q.Out = w.traffic.in, w.traffic.out
		q.Page = p == nil && (rt.streams || rt.method == http.MethodGet && rt.path == "/kv/{bucket}")
	}
	if !w.traffic.streamed || p != nil {
		a.top.Record(q)
	}
	if end.took > top.Slow {
		a.top.RecordSlow(q, client.SlowRequest{
			Time: a.deps.Now().UTC(), Node: a.deps.Name, Method: rt.method, Route: rt.path, Status: cmp.Or(end.status, http.StatusOK),
			TookMS: end.took.Milliseconds(), QueuedMS: w.queued.Milliseconds(),
		})
	}
}

// weighPage counts the page that a stream has just sent. A stream may last for days, so it cannot be counted at its end.
func (a *api) weighPage(w *recorder, r *http.Request, bucket string) {
	a.top.Record(top.Request{Bucket: bucket, Client: clientName(w.sender, r), Out: w.traffic.out, Page: true})
	w.traffic = traffic{streamed: true}
}

// weighOperation counts a line of a batch, or the deletion of one key of a range or a bucket.
func (a *api) weighOperation(r *http.Request, o *operation, res *resultJSON) {
	q := top.Request{In: len(o.add) + len(o.remove) + len(o.patch), Out: res.bytes, Refused: isShed(res.Problem)}
	if o.value != nil {
		q.In += len(*o.value)
	}
	if c, ok := r.Context().Value(senderKey{}).(*sender); ok {
		q.Client = clientName(*c, r)
	}
	if !isRefusal(res.Status) {
		q.Bucket, q.Key = o.bucket, o.key
	}
	a.top.Record(q)
}

type senderKey struct{}

// withSender lets the operations of a request find its sender, so that they need not hash its token again. A request for one key
// has no operations, and stays as it is.
func withSender(w *recorder, r *http.Request) *http.Request {
	if rt := w.route; rt.path == "/batch" || rt.method == http.MethodDelete && r.PathValue("key") == "" {
		return r.WithContext(context.WithValue(r.Context(), senderKey{}, &w.sender))
	}
	return r
}

// validNames returns the bucket and the key of a path. A name that is absent or invalid is empty.
func validNames(r *http.Request) (bucket, key string) {
	bucket, p := web.BucketOf(r)
	if p != nil {
		return "", ""
	}
	if r.PathValue("key") != "" {
		if key, p := keyOf(r); p == nil {
			return bucket, key
		}
	}
	return bucket, ""
}

// clientName returns the sender's user, or else its address without the port.
func clientName(c sender, r *http.Request) string {
	switch {
	case c.Operator:
		return "(operator)"
	case c.User != "":
		return c.User
	}
	if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil {
		return host
	}
	return r.RemoteAddr
}

// isShed reports whether a request was refused because of overload, or for lack of room.
func isShed(p *web.Problem) bool {
	return p != nil && (p.Status == http.StatusInsufficientStorage || p.Type == "urn:dunlin:problem:overloaded")
}
