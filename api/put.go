package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/access"
	"github.com/dunlindb/dunlin/internal/session"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// write is one write of one key, with all its parts checked.
type write struct {
	target
	writing
	value       []byte
	contentType string
	expiry      int64 // Unix milliseconds, if the client named an instant; 0: the ttl applies
	deleted     bool
	context     vclock.Context
	hasContext  bool
	idempotency string // the client's key; "" when it gave none
	conditions  conditions
	found       *coordinator.GetResult // the read before the write, if it shows an earlier attempt
}

// written is a write that was acknowledged.
type written struct {
	shown
	repeated bool
}

// preconditionChecked is in the answer to every conditional write.
const preconditionChecked = "checked, not atomic"

func (a *api) put(w http.ResponseWriter, r *http.Request, q query) *problem {
	wr, p := a.writeOf(r, q)
	if p != nil {
		return p
	}
	if p := a.takeValue(w, r, &wr); p != nil {
		return p
	}
	return a.finish(w, r, wr, func(res written) {
		if wr.returnBody && res.Found() {
			res.write(w, r, http.StatusOK)
			return
		}
		if res.Found() && res.etag != "" {
			w.Header().Set("ETag", `"`+res.etag+`"`)
		}
		w.WriteHeader(http.StatusNoContent)
	})
}

func (a *api) remove(w http.ResponseWriter, r *http.Request, q query) *problem {
	wr, p := a.writeOf(r, q)
	if p != nil {
		return p
	}
	wr.deleted = true
	return a.finish(w, r, wr, func(written) { w.WriteHeader(http.StatusNoContent) })
}

// create answers POST of a bucket: a PUT of a fresh key.
func (a *api) create(w http.ResponseWriter, r *http.Request, q query) *problem {
	wr, p := a.writeOf(r, q)
	if p != nil {
		return p
	}
	if p := a.takeValue(w, r, &wr); p != nil {
		return p
	}
	return a.finish(w, r, wr, func(res written) {
		w.Header().Set("Location", "/kv/"+wr.bucket+"/"+url.PathEscape(wr.key))
		if wr.returnBody && res.Found() {
			res.write(w, r, http.StatusCreated)
			return
		}
		w.WriteHeader(http.StatusCreated)
	})
}

// writeOf reads all parts of a write except the value.
func (a *api) writeOf(r *http.Request, q query) (wr write, p *problem) {
	if wr.idempotency, p = idempotencyOf(r.Header); p != nil {
		return wr, p
	}
	if r.Method == http.MethodPost {
		bucket, p := bucketOf(r)
		if p != nil {
			return wr, p
		}
		if wr.target, p = a.target(bucket, freshKey(bucket, wr.idempotency)); p != nil {
			return wr, p
		}
	} else if wr.target, p = a.targetOf(r); p != nil {
		return wr, p
	}
	if wr.writing, p = a.writing(q, wr.props, wr.replicas); p != nil {
		return wr, p
	}
	if wr.session, p = sessionOf(r, q, wr.props.Session); p != nil {
		return wr, p
	}
	if p = checkWholeWrite(r.Header); p != nil {
		return wr, p
	}
	if wr.conditions, p = conditionsOf(r.Header); p != nil {
		return wr, p
	}
	token, given, p := oneHeader(r.Header, headerContext)
	if p != nil || !given || token == "" { // the context of a key that was never written
		return wr, p
	}
	if r.Method == http.MethodPost {
		return wr, badRequest("a POST makes a new key, of which nobody has seen anything: send no " + headerContext).about(headerContext)
	}
	return wr, wr.takeContext(token)
}

func idempotencyOf(h http.Header) (string, *problem) {
	key, given, p := oneHeader(h, headerIdempotency)
	if p != nil || !given {
		return "", p
	}
	return key, checkIdempotencyKey(key)
}

// takeContext reads the context that a client sent back.
func (wr *write) takeContext(token string) *problem {
	var err error
	wr.context, err = vclock.ParseToken(token, vclock.Scope{
		Cluster: wr.ring.Layout().ClusterID, Bucket: wr.bucket, Key: wr.key,
	})
	if err == nil {
		wr.hasContext = true
		return nil
	}
	detail := "the context is not one: send back the " + headerContext + " of an answer as it came, whole"
	if errors.Is(err, vclock.ErrTokenScope) {
		detail = "the context belongs to another key or cluster: it says what was seen of the key that it was read with, " +
			"and nothing about this one"
	}
	return newProblem(http.StatusBadRequest, "context", detail).about(headerContext)
}

// takeValue reads the body and its type.
func (a *api) takeValue(w http.ResponseWriter, r *http.Request, wr *write) (p *problem) {
	given, _, p := oneHeader(r.Header, "Content-Type")
	if p != nil {
		return p
	}
	coding, p := parseCodings(r.Header["Content-Encoding"]...)
	if p != nil {
		return p
	}
	if wr.value, p = a.readBody(w, r, a.opt.MaxValue); p != nil {
		return p
	}
	if p = a.judge(r, access.Write, wr.bucket); p != nil {
		return p
	}
	wr.contentType, p = contentType(given, coding, wr.value)
	return p
}

// finish does the write and answers. When the write was acknowledged and the headers are set, finish calls done.
func (a *api) finish(w http.ResponseWriter, r *http.Request, wr write, done func(written)) *problem {
	if wr.conditions.given() {
		w.Header().Set(headerPrecondition, preconditionChecked)
	}
	res, p := a.write(r.Context(), wr)
	if p != nil {
		return p
	}
	res.headers(w.Header())
	if res.repeated {
		w.Header().Set(headerRepeated, "true")
	}
	done(res)
	return nil
}

// replaceTries bounds how often a replacing write is tried. Between its read and its minting, other clients may write so many
// siblings that the key is full.
const replaceTries = 5

// write does a checked write.
func (a *api) write(ctx context.Context, wr write) (written, *problem) {
	ctx, cancel := a.working(ctx, wr.timeout)
	defer cancel()
	id := wr.id()
	a.writeAbove(ctx, &wr, id)
	seen := wr.context // by the client itself
	read := wr.readsContext()
	var res coordinator.PutResult
	for try := 1; ; try++ {
		if p := a.readFirst(ctx, &wr, id); p != nil {
			return written{}, wr.ofThisAttempt(p)
		}
		var err error
		if res, err = a.deps.KV.Put(ctx, a.putRequest(ctx, wr, id)); err == nil {
			break
		}
		if wr.replace && errors.Is(err, vclock.ErrSiblings) && try < replaceTries {
			continue
		}
		p := wr.ofThisAttempt(a.failure(err, true))
		if p.Status == http.StatusConflict || p.Status == http.StatusUnprocessableEntity {
			a.countSiblings(ctx, wr, p)
		}
		return written{}, p
	}
	exact := !wr.deleted || !wr.context.IsZero() // the coordinator reads for a delete without a context
	if res.Repeated {
		exact = !read     // nobody knows what the first attempt has read
		wr.context = seen // nothing that was read for the client has been replaced
	}
	// If a delete finds nothing to delete, the coordinator calls it repeated, too.
	out := written{repeated: res.Repeated && wr.idempotency != ""}
	if wr.returnBody && !wr.deleted {
		out.shown = a.show(wr.target, res.Object, res.Acks, res.N)
	} else {
		out.shown = a.showWithoutToken(wr.target, res.Object, res.Acks, res.N)
		out.unshown(wr, id, exact)
	}
	out.node = cmp.Or(a.nameOf(res.Coordinator), out.node)
	if wr.session != nil {
		out.session, out.seen = wr.session, session.Answer{
			Key: wr.seenKey(), Object: wr.learns(res.Object, id), Late: res.Late, LastWriteWins: wr.props.LastWriteWins,
		}
	}
	return out, nil
}

func (a *api) putRequest(ctx context.Context, wr write, id vclock.WriteID) coordinator.PutRequest {
	req := coordinator.PutRequest{
		Bucket: wr.bucket, Key: wr.key,
		Write: vclock.Write{
			Value: wr.value, ContentType: wr.contentType, Expiry: wr.expiry, Deleted: wr.deleted, ID: id,
			Context: wr.context, LastWriteWins: wr.props.LastWriteWins,
		},
		HasContext: wr.hasContext, Found: wr.found,
		W: wr.w.word, DW: wr.dw, PW: wr.pw, R: wr.r.word, Sloppy: wr.sloppy,
		ReturnBody: wr.returnBody,
		Trace:      traceOf(ctx),
	}
	if wr.ttl > 0 && wr.expiry == 0 && !wr.deleted {
		req.Write.Expiry = a.deps.Now().Add(wr.ttl).UnixMilli()
	}
	return req
}

// countSiblings adds the number of the key's siblings to the refusal of a write, if the key can be read.
func (a *api) countSiblings(ctx context.Context, wr write, p *problem) {
	res, err := a.deps.KV.Get(ctx, coordinator.GetRequest{Bucket: wr.bucket, Key: wr.key, R: wr.r.word, Sloppy: wr.sloppy, LastWriteWins: wr.props.LastWriteWins})
	if err == nil {
		p.siblings = len(a.show(wr.target, res.Object, res.Acks, res.N).Live)
	}
}

// id returns the name of the write. It is made from the Idempotency-Key and a hash of the request. Without a key it is random.
func (wr *write) id() vclock.WriteID {
	if wr.idempotency == "" {
		return randomID()
	}
	op := "put"
	if wr.deleted {
		op = "delete"
	}
	return clientID(wr.idempotency, []byte(op), []byte(wr.bucket), []byte(wr.key), []byte(wr.contentType), wr.value)
}

// ofThisAttempt completes the problem of a write. A problem without an outcome means that nothing was stored. If the write has an
// Idempotency-Key, an earlier attempt may have stored it, so the problem says that it is about this attempt alone.
func (wr write) ofThisAttempt(p *problem) *problem {
	p.nothingStored()
	if p.Outcome == coordinator.None && wr.idempotency != "" && !strings.HasSuffix(p.Type, "idempotency-key-reused") {
		p.Detail += "; nothing was stored by this attempt, which says nothing about an earlier one with the same Idempotency-Key"
	}
	return p
}

// readsContext reports whether a node may read a context for the write, in place of the client's or beside it.
func (wr *write) readsContext() bool {
	return wr.replace && !wr.deleted || !wr.hasContext && (wr.deleted || wr.conditions.match.given())
}

// readFirst reads R replicas before a write that has conditions or replaces what is there.
func (a *api) readFirst(ctx context.Context, wr *write, id vclock.WriteID) *problem {
	c, replace := wr.conditions, wr.replace && !wr.deleted
	blind := wr.session != nil && wr.deleted && !wr.hasContext // the coordinator would not know what the session has seen
	if !c.given() && !replace && !blind {
		return nil
	}
	req := coordinator.GetRequest{Bucket: wr.bucket, Key: wr.key, R: wr.r.word, Sloppy: wr.sloppy, LastWriteWins: wr.props.LastWriteWins}
	req.Seen, req.Hears = wr.session.of(wr.target)
	res, err := a.deps.KV.Get(ctx, req)
	if q, ok := errors.AsType[*coordinator.QuorumError](err); ok && q.Damaged && !c.given() {
		return nil // nobody knows what there is to replace
	}
	if err != nil {
		return a.failure(err, false)
	}
	if wr.session != nil && res.Degraded {
		return newProblem(http.StatusServiceUnavailable, "quorum-unavailable", "too few replicas answer to tell whether they hold all that this session has seen; nothing was stored or deleted")
	}
	if blind && !c.given() && res.Object.IsZero() {
		return nil
	}
	write := vclock.Write{ID: id, LastWriteWins: wr.props.LastWriteWins}
	applied, err := write.AppliedTo(res.Object, a.deps.Now().Add(-vclock.RetryWindow).UnixMilli())
	if err != nil {
		return a.failure(err, true)
	}
	if applied { // by an earlier attempt, whose condition held then
		wr.found = &res
		return nil
	}
	s := a.show(wr.target, res.Object, res.Acks, res.N)
	if !c.allows(s) || !c.isNews(s, s.tags()...) {
		return c.failed().of(s)
	}
	named := c.match.given() && !c.match.any // a client that names the version has seen it
	if !replace && (wr.hasContext || !named && !wr.deleted) {
		return nil
	}
	wr.context, wr.hasContext = union(wr.context, s.Context), true // without a context, the coordinator of a delete would read again
	return nil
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
