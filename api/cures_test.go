package api

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

// What people often get wrong is answered with what to do instead.
func TestErrorsNameTheCure(t *testing.T) {
	w := newWorld(t, Options{})
	const put = `{"op":"put","bucket":"b","key":"k","value":"v"}`
	for _, c := range []struct{ method, target, body, cure string }{
		{"GET", "/demo/colour", "", "/kv/{bucket}/{key}"},
		{"GET", "/kv//k", "", "/kv/{bucket}/{key}"},
		{"GET", "/kv/demo/", "", "GET /kv/{bucket}"},
		{"PUT", "/kv/demo", "v", "use DELETE, GET, HEAD, POST"},
		{"GET", "/kv/demo?prefix=100%", "", "%25"},
		{"GET", "/kv/demo?prefix=a;b", "", "%3B"},
		{"PUT", "/buckets/b", "ttl=24h", `{"ttl":"24h"}`},
		{"PUT", "/buckets/b", `{"n":"3"}`, `{"n":3}`},
		{"POST", "/batch", put + put, "--data-binary"}, // what curl -d makes of two lines
		{"POST", "/batch", "[" + put + "]", "an operation a line"},
		{"POST", "/batch", "{", "an operation a line"},
		{"POST", "/batch", `{"op":"put","bucket":"b","key":"k","value":{"a":1}}`, "as text"},
		{"POST", "/batch", `{"op":"put","bucket":"b","key":"k","ttl":"1h"}`, "expires"},
	} {
		if got := w.do(c.method, c.target, c.body).Body.String(); !strings.Contains(strings.ReplaceAll(got, `\"`, `"`), c.cure) {
			t.Errorf("%s %s %s does not say %q: %s", c.method, c.target, c.body, c.cure, got)
		}
	}
	if w.kv.written() != 0 {
		t.Error("a request that was refused changed something")
	}
	// A byte-order mark is not wrong: some editors put one.
	w.want(200, "POST", "/batch", "\ufeff"+put)
	w.holds("k", "v")
}

// exchange is a request. "CONTEXT" in its header stands for the Dunlin-Context of a read of /kv/b/k.
type exchange struct {
	method, target, body string
	header               []string
}

func (w *world) exchange(e exchange) *httptest.ResponseRecorder {
	header := slices.Clone(e.header)
	if i := slices.Index(header, "CONTEXT"); i >= 0 {
		header[i] = w.do("GET", "/kv/b/k", "").Header().Get(headerContext)
	}
	return w.do(e.method, e.target, e.body, header...)
}

// Each refusal names its cause, and a client that follows its advice succeeds.
func TestTheAdviceOfARefusalWorks(t *testing.T) {
	put := func(query string, header ...string) exchange { return exchange{"PUT", "/kv/b/k" + query, "v", header} }
	get := func(query string, header ...string) exchange { return exchange{"GET", "/kv/b/k" + query, "", header} }
	bucket := func(body string, header ...string) exchange { return exchange{"PUT", "/buckets/b", body, header} }
	once := func(e exchange) func(*world) { return func(w *world) { w.exchange(e) } }
	fill := func(query string) func(*world) {
		return func(w *world) {
			for range 10 {
				w.put("/kv/b/k"+query, "v")
			}
			w.clock = w.clock.Add(time.Minute)
		}
	}
	big := exchange{"PUT", "/kv/b/k", strings.Repeat("x", 1<<20), nil}
	for name, c := range map[string]struct {
		opt      Options
		before   func(*world)
		refused  exchange
		advice   string
		followed exchange
	}{
		"siblings":         {before: fill(""), refused: put(""), advice: "Dunlin-Context", followed: put("", headerContext, "CONTEXT")},
		"siblings, unread": {before: fill(""), refused: put(""), advice: "replace=true", followed: put("?replace=true")},
		"expired siblings": {before: fill("?ttl=1s"), refused: put(""), advice: "expired", followed: put("", headerContext, "CONTEXT")},
		"expired, unread":  {before: fill("?ttl=1s"), refused: put(""), advice: "replace=true", followed: put("?replace=true")},
		"large siblings": {before: func(w *world) {
			for range 8 {
				w.exchange(big)
			}
		}, refused: big, advice: "Dunlin-Context", followed: put("", headerContext, "CONTEXT")},
		"a full clock": {before: fillClock, refused: put("?replace=true"), advice: "delete the key", followed: exchange{method: "DELETE", target: "/kv/b/k"}},
		"a used name": {before: once(exchange{"PUT", "/kv/b/k", "other", []string{headerIdempotency, "a"}}),
			refused: put("", headerIdempotency, "a"), advice: "of its own", followed: put("", headerIdempotency, "b")},
		"no context": {before: once(put("")), refused: put("", headerContext, "x"), advice: "as it came", followed: put("", headerContext, "CONTEXT")},
		"no session": {refused: put("", headerSession, "x"), advice: "is new at first", followed: put("", headerSession, "new")},
		"an encoding": {before: once(put("", "Content-Encoding", "br")),
			refused: get("", "Accept-Encoding", "gzip"), advice: "Accept-Encoding: br", followed: get("", "Accept-Encoding", "br")},
		"no date":          {refused: put("", "If-Unmodified-Since", "today"), advice: http.TimeFormat, followed: put("", "If-Unmodified-Since", http.TimeFormat)},
		"w":                {refused: put("?w=4"), advice: "use 1 to 3", followed: put("?w=3")},
		"dw":               {refused: put("?dw=3"), advice: "from 0 to 2", followed: put("?dw=2")},
		"dw without fsync": {opt: Options{Durability: OS}, refused: put("?dw=3"), advice: "leave dw out", followed: put("")},
		"timeout":          {refused: put("?timeout=2m"), advice: "to 1m0s", followed: put("?timeout=1m0s")},
		"ttl":              {refused: put("?ttl=1d"), advice: "the unit ms, s, m or h", followed: put("?ttl=24h")},
		"no parameters":    {refused: exchange{method: "GET", target: "/cluster/members?r=1"}, advice: "takes none", followed: exchange{method: "GET", target: "/cluster/members"}},
		"n below w":        {before: once(bucket(`{"w":3}`)), refused: bucket(`{"n":2}`), advice: "set w in the same request", followed: bucket(`{"n":2,"w":2}`)},
		"no JSON":          {refused: bucket(`{}`, "Content-Type", "text/xml"), advice: "send JSON", followed: bucket(`{}`, "Content-Type", "application/json")},
		"a forced removal": {refused: exchange{method: "POST", target: "/cluster/remove/n2?force=true"}, advice: "at_risk=1",
			followed: exchange{method: "POST", target: "/cluster/remove/n2?force=true&at_risk=1"}},
	} {
		w := newWorld(t, c.opt)
		if c.before != nil {
			c.before(w)
		}
		if res := w.exchange(c.refused); res.Code < 400 || !strings.Contains(problemOf(t, res).Detail, c.advice) {
			t.Errorf("%s: %d %s does not say %q", name, res.Code, res.Body, c.advice)
		}
		if res := w.exchange(c.followed); res.Code >= 300 {
			t.Errorf("%s: after following the advice: %d %s", name, res.Code, res.Body)
		}
	}
}

// fillClock gives /kv/b/k a full version vector, as if its node had been restarted after each write.
func fillClock(w *world) {
	key := [2]string{"b", "k"}
	for range vclock.DefaultLimits(0).Clock {
		w.put("/kv/b/k?replace=true", "v")
		w.kv.records[key] = vclock.Record{Object: w.kv.records[key].Object}
	}
}
