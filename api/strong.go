package api

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/register"
)

const (
	headerConsistency = "Dunlin-Consistency"
	headerFence       = "Dunlin-Fence"
)

var strongConsistency = []string{"strong"}

// countsReplicas reports whether a parameter takes a number of replicas, or a word for one.
func countsReplicas(name string) bool {
	return name == "w" || name == "r" || name == "pw" || name == "pr" || name == "dw"
}

// choosesReplicas reports whether a parameter says which replicas a request must reach.
func choosesReplicas(p web.Parameter) bool {
	return countsReplicas(p.Name) || p.Name == "max_staleness" || p.Name == "sloppy" && (p.Value == "true" || p.Value == "1")
}

// checkKind refuses the parameters of a single request that do not fit the kind of its bucket, and returns those that apply.
// It marks the answers of a strong bucket. Such a bucket accepts quorum and local, so that a client need not know the kind.
func (t target) checkKind(h http.Header, q web.Query) (web.Query, *web.Problem) {
	if !t.Strong {
		return t.queryForKind(q)
	}
	h[headerConsistency] = strongConsistency
	for _, p := range q {
		isQuorum := countsReplicas(p.Name)
		if choosesReplicas(p) && !(isQuorum && quorum.NamesMajority(p.Value)) {
			detail := "a strong bucket always uses a majority of a key's primaries; leave " + p.Name + " out"
			if isQuorum {
				detail += ", or use quorum or local"
			}
			return nil, web.BadParameter(p.Name, detail)
		}
	}
	return t.queryForKind(q)
}

// queryForKind returns the parameters that apply to the bucket. For a strong one it drops those that choose replicas: a batch
// may have them for its other lines, and r=local must not narrow a listing to one region.
func (t target) queryForKind(q web.Query) (web.Query, *web.Problem) {
	if t.Strong && slices.ContainsFunc(q, choosesReplicas) {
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

// checkStrongOptions refuses since, min and max where the write could not obey them. Other buckets than strong ones take any since as
// the mark of a retry, so that a client may send it with every retry.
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
