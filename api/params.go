package api

import (
	"net/http"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/kv"
	"github.com/dunlindb/dunlin/internal/model/quorum"
)

// The parameters of each sort of request.
var (
	readParams = []string{"r", "pr", "sloppy", "timeout", "trace", "session", "consistency"}
	getParams  = append(slices.Clone(readParams), "max_staleness", "wait", "type")
	// r is what a write reads first: for a delete without a context, a precondition, replace, an Idempotency-Key.
	deleteParams = []string{"w", "dw", "pw", "r", "sloppy", "timeout", "trace", "session", "consistency", "since"}
	createParams = append(slices.Clone(deleteParams), "ttl", "keepttl", "returnbody")
	patchParams  = append(slices.Clone(createParams), "replace")
	putParams    = append(slices.Clone(patchParams), "type", "oversize", "expires")
	postParams   = append(slices.Clone(patchParams), "add", "min", "max")
	listParams   = append(slices.Clone(readParams), "prefix", "after", "before", "reverse", "limit", "values")
	rangeParams  = []string{"w", "dw", "pw", "r", "sloppy", "timeout", "consistency", "prefix", "after", "before"} // of a DELETE
	batchParams  = append(without(putParams, "session", "expires"), "pr")
)

func without(names []string, unwanted ...string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(s string) bool { return slices.Contains(unwanted, s) })
}

// untraced refuses trace where one answer stands for many requests.
func untraced(q web.Query) *web.Problem {
	if on, _ := q.Boolean("trace", false); !on {
		return nil
	}
	return web.NewProblem(http.StatusNotImplemented, "not-implemented", "trace is available for requests of one key only").About("trace")
}

// maxStaleness bounds the parameter max_staleness.
const maxStaleness = time.Hour

// reading is how to read, resolved.
type reading struct {
	kv.ReadOptions
	chosen  bool // this node has chosen R
	prCount int  // primaries that PR asks for
	timeout time.Duration
	session *clientSession // nil: none
}

func (a *api) reading(q web.Query, props buckets.Properties, n replicas) (c reading, p *web.Problem) {
	if c.R, p = n.quorum(q, "r", props.R, a.opt.R); p != nil {
		return c, p
	}
	within, p := q.Duration("max_staleness", 0, time.Millisecond, maxStaleness)
	if p != nil {
		return c, p
	}
	if within > 0 {
		if _, given := q.Get("r"); given {
			return c, web.BadParameter("max_staleness", "max_staleness chooses r; give one of them")
		}
		c.R, c.chosen = n.MeetingAll(), true
		if r, ok := a.admin.LeastR(within, n.N); ok {
			c.R = n.Resolve(r)
		}
	}
	pr, p := n.primaries(q, "pr", c.R)
	if p != nil {
		return c, p
	}
	c.PR, c.prCount = pr.Level, pr.Count
	if c.Sloppy, p = q.Boolean("sloppy", !props.Strict); p != nil {
		return c, p
	}
	if c.NoType, p = ignoresType(q); p != nil {
		return c, p
	}
	c.timeout, p = q.Timeout(a.opt.DefaultTimeout)
	return c, p
}

// ignoresType reads the parameter type.
func ignoresType(q web.Query) (bool, *web.Problem) {
	s, given := q.Get("type")
	if given && s != "none" {
		return false, web.BadParameter("type", "a request takes only type=none, which ignores the bucket's type; PUT /buckets/{bucket} sets a type")
	}
	return given, nil
}

// writing is how to write, resolved.
type writing struct {
	kv.WriteOptions
	timeout time.Duration
}

func (a *api) writing(q web.Query, props buckets.Properties, n replicas) (c writing, p *web.Problem) {
	if c.W, p = n.quorum(q, "w", props.W, a.opt.W); p != nil {
		return c, p
	}
	if c.DW, p = a.durable(q, n, c.W.Count); p != nil {
		return c, p
	}
	pw, p := n.primaries(q, "pw", c.W)
	if p != nil {
		return c, p
	}
	c.PW = pw.Level
	if c.R, p = n.quorum(q, "r", props.R, a.opt.R); p != nil {
		return c, p
	}
	if c.Sloppy, p = q.Boolean("sloppy", !props.Strict); p != nil {
		return c, p
	}
	if c.ReturnBody, p = q.Boolean("returnbody", false); p != nil {
		return c, p
	}
	if c.Replace, p = q.Boolean("replace", false); p != nil {
		return c, p
	}
	if c.NoType, p = ignoresType(q); p != nil {
		return c, p
	}
	if c.Oversize, p = q.Boolean("oversize", false); p != nil {
		return c, p
	}
	if c.timeout, p = q.Timeout(a.opt.DefaultTimeout); p != nil {
		return c, p
	}
	if c.KeepTTL, p = q.Boolean("keepttl", false); p != nil {
		return c, p
	}
	if q.Value("ttl") == "none" { // overrides the bucket's
		return c, nil
	}
	c.TTL, p = q.Duration("ttl", props.TTL, buckets.MinTTL, buckets.MaxTTL)
	return c, p
}

// durable resolves dw, of which the default is all of w where nodes fsync. A word may ask for more than w, because its number
// differs between buckets and rings. The write then waits for both.
func (a *api) durable(q web.Query, n replicas, w int) (int, *web.Problem) {
	if _, given := q.Get("dw"); a.opt.Durability == Fsync && !given {
		return quorum.AsW, nil
	}
	if a.opt.Durability == Fsync {
		return n.level(q, "dw", w)
	}
	if _, p := q.Number("dw", 0, 0, 0); p != nil {
		return 0, web.BadParameter("dw", "dw can only be 0: this node runs with durability os and fsyncs no write; leave dw out")
	}
	return 0, nil
}
