package api

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

func TestConditionalReads(t *testing.T) {
	w := newWorld(t, Options{})
	w.put("/kv/b/k", "v")
	tag := w.want(200, "GET", "/kv/b/k", "").Header().Get("ETag")
	for _, c := range []struct {
		name, value string
		want        int
	}{
		{"If-None-Match", tag, 304}, {"If-None-Match", "W/" + tag, 304}, {"If-None-Match", `"x", ` + tag, 304}, {"If-None-Match", "*", 304},
		{"If-None-Match", `"x"`, 200}, {"If-None-Match", `"a,b"`, 200},
		{"If-Match", tag, 200}, {"If-Match", "*", 200}, {"If-Match", `"x",,` + tag, 200},
		{"If-Match", `"x"`, 412}, {"If-Match", "W/" + tag, 412},
		{"If-Match", "x", 400}, {"If-Match", "", 400}, {"If-None-Match", `"x`, 400}, {"If-None-Match", `"x" "y"`, 400}, {"If-Match", `"x",*`, 400},
	} {
		for _, method := range []string{"GET", "HEAD"} {
			res := w.want(c.want, method, "/kv/b/k", "", c.name, c.value)
			if c.want == 304 && (res.Header().Get("ETag") != tag || (res.Header().Get(headerContext) == "") != (c.value == "*") || res.Body.Len() != 0) {
				t.Errorf("%s %s: 304 with headers %v, body %q", c.name, c.value, res.Header(), res.Body)
			}
			if c.want == 412 && res.Header().Get(headerContext) != "" {
				t.Error("412 gives the context of what was not shown")
			}
		}
	}
	w.want(404, "GET", "/kv/b/none", "", "If-None-Match", "*")
	w.want(404, "GET", "/kv/b/none", "", "If-Match", "*")
	w.want(404, "GET", "/kv/b/none", "", "If-Match", `"x"`)
	w.put("/kv/b/k", "sibling")
	multi, asJSON := w.want(300, "GET", "/kv/b/k", "").Header().Get("ETag"), w.want(300, "GET", "/kv/b/k", "", "Accept", "application/json").Header().Get("ETag")
	if multi == tag {
		t.Error("the ETag did not change with the siblings")
	}
	if got := w.want(304, "GET", "/kv/b/k", "", "If-None-Match", asJSON, "Accept", "application/json").Header().Get("ETag"); got != asJSON {
		t.Errorf("304 of the JSON form has ETag %s, want %s", got, asJSON)
	}
}

// Bob's value is not shown to Alice. What she writes with the context of such an answer must not remove it.
func TestAnswersWithoutTheValueGiveNoContext(t *testing.T) {
	for name, value := range map[string]string{
		"Range": "bytes=100-", "If-Modified-Since": "Wed, 02 Jan 2030 03:05:00 GMT", "If-None-Match": "*", "If-Match": `"x"`,
	} {
		w := newWorld(t, Options{})
		w.put("/kv/b/k", "bob's")
		res := w.do("GET", "/kv/b/k", "", name, value)
		if res.Code < 300 {
			t.Fatalf("%s: %d", name, res.Code)
		}
		w.put("/kv/b/k", "alice's", headerContext, res.Header().Get(headerContext))
		if left := w.do("GET", "/kv/b/k", ""); left.Code != 300 {
			t.Errorf("%s: after %d, a write has removed what its client never saw: %d %s", name, res.Code, left.Code, left.Body)
		}
	}
}

func TestConditionalWrites(t *testing.T) {
	w := newWorld(t, Options{})
	checked := func(status int, method, target, body string, headers ...string) {
		t.Helper()
		if got := w.want(status, method, target, body, headers...).Header().Get(headerPrecondition); got != "checked, not atomic" {
			t.Errorf("%s %s: %s %q", method, target, headerPrecondition, got)
		}
	}
	before := w.kv.written()
	checked(412, "PUT", "/kv/b/k", "v", "If-Match", "*")
	checked(412, "DELETE", "/kv/b/k", "", "If-Match", `"x"`)
	if w.kv.written() != before {
		t.Fatal("a write whose condition failed was done")
	}
	checked(204, "PUT", "/kv/b/k", "v", "If-None-Match", "*")
	checked(412, "PUT", "/kv/b/k", "v", "If-None-Match", "*")
	tag := w.want(200, "GET", "/kv/b/k", "").Header().Get("ETag")
	checked(204, "PUT", "/kv/b/k?r=3", "w", "If-Match", tag)
	if got := w.kv.gets[len(w.kv.gets)-1].R; got != 3 {
		t.Errorf("the condition was checked on a read of %d replicas", got)
	}
	// The tag named what was seen: the write replaces it.
	if got := w.want(200, "GET", "/kv/b/k", ""); got.Body.String() != "w" {
		t.Errorf("after a write with If-Match: %q", got.Body)
	}
	checked(412, "PUT", "/kv/b/k", "x", "If-Match", tag)
	tag = w.want(204, "PUT", "/kv/b/other", "v").Header().Get("ETag")
	checked(204, "DELETE", "/kv/b/other", "", "If-Match", tag)
	checked(204, "PUT", "/kv/b/other", "v", "If-None-Match", "*") // deleted is absent
	if got := w.want(204, "PUT", "/kv/b/plain", "v").Header().Get(headerPrecondition); got != "" {
		t.Errorf("an unconditional write says %q", got)
	}
}

// A proxy that compresses marks ETags as weak.
func TestWeakETags(t *testing.T) {
	w := newWorld(t, Options{})
	weak := "W/" + w.want(204, "PUT", "/kv/b/k", "one").Header().Get("ETag")
	if p := problemOf(t, w.want(412, "GET", "/kv/b/k", "", "If-Match", weak)); p.Parameter != "If-Match" {
		t.Errorf("the refusal of a read does not name the weak ETag: %+v", p)
	}
	w.want(204, "PUT", "/kv/b/k?since=W/%221%22", "two", "If-Match", weak, headerIdempotency, "a")
	w.want(412, "PUT", "/kv/b/k", "three", "If-Match", weak)
	w.want(204, "DELETE", "/kv/b/k", "", "If-Match", "W/"+w.want(200, "GET", "/kv/b/k", "").Header().Get("ETag"))
}

// A repeated request must not fail on the condition that its own first attempt made false.
func TestConditionOfARepeatedWrite(t *testing.T) {
	w := newWorld(t, Options{})
	for range 2 {
		w.want(204, "PUT", "/kv/b/k", "v", "If-None-Match", "*", headerIdempotency, "one")
	}
	w.want(412, "PUT", "/kv/b/k", "v", "If-None-Match", "*", headerIdempotency, "two")
	w.want(http.StatusUnprocessableEntity, "PUT", "/kv/b/k", "other", "If-None-Match", "*", headerIdempotency, "one")
}

// A DELETE with If-Match is sent again. The check still sees the first attempt, on a replica that is cut off then. The others
// hold what somebody has written since: nobody named that, and it stays.
func TestRepeatedConditionalDeleteLeavesWhatItDidNotName(t *testing.T) {
	w := newWorld(t, Options{})
	key := [2]string{"b", "k"}
	tag := w.want(204, "PUT", "/kv/b/k", "old").Header().Get("ETag")
	before := w.kv.records[key]
	request := []string{"If-Match", tag, headerIdempotency, "one"}
	w.want(204, "DELETE", "/kv/b/k", "", request...)
	cutOff := w.kv.records[key]
	w.kv.records[key] = vclock.Record{Object: before.Object}
	w.want(204, "PUT", "/kv/b/k", "new", "If-Match", tag)
	others := w.kv.records[key]

	w.kv.records[key] = others.Absorb(cutOff.Object)
	calls := 0
	w.kv.block = func(context.Context) {
		if calls++; calls == 2 { // the write, after the read
			w.kv.records[key] = others
		}
	}
	w.want(204, "DELETE", "/kv/b/k", "", request...)
	w.holds("k", "new")
}

// A DELETE on a condition finds nothing. What somebody writes before the delete is carried out was not there when the condition was
// evaluated, and stays.
func TestConditionalDeleteLeavesWhatCameAfterItsCheck(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		w := newWorld(t, Options{})
		if deleted {
			w.put("/kv/b/k", "old")
			w.want(204, "DELETE", "/kv/b/k", "")
		}
		calls := 0
		w.kv.block = func(context.Context) {
			if calls++; calls == 2 { // the write, after the read
				w.clock = w.clock.Add(time.Hour)
				w.put("/kv/b/k", "new")
			}
		}
		w.want(204, "DELETE", "/kv/b/k", "", "If-Unmodified-Since", w.clock.Format(http.TimeFormat))
		w.holds("k", "new")
	}
}

func TestAccepts(t *testing.T) {
	for accept, want := range map[string]bool{
		"": false, "*/*": false, "application/*": false, "application/json": true, "Application/JSON ; q=0.3": true,
		"text/html, application/json": true, "application/json;q=0": false, "application/json;q=0.0": false, "application/jsonx": false,
	} {
		r := &http.Request{Header: http.Header{"Accept": {accept}}}
		if got := accepts(r, "application/json"); got != want {
			t.Errorf("Accept: %s: %v", accept, got)
		}
	}
}
