package api

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/register"
	"github.com/dunlindb/dunlin/internal/strong"
)

const (
	headerConsistency = "Dunlin-Consistency"
	headerFence       = "Dunlin-Fence"
)

var strongConsistency = []string{"strong"}

// choosesReplicas reports whether a parameter asks for other replicas than the majority that a strong bucket always uses.
func choosesReplicas(p web.Parameter) bool {
	switch p.Name {
	case "w", "r", "pw", "pr", "dw", "max_staleness":
		return true
	}
	return p.Name == "sloppy" && (p.Value == "true" || p.Value == "1")
}

// checkKind refuses the parameters of a single request that do not fit the kind of its bucket, and marks the answers of a strong one.
func (t target) checkKind(h http.Header, q web.Query) *web.Problem {
	if t.Strong {
		h[headerConsistency] = strongConsistency
		if i := slices.IndexFunc(q, choosesReplicas); i >= 0 {
			return web.BadParameter(q[i].Name, "a strong bucket always uses a majority of a key's primaries; leave "+q[i].Name+" out")
		}
	}
	return t.checkConsistency(q)
}

// lineQuery returns the parameters of a batch that apply to a line. Quorums are for the lines of buckets that are not strong.
func (t target) lineQuery(q web.Query) (web.Query, *web.Problem) {
	if t.Strong {
		q = slices.DeleteFunc(slices.Clone(q), choosesReplicas)
	}
	return q, t.checkConsistency(q)
}

// wantsStrong reads the parameter consistency.
func wantsStrong(q web.Query) (bool, *web.Problem) {
	s, given := q.Get("consistency")
	if given && s != "strong" {
		return false, web.BadParameter("consistency", fmt.Sprintf("consistency=%q; use strong, or leave it out", web.Shorten(s)))
	}
	return given, nil
}

// checkConsistency refuses consistency=strong in another bucket. Otherwise a mistyped name would give a lock that is none.
func (t target) checkConsistency(q web.Query) *web.Problem {
	wants, p := wantsStrong(q)
	if wants && !t.Strong {
		return web.NewProblem(http.StatusConflict, "not-strong", "the bucket "+t.Bucket+" is not strong; check its name, or send PUT /buckets/"+
			t.Bucket+` with {"consistency":"strong"} before it has keys`).About("consistency")
	}
	return p
}

// strongOptionsOf reads since, min and max, of a query or of a line of a batch.
func strongOptionsOf(q web.Query) (o kv.StrongOptions, p *web.Problem) {
	if s, given := q.Get("since"); given {
		version, err := strconv.ParseUint(versionOfTag(strings.Trim(strings.TrimPrefix(s, "W/"), `"`)), 10, 64)
		if err != nil {
			return o, web.BadParameter("since", fmt.Sprintf("since=%q; use an ETag that the key had before the first attempt, or 0", web.Shorten(s)))
		}
		o.Since = &version
	}
	if o.Min, p = boundOf(q, "min"); p != nil {
		return o, p
	}
	if o.Max, p = boundOf(q, "max"); p != nil {
		return o, p
	}
	if o.Min != nil && o.Max != nil && *o.Min > *o.Max {
		return o, web.BadParameter("min", fmt.Sprintf("min=%d is above max=%d", *o.Min, *o.Max))
	}
	return o, nil
}

func boundOf(q web.Query, name string) (*int64, *web.Problem) {
	s, given := q.Get(name)
	if !given {
		return nil, nil
	}
	n, err := strconv.ParseInt(strings.TrimSpace(s), 10, 64) // an unescaped + arrives as a space
	if err != nil {
		return nil, web.BadParameter(name, fmt.Sprintf("%s=%q; use a whole number, such as 0 or -20", name, web.Shorten(s)))
	}
	return &n, nil
}

// checkStrongOptions refuses since, min and max where the write could not obey them. Other buckets than strong ones take since and
// ignore it, so that a client may send it with every retry.
func (wr *write) checkStrongOptions() *web.Problem {
	if wr.Since != nil && wr.IdempotencyKey == "" {
		return web.BadParameter("since", "since marks a retry, which needs the Idempotency-Key of the first attempt")
	}
	bound := "min"
	if wr.Min == nil {
		bound = "max"
	}
	switch {
	case wr.Min == nil && wr.Max == nil:
		return nil
	case !wr.adds():
		return web.BadParameter(bound, bound+" bounds the result of add; send it with add")
	case !wr.Strong:
		return web.BadParameter(bound, bound+" needs a strong bucket, and the bucket "+wr.Bucket+" is not strong")
	}
	return nil
}

// registerRefusals are the answers to the verdicts of a register.
var registerRefusals = []struct {
	err    error
	status int
	kind   string
	advice string
}{
	{register.ErrMismatch, http.StatusPreconditionFailed, "precondition", "read the key again"},
	{register.ErrOutOfBounds, http.StatusPreconditionFailed, "out-of-bounds", "the number is unchanged"},
	{register.ErrWrongType, http.StatusConflict, "wrong-type", "PUT a number first, or delete the key"},
	{register.ErrOverflow, http.StatusUnprocessableEntity, "overflow", "the number is unchanged"},
	{register.ErrIDReused, http.StatusUnprocessableEntity, "idempotency-key-reused", "give every request an Idempotency-Key of its own, and repeat a request unchanged"},
}

// strongRefusal returns the answer to a write that a strong bucket has refused. For other errors it returns nil.
func strongRefusal(err error) *web.Problem {
	if refused, ok := errors.AsType[*kv.RefusedError](err); ok {
		for _, r := range registerRefusals {
			if errors.Is(err, r.err) {
				p := web.NewProblem(r.status, r.kind, err.Error()+"; "+r.advice)
				p.Acks = acks(refused.Acks, refused.N)
				return p
			}
		}
	}
	switch {
	case errors.Is(err, kv.ErrStrongContext):
		return web.NewProblem(http.StatusBadRequest, "context", err.Error()+"; send the key's ETag in If-Match").About(headerContext)
	case errors.Is(err, kv.ErrStrongDate):
		return web.BadRequest(err.Error() + "; send the key's ETag in If-Match").About("If-Unmodified-Since")
	case errors.Is(err, kv.ErrStrongChange):
		return web.NewProblem(http.StatusBadRequest, "wrong-change", err.Error()+"; read the value, change it, and PUT it with If-Match")
	case errors.Is(err, kv.ErrManyVersions):
		return web.BadRequest(err.Error())
	}
	return nil
}

// strongCauses are the answers to requests that found no majority. Any other cause is quorum-unavailable.
var strongCauses = map[strong.Cause]struct {
	status int
	kind   string
}{
	strong.Timeout:    {http.StatusGatewayTimeout, "quorum-timeout"},
	strong.Overloaded: {http.StatusServiceUnavailable, "overloaded"},
	strong.Full:       {http.StatusInsufficientStorage, "disk-full"},
	strong.NotReady:   {http.StatusServiceUnavailable, "not-ready"},
	strong.Cancelled:  {http.StatusServiceUnavailable, "cancelled"},
	strong.Forgotten:  {http.StatusServiceUnavailable, "retry-forgotten"},
}

// strongFailure turns the failure of a request in a strong bucket into an answer.
func (a *api) strongFailure(e *strong.Error, write bool) *web.Problem {
	p := web.NewProblem(http.StatusServiceUnavailable, "quorum-unavailable", e.Error())
	if cause, ok := strongCauses[e.Cause]; ok {
		p = web.NewProblem(cause.status, cause.kind, e.Error())
	}
	p.Gone = e.Cause == strong.Cancelled
	switch {
	case e.Cause == strong.Forgotten:
		p.Detail, p.Retryable, p.Outcome = e.Reason+"; read the key to see what it holds", false, coordinator.Indeterminate
		return p
	case write && e.Indeterminate:
		p.Detail += "; the write may take effect, once. To find out, send it again with the same Idempotency-Key and with since"
		p.Outcome = coordinator.Indeterminate
	case write:
		p.Outcome = coordinator.None
	}
	if e.N > 0 {
		p.Required, p.Acked, p.Acks = &e.Required, &e.Acked, acks(e.Acked, e.N)
	}
	for _, r := range e.Replicas {
		if r.Name == "" {
			r.Name = a.nameOf(r.Node)
		}
		p.Replicas = append(p.Replicas, web.Replica{Node: r.Name, Role: "primary", Outcome: r.Outcome, Detail: r.Detail})
	}
	return p
}
