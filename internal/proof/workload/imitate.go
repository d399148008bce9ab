package workload

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// imitate gives two in three typed or strong writes with an Idempotency-Key the form that Dunlin's clients send, if the run has callers.
// Half of those go in a batch, where a line can express them. It draws nothing, so a seed keeps its other choices.
func (c *client) imitate(p place, q request) request {
	if c.opt.Callers == 0 || q.idempotency == "" || c.only != nil {
		return q
	}
	if c.imitations++; c.imitations%3 == 0 {
		return q
	}
	q.imitates = strings.TrimPrefix(p.bucket, c.opt.Bucket+"-") + " " + q.method
	if c.imitations%3 == 1 && c.session == "" && !q.twice && q.header.Get("If-Match") == "" {
		q.batched = &p
	}
	return q
}

// target returns the request's path, with the parameters that Dunlin's clients add if the request imitates them.
func (q request) target() string {
	switch {
	case q.imitates == "":
	case q.method == http.MethodPut:
		return q.path + "&replace=true"
	case q.method == http.MethodPost && q.body == "" && q.batched == nil:
		return q.path + "&returnbody=true"
	}
	return q.path
}

// asRetry returns a typed write as it is sent after an attempt that may have had an effect.
func (q request) asRetry() request {
	if q.imitates != "" {
		q.path += retryMark
	}
	return q
}

// sendAsLine sends a write as a batch of one line.
func (c *client) sendAsLine(q request, o *checker.Operation) (answer, error) {
	u, err := url.Parse(q.target())
	if err != nil {
		return answer{}, err
	}
	l, query := lineOf(*q.batched, q, o), u.Query()
	switch {
	case q.method == http.MethodPatch:
		l.Op, l.Patch = "change", json.RawMessage(q.body)
	case query.Has("add"):
		l.Op, l.Add, l.Min = "change", json.RawMessage(query.Get("add")), json.RawMessage(query.Get("min"))
	case q.method == http.MethodPost: // the body of a set's change has the fields of its line
		l.Op = "change"
		if err := json.Unmarshal([]byte(q.body), l); err != nil {
			return answer{}, err
		}
	}
	for _, name := range []string{"add", "min", "trace"} {
		query.Del(name)
	}
	answers, err := c.sendBatch("?"+query.Encode(), []*line{l})
	return answers[0], err
}

// countImitation counts an attempt that imitates Dunlin's clients, if it was acknowledged.
func (c *client) countImitation(q request, a answer, err error) {
	if q.imitates != "" && a.outcome(err) == checker.Acked {
		c.countSending(q.imitates, map[string]bool{"alone": q.batched == nil, "batch": q.batched != nil})
	}
}

// touchTyped sends the empty change by which Dunlin's clients renew a typed key. The checker takes it for the removal of an unused name.
func (c *client) touchTyped(p place, t string) {
	q := map[string]request{
		"counter":  {method: http.MethodPost, path: "&add=0"},
		"set":      {method: http.MethodPost, body: `{"add":[]}`},
		"document": {method: http.MethodPatch, body: "{}"},
	}[t]
	q.header, q.idempotency = http.Header{"If-Match": {"*"}}, c.datedKey()
	o := &checker.Operation{Kind: checker.Delete, Blind: true, Only: "no name"}
	c.change(p, o, q)
	c.countSending("typed touch", map[string]bool{"alone": o.Outcome == checker.Acked})
}
