package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// write is one write of one key, with all its parts checked.
type write struct {
	kv.Write
	timeout time.Duration
	session *clientSession // nil: none
	inBatch bool
}

// adds reports whether the write adds to a number.
func (wr *write) adds() bool { return wr.Change == crdt.Counter }

// The answer to every conditional write says how its conditions were judged.
const (
	preconditionChecked = "checked, not atomic"
	preconditionAtomic  = "atomic"
)

func (a *api) put(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	wr, p := a.writeOf(w, r, q, false)
	if p != nil {
		return p
	}
	if p := a.takeValue(w, r, &wr); p != nil {
		return p
	}
	if p := a.judgeRestoring(r, wr); p != nil {
		return p
	}
	if wr.Expiry, p = a.expiryOf(q); p != nil {
		return p.NothingStored()
	}
	return a.store(w, r, wr)
}

// judgeRestoring reserves type=none and oversize for admins, because both lift rules on which the bucket's other writers rely.
func (a *api) judgeRestoring(r *http.Request, wr write) *web.Problem {
	if !wr.NoType && !wr.Oversize {
		return nil
	}
	p := a.judge(r, access.Admin, wr.Bucket)
	if p == nil || p.Status != http.StatusForbidden {
		return p
	}
	name := "oversize"
	if wr.NoType {
		name = "type"
	}
	p.Detail = "the write has the parameter " + name + "; " + p.Detail
	return p.About(name)
}

// store does a write of a value or a change, and answers.
func (a *api) store(w http.ResponseWriter, r *http.Request, wr write) *web.Problem {
	return a.finish(w, r, wr, func(res shown) {
		if wr.ReturnBody && res.Found() {
			res.write(w, r, http.StatusOK)
			return
		}
		if res.Found() && res.Version != "" {
			w.Header().Set("ETag", `"`+res.Version+`"`)
		}
		w.WriteHeader(http.StatusNoContent)
	})
}

func (a *api) remove(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	wr, p := a.writeOf(w, r, q, false)
	if p != nil {
		return p
	}
	wr.Delete = true
	return a.finish(w, r, wr, func(shown) { w.WriteHeader(http.StatusNoContent) })
}

// create answers POST of a bucket: a PUT of a fresh key.
func (a *api) create(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	wr, p := a.writeOf(w, r, q, true)
	if p != nil {
		return p
	}
	if p := a.takeValue(w, r, &wr); p != nil {
		return p
	}
	return a.finish(w, r, wr, func(res shown) {
		w.Header().Set("Location", web.Link(r, "/kv/"+wr.Bucket+"/"+url.PathEscape(wr.Key)))
		if wr.ReturnBody && res.Found() {
			res.write(w, r, http.StatusCreated)
			return
		}
		if wr.Strong {
			res.validators(w.Header(), asItIs)
		}
		w.WriteHeader(http.StatusCreated)
	})
}

// newWrite returns a write of the target with the options of the query.
func (a *api) newWrite(t target, q web.Query) (write, *web.Problem) {
	c, p := a.writing(q, t.Props, t.replicas)
	if p != nil {
		return write{}, p
	}
	o, p := strongOptionsOf(q)
	return write{Write: kv.Write{Target: t.Target, WriteOptions: c.WriteOptions, StrongOptions: o}, timeout: c.timeout}, p
}

// writeOf reads all parts of a write except the value. If fresh is set, the path has no key and the write gets a new one.
func (a *api) writeOf(w http.ResponseWriter, r *http.Request, q web.Query, fresh bool) (wr write, p *web.Problem) {
	idempotency, p := idempotencyOf(r.Header)
	if p != nil {
		return wr, p
	}
	var t target
	if fresh {
		t, p = a.freshTarget(r, idempotency)
	} else {
		t, p = a.targetOf(r)
	}
	if p != nil {
		return wr, p
	}
	if q, p = t.checkKind(w.Header(), q); p != nil {
		return wr, p
	}
	if wr, p = a.newWrite(t, q); p != nil {
		return wr, p
	}
	if wr.session, p = t.sessionOf(r, q, a.deps.SessionNow); p != nil {
		return wr, p
	}
	if p = checkWholeWrite(r.Header); p != nil {
		return wr, p
	}
	cond, p := conditionsOf(r.Header)
	if p != nil {
		return wr, p
	}
	wr.IdempotencyKey, wr.Conditions = idempotency, cond.rules()
	token, given, p := oneHeader(r.Header, headerContext)
	if p != nil || !given || token == "" { // the context of a key that was never written
		return wr, p
	}
	if fresh {
		return wr, web.BadRequest("a POST makes a new key, of which nobody has seen anything: send no " + headerContext).About(headerContext)
	}
	p = wr.takeContext(token)
	return wr, p
}

func (a *api) freshTarget(r *http.Request, idempotencyKey string) (target, *web.Problem) {
	bucket, p := web.BucketOf(r)
	if p != nil {
		return target{}, p
	}
	return a.target(bucket, kv.FreshKey(bucket, idempotencyKey))
}

// takeContext reads the context that a client sent back.
func (wr *write) takeContext(token string) *web.Problem {
	if wr.Strong {
		return strongRefusal(kv.ErrStrongContext)
	}
	var err error
	wr.Context, err = vclock.ParseToken(token, wr.Scope())
	if err == nil {
		wr.HasContext = true
		return nil
	}
	detail := "the context is not one: send back the " + headerContext + " of an answer as it came, whole"
	if errors.Is(err, vclock.ErrTokenScope) {
		detail = "the context belongs to another key or cluster: it says what was seen of the key that it was read with, " +
			"and nothing about this one"
	}
	return web.NewProblem(http.StatusBadRequest, "context", detail).About(headerContext)
}

// takeValue reads the body and its type.
func (a *api) takeValue(w http.ResponseWriter, r *http.Request, wr *write) (p *web.Problem) {
	given, _, p := oneHeader(r.Header, "Content-Type")
	if p != nil {
		return p
	}
	coding, p := parseCodings(r.Header["Content-Encoding"]...)
	if p != nil {
		return p
	}
	if wr.Value, p = a.readValue(w, r, wr.Bucket); p != nil {
		return p
	}
	return wr.takeContentType(given, coding)
}

// readValue reads the body of a write, and refuses it if the right to the bucket was revoked meanwhile.
func (a *api) readValue(w http.ResponseWriter, r *http.Request, bucket string) ([]byte, *web.Problem) {
	body, p := a.readBody(recorderOf(w), r)
	recorderOf(w).traffic.in = len(body)
	if p != nil {
		return nil, p
	}
	return body, a.judge(r, access.Write, bucket)
}

// takeContentType sets the content type to store with the write's value.
func (wr *write) takeContentType(given, coding string) (p *web.Problem) {
	if coding != "" && wr.Props.Type != "" && !wr.NoType {
		return badCoding("a bucket with a type reads its values as JSON; send the value unpacked, without a Content-Encoding")
	}
	if wr.ContentType, p = contentType(given, coding, wr.Value); crdt.TypeOf(wr.ContentType) != "" {
		return web.NewProblem(http.StatusUnsupportedMediaType, "media-type", wr.ContentType+" is reserved for how nodes store buckets with a type; "+
			"send another Content-Type").About("Content-Type")
	}
	return p
}

// finish does the write and answers. When the write was acknowledged and the headers are set, finish calls done.
func (a *api) finish(w http.ResponseWriter, r *http.Request, wr write, done func(shown)) *web.Problem {
	if wr.Conditions.Given() && wr.Strong {
		w.Header().Set(headerPrecondition, preconditionAtomic)
	} else if wr.Conditions.Given() {
		w.Header().Set(headerPrecondition, preconditionChecked)
	}
	res, p := a.writeReserved(recorderOf(w), r, wr)
	if p != nil {
		return p
	}
	res.headers(w.Header())
	if res.Repeated {
		w.Header().Set(headerRepeated, "true")
	}
	done(res)
	return nil
}

// write does a checked write, of a single request or of a line of a batch.
func (a *api) write(ctx context.Context, wr write) (shown, *web.Problem) {
	if p := wr.checkStrongOptions(); p != nil {
		return shown{}, p.NothingStored()
	}
	if p := a.refuseAbandoned(ctx, wr.inBatch); p != nil {
		return shown{}, p
	}
	ctx, cancel := a.timeouts.Working(ctx, wr.timeout)
	defer cancel()
	wr.Session, wr.Trace = wr.session.state(), traceOf(ctx)
	res, err := a.deps.KV.Write(ctx, wr.Write)
	return a.written(&wr, res, err)
}

// written returns what the client is told of a write that was begun.
func (a *api) written(wr *write, res kv.Result, err error) (shown, *web.Problem) {
	if err == nil {
		return a.show(res, wr.session), nil
	}
	p := a.writeFailure(err)
	_, refused := errors.AsType[*kv.RefusedError](err)
	final := refused && wr.Since != nil || errors.Is(err, vclock.ErrIDReused) || errors.Is(err, register.ErrIDReused)
	if p.Outcome == peer.None && wr.IdempotencyKey != "" && p.Status != http.StatusBadRequest && !final {
		p.Detail += "; nothing was stored by this attempt, which says nothing about an earlier one with the same Idempotency-Key"
	}
	return shown{}, p
}

// nameOf returns a node's name or, if the name is not known, its id. For no node it returns "".
func (a *api) nameOf(id ring.NodeID) string {
	switch {
	case id.IsZero():
		return ""
	case id == a.deps.Self:
		return a.deps.Name
	}
	return cmp.Or(a.deps.Cluster.Name(id), id.String())
}
