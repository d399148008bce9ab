package api

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/vclock"
)

func (k *replicaKV) Change(ctx context.Context, req coordinator.ChangeRequest) (coordinator.PutResult, error) {
	if err := k.enter(ctx); err != nil {
		return coordinator.PutResult{}, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	id, now := [2]string{req.Bucket, req.Key}, k.now().UnixMilli()
	minted, err := crdt.Apply(vclock.Minter{
		Node: apitest.Self, Incarnation: 1, Now: now, Stamp: k.hlc.Next(now), Limits: vclock.DefaultLimits(1 << 20),
		Birth: func() vclock.Birth { k.births++; return vclock.Birth{Millis: uint64(now), Rand: k.births} },
	}, k.records[id], req.Write, new(crdt.Memory))
	if err != nil {
		return coordinator.PutResult{}, err
	}
	k.records[id] = minted.Record
	res := coordinator.PutResult{Coordinator: apitest.Other, Acks: quorum.Count(req.W, 3), N: 3, Late: 3 - quorum.Count(req.W, 3), Repeated: minted.Existing, Object: minted.Record.Clone()}
	for i := range res.Object.Siblings {
		if !req.ReturnBody {
			res.Object.Siblings[i].Value = nil
		}
	}
	return res, nil
}

// newTypedWorld has the buckets counter, set and document, each of that type.
func newTypedWorld(t *testing.T) *world {
	w := newWorld(t, Options{})
	for _, name := range []string{"counter", "set", "document"} {
		w.want(200, "PUT", "/buckets/"+name, `{"type":"`+name+`"}`)
	}
	return w
}

// shows checks that a request answers 200 with this JSON, and without a context.
func (w *world) shows(want, method, target, body string, headers ...string) {
	w.t.Helper()
	res := w.want(200, method, target, body, headers...)
	if h := res.Header(); res.Body.String() != want || h.Get("Content-Type") != "application/json" || h[headerContext] != nil {
		w.t.Errorf("%s %s: %s with %v, want %s", method, target, res.Body, h, want)
	}
}

func TestCounter(t *testing.T) {
	w := newTypedWorld(t)
	w.shows("5", "POST", "/kv/counter/k?add=5", "", headerIdempotency, "one")
	w.shows("3", "POST", "/kv/counter/k?add=-2", "")
	w.shows("3", "POST", "/kv/counter/k?add=+5", "", headerIdempotency, "one")
	w.want(422, "POST", "/kv/counter/k?add=6", "", headerIdempotency, "one")
	w.shows("0", "POST", "/kv/counter/k?add=-3", "")
	w.shows("0", "GET", "/kv/counter/k", "")
	w.put("/kv/counter/k", "40\n")
	w.shows("42", "POST", "/kv/counter/k?add=2", "")

	w.want(204, "DELETE", "/kv/counter/k", "")
	if res := w.want(404, "GET", "/kv/counter/k", ""); res.Header()[headerContext] != nil || !strings.Contains(res.Body.String(), "deleted") {
		t.Errorf("after the delete: %v %s", res.Header(), res.Body)
	}
	again := w.want(200, "POST", "/kv/counter/k?add=5", "", headerIdempotency, "one")
	if h := again.Header(); again.Body.String() != "0" || h.Get(headerRepeated) != "true" || h["Etag"] != nil {
		t.Errorf("a retry after the delete: %v %s", h, again.Body)
	}
	w.shows("1", "POST", "/kv/counter/k?add=1", "")
}

func TestSetAndDocument(t *testing.T) {
	w := newTypedWorld(t)
	w.want(204, "POST", "/kv/set/k", `{"add":["red","old"]}`, "Content-Type", "application/x-www-form-urlencoded")
	w.shows(`["blue","red"]`, "POST", "/kv/set/k?returnbody=true", `{"add":["blue"],"remove":["old","never"]}`)
	w.shows(`[]`, "PUT", "/kv/set/k?returnbody=true", `[]`)

	w.want(204, "PATCH", "/kv/document/k", "\ufeff"+`{"tea":1.50,"milk":1}`, "Content-Type", mergePatch)
	w.want(204, "PATCH", "/kv/document/k", `{"milk":null,"id":12345678901234567890}`)
	w.shows(`{"id":12345678901234567890,"tea":1.50}`, "GET", "/kv/document/k", "")
	w.shows(`{"a":1}`, "GET", w.want(201, "POST", "/kv/document", `{"a":1}`).Header().Get("Location"), "")

	var page struct {
		Keys []struct{ Value, Context string }
	}
	if err := json.Unmarshal(w.want(200, "GET", "/kv/document?values=true&prefix=k", "").Body.Bytes(), &page); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(page.Keys); got != `[{{"id":12345678901234567890,"tea":1.50} }]` {
		t.Errorf("listed %s", got)
	}
}

func TestAChangeSetsTheExpiryOfTheKey(t *testing.T) {
	w := newTypedWorld(t)
	w.want(200, "PUT", "/buckets/counter", `{"ttl":"1m"}`)
	w.shows("1", "POST", "/kv/counter/k?add=1", "")
	w.clock = w.clock.Add(59 * time.Second)
	w.shows("2", "POST", "/kv/counter/k?add=1&ttl=1h", "")
	w.clock = w.clock.Add(59 * time.Minute)
	w.shows("3", "POST", "/kv/counter/k?add=1", "")
	w.clock = w.clock.Add(61 * time.Second)
	w.want(404, "GET", "/kv/counter/k", "")
	w.shows("1", "POST", "/kv/counter/k?add=1", "")
}

func TestConditionalChanges(t *testing.T) {
	w := newTypedWorld(t)
	if h := w.want(204, "PATCH", "/kv/document/k", `{"a":1}`, "If-None-Match", "*").Header(); h["Etag"] != nil || h[headerPrecondition] == nil {
		t.Errorf("the answer to a change without its value: %v", h)
	}
	w.want(412, "PATCH", "/kv/document/k", `{"a":2}`, "If-None-Match", "*")
	etag := w.want(200, "GET", "/kv/document/k", "").Header().Get("ETag")
	w.want(304, "GET", "/kv/document/k", "", "If-None-Match", etag)
	next := w.want(204, "PUT", "/kv/document/k", `{"b":1}`, "If-Match", etag).Header().Get("ETag")
	w.want(412, "DELETE", "/kv/document/k", "", "If-Match", etag)
	w.shows(`{"b":1,"c":1}`, "PATCH", "/kv/document/k?returnbody=true", `{"c":1}`, "If-Match", next)
}

func TestASessionNamesItsChange(t *testing.T) {
	w := newTypedWorld(t)
	text := w.want(204, "POST", "/kv/set/k?w=1", `{"add":["a"]}`, headerSession, newSession).Header().Get(headerSession)
	w.want(200, "GET", "/kv/set/k?r=1", "", headerSession, text)
	seen := w.kv.gets[len(w.kv.gets)-1].Seen
	if len(seen) != 1 || !seen[0].KnownTo(w.kv.records[[2]string{"set", "k"}].Context) {
		t.Errorf("the session %q names %v", text, seen)
	}
}

func TestChangingTheTypeOfABucket(t *testing.T) {
	w := newWorld(t, Options{})
	w.put("/kv/b/old", "text")
	w.want(200, "PUT", "/buckets/b", `{"type":"counter"}`)
	if got := w.want(200, "GET", "/kv/b/old", "").Body.String(); got != "text" {
		t.Errorf("the old value reads as %q", got)
	}
	if p := problemOf(t, w.want(409, "POST", "/kv/b/old?add=1", "")); !strings.HasSuffix(p.Type, ":wrong-type") {
		t.Errorf("%+v", p)
	}
	w.put("/kv/b/old", "7")
	w.shows("8", "POST", "/kv/b/old?add=1", "")

	w.want(400, "PUT", "/buckets/b", `{"conflict":"lww"}`)
	w.want(400, "PUT", "/buckets/b", `{"type":"list","n":2}`)
	if len(w.Membership.Applied) > 0 {
		t.Error("a refused request has changed n")
	}
	w.want(200, "PUT", "/buckets/b", `{"type":null}`)
	read := w.want(200, "GET", "/kv/b/old", "")
	if read.Body.String() != "8" {
		t.Errorf("without a type, the counter reads as %q", read.Body)
	}
	w.put("/kv/b/old", "text again", headerContext, read.Header().Get(headerContext))
	w.holds("old", "text again")
}

func TestBadChangesAreRefused(t *testing.T) {
	w := newTypedWorld(t)
	w.put("/kv/counter/k", "9007199254740991")
	w.want(200, "PUT", "/buckets/set", `{"type":null}`)
	context := w.put("/kv/set/plain", "x")
	w.want(200, "PUT", "/buckets/set", `{"type":"set"}`)
	before := maps.Clone(w.kv.records)
	for _, c := range []struct {
		request, body, header string
		status                int
		kind, detail          string
	}{
		{"POST /kv/b/k?add=1", "", "", 400, "wrong-change", "has no type"},
		{"POST /kv/b/k", "x", "Content-Type: image/png", 400, "wrong-change", "with PUT"},
		{"POST /kv/b/k", "apples", "", 400, "wrong-change", "curl -X PUT"}, // curl -d apples
		{"PATCH /kv/b/k", "{}", "", 400, "wrong-change", "has no type"},
		{"POST /kv/counter/k", "add=5", "", 400, "wrong-change", "?add=5"},
		{"POST /kv/set/k?add=red", "", "", 400, "wrong-change", `{"add":["a"]`},
		{"POST /kv/document/k", `{"a":1}`, "", 400, "wrong-change", "PATCH"},
		{"POST /kv/counter/k?add=", "", "", 400, "request", "whole number"},
		{"POST /kv/counter/k?add=1.5", "", "", 400, "request", "whole number"},
		{"POST /kv/counter/k?add=-1", "5", "", 400, "parameter", "no body"},
		{"POST /kv/counter/k?add=-1&min=0", "", "", 400, "parameter", "min needs a strong bucket"},
		{"POST /kv/counter/k?add=1", "", "", 422, "overflow", "9007199254740991"},
		{"POST /kv/counter/k?add=-99999999999999999999", "", "", 422, "overflow", "9007199254740991"},
		{"PUT /kv/counter/k", "five", "", 400, "request", "whole number"},
		{"POST /kv/set/k", "", "", 400, "request", "JSON"},
		{"POST /kv/set/k", `{"add":[1]}`, "", 400, "request", "strings"},
		{"POST /kv/set/k", `{"add":["` + strings.Repeat("x", 300<<10) + `"]}`, "", 413, "too-large", "307204 bytes of JSON"},
		{"POST /kv/set/plain", `{"add":["a"]}`, "", 409, "wrong-type", "PUT"},
		{"DELETE /kv/set/plain", "", headerContext + ": " + context, 400, "context", "no context"},
		{"PATCH /kv/document/k", `{"a":`, "", 400, "request", "JSON"},
		{"PATCH /kv/document/k", `[1]`, "", 400, "request", "object"},
		{"PATCH /kv/document/k", strings.Repeat(`{"a":`, 33) + "1" + strings.Repeat("}", 33), "", 413, "too-large", "32"},
		{"PATCH /kv/document/k", `[]`, "Content-Type: application/json-patch+json", 415, "media-type", "json-patch"},
		{"PATCH /kv/document/k", `{}`, "Content-Encoding: gzip", 415, "media-type", "unpacked"},
		{"PUT /kv/document/k", `{}`, "Content-Encoding: gzip", 415, "media-type", "unpacked"},
		{"PUT /kv/b/k", "x", "Content-Type: application/vnd.dunlin.set", 415, "media-type", "reserved"},
	} {
		method, target, _ := strings.Cut(c.request, " ")
		var headers []string
		if c.header != "" {
			headers = strings.SplitN(c.header, ": ", 2)
		}
		p := problemOf(t, w.do(method, target, c.body, headers...))
		if p.Status != c.status || !strings.HasSuffix(p.Type, ":"+c.kind) || !strings.Contains(p.Detail, c.detail) || p.Outcome != "none" {
			t.Errorf("%s %.40s %s: %+v", c.request, c.body, c.header, p)
		}
	}
	if !reflect.DeepEqual(before, w.kv.records) {
		t.Error("a refused request has changed a key")
	}
}

func TestRefusalsOfChangesGiveNoAdviceThatDoesNotApply(t *testing.T) {
	w := newTypedWorld(t)
	if p := problemOf(t, w.want(400, "POST", "/kv/counter/k?add=x", "", headerIdempotency, "one")); strings.Contains(p.Detail, "earlier") {
		t.Errorf("a malformed change: %s", p.Detail)
	}
	w.kv.err = vclock.ErrClock
	if p := problemOf(t, w.want(409, "POST", "/kv/counter/k?add=1", "")); strings.Contains(p.Detail, headerContext) {
		t.Errorf("a full clock: %s", p.Detail)
	}
}

func TestChangesInABatch(t *testing.T) {
	w := newTypedWorld(t)
	cases := []struct {
		op, bucket, fields string
		status             int
		value              string
	}{
		{"change", "counter", `,"add":5,"idempotency_key":"one"`, 200, "5"},
		{"change", "counter", `,"add":5,"idempotency_key":"one"`, 200, "5"},
		{"change", "counter", `,"add":-2,"remove":null`, 200, "3"},
		{"change", "set", `,"add":["a","<b>"]`, 204, ""},
		{"change", "set", `,"remove":["a"]`, 204, ""},
		{"change", "document", `,"patch":{"a":1.0,"b":null}`, 204, ""},
		{"change", "counter", `,"add":"5"`, 400, ""},
		{"change", "counter", `,"add":1e3`, 400, ""},
		{"change", "counter", `,"add":1,"value":"1"`, 400, ""},
		{"change", "counter", `,"add":["a"]`, 400, ""},
		{"change", "counter", ``, 400, ""},
		{"change", "set", `,"add":1,"remove":[]`, 400, ""},
		{"change", "document", `,"patch":{},"add":1`, 400, ""},
		{"change", "document", `,"patch":"{}"`, 400, ""},
		{"change", "b", `,"add":1`, 400, ""},
		{"put", "counter", `,"value":"1","add":1`, 400, ""},
		{"delete", "set", `,"remove":["a"]`, 400, ""},
		{"get", "counter", ``, 200, "3"},
		{"get", "set", ``, 200, `["<b>"]`},
		{"get", "document", ``, 200, `{"a":1.0}`},
	}
	var body strings.Builder
	for _, c := range cases {
		fmt.Fprintf(&body, `{"op":%q,"bucket":%q,"key":"k"%s}`+"\n", c.op, c.bucket, c.fields)
	}
	results := json.NewDecoder(w.want(200, "POST", "/batch", body.String()).Body)
	for _, c := range cases {
		var got struct {
			Status         int
			Value, Context string
		}
		if err := results.Decode(&got); err != nil || got.Status != c.status || got.Value != c.value || got.Context != "" {
			t.Errorf("%+v: %+v, %v", c, got, err)
		}
	}
	w.shows("3", "POST", "/kv/counter/k?add=5", "", headerIdempotency, "one") // the same request as the first line
}
