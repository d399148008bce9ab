package openapi

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// Every operation succeeds at least once, and every request and answer fits the document.
func TestAnswersFitTheDocument(t *testing.T) {
	nodes := startCluster(t, 5)
	c := newChecker(t, nodes.url(1), nodes.admin())
	changeMembers(c, nodes)
	useKeys(c)
	useConditions(c)
	useTypes(c)
	useListsAndBatches(c)
	useBuckets(c)
	useUsers(c)
	inspect(c, nodes)
	useRegions(c, nodes)
	for path, item := range c.doc.Paths.Map() {
		for method, op := range item.Operations() {
			if !c.succeeded[op.OperationID] {
				t.Errorf("add a request to this test in which %s %s succeeds", method, path)
			}
		}
	}
}

// complete waits until a change of the members is complete.
func (c checker) complete(decision answer) {
	c.t.Helper()
	c.await("/cluster/transfers", `"live_epochs":[`+decision.field("epoch")+`]`)
}

// changeMembers turns five members into n1, n2 and n3.
func changeMembers(c checker, nodes *cluster) {
	c.want(200, "GET /cluster/plan?action=join&node=n9&weight=2&zone=b", "")
	c.complete(c.want(202, "POST /cluster/update/n2?weight=2&zone=a&timeout=60s", ""))

	nodes.stop[4]()
	c.await("/cluster/members", `"silent_since"`)
	useWithAMemberDown(c, nodes)
	c.want(202, "POST /cluster/leave/n3?timeout=60s", "") // n4 holds it up
	c.await("/cluster/overview", `"changing":true`)
	c.want(409, "GET /cluster/may-stop/n2", "")
	c.await("/cluster/may-stop/n4", `"costs"`)
	c.want(400, "GET /cluster/may-stop/n44", "")
	c.want(202, "POST /cluster/cancel?timeout=60s", "")
	nodes.start(4)
	c.await("/cluster/members", `"left-behind"`)
	c.at(nodes.url(4)).want(503, "GET /readyz", "")
	c.want(202, "POST /cluster/replace/n4?timeout=60s", "")
	c.at(nodes.url(4)).want(200, "GET /readyz", "") // it may join in a change of its own

	c.complete(c.at(nodes.url(5)).want(202, "POST /cluster/leave?timeout=60s", ""))
	nodes.stop[5]()
	nodes.stop[4]()
	c.want(200, "GET /cluster/plan?action=remove&node=n4", "")
	c.complete(c.want(202, "POST /cluster/remove/n4?timeout=60s", ""))
}

func useWithAMemberDown(c checker, nodes *cluster) {
	key := ""
	for i := 0; key == ""; i++ {
		if owners := c.want(200, fmt.Sprint("GET /cluster/ring/down/", i), ""); strings.Contains(owners.field("writes"), "n4") {
			key = fmt.Sprint("down/", i)
		}
	}
	c.want(204, "PUT /kv/"+key+"?w=all&replace=true", "1")
	c.await("/cluster/explain/"+key, `"hint"`)
	c.want(503, "PUT /kv/"+key+"?w=all&sloppy=false&pw=3", "2")
	c.want(503, "GET /kv/"+key+"?pr=3&trace=true", "", "Accept", "application/json")
	c.want(502, "GET /cluster/repair?node=n4", "")
	c.want(202, "PUT /access/users/late", `{}`)
	c.want(202, "POST /access/users/late/tokens", "")
	for _, node := range []int{1, 2, 3, 5} { // one of them holds the hint
		c.at(nodes.url(node)).want(200, "GET /cluster/handoff", "")
	}
}

func useKeys(c checker) {
	const key = "/kv/carts/a%2Fb%20c"
	c.want(404, "GET "+key, "")
	c.want(404, "GET "+key+"?wait=1ms", "", "Accept", objectType)
	c.want(404, "HEAD "+key, "")
	c.want(204, "PUT "+key+"?w=all&dw=1&pw=1&ttl=1h&replace=true", "plum", "Content-Type", "text/plain", "Dunlin-Session", "new")
	c.want(200, "GET "+key+"?max_staleness=1s&session=true&trace=true", "")
	c.want(200, "GET "+key+"?trace=true", "", "Accept", objectType)
	c.want(200, "HEAD "+key, "")
	c.want(206, "GET "+key, "", "Range", "bytes=1-2")
	c.want(416, "GET "+key, "", "Range", "bytes=9-")
	c.want(300, "PUT "+key+"?returnbody=true", "\xff", "Content-Type", "application/octet-stream", "Content-Encoding", "br")
	c.want(300, "HEAD "+key, "")
	c.want(200, "GET "+key, "", "Accept", objectType)
	c.want(200, "GET /cluster/explain/carts/a%2Fb%20c?timeout=10s", "")
	context := c.want(300, "GET "+key+"?trace=true", "", "Accept", "application/json").field("context")
	c.want(200, "PUT "+key+"?returnbody=true", "pear", "Content-Type", "image/png", "Dunlin-Context", context, "Idempotency-Key", "merge")
	c.want(204, "PUT "+key, "pear", "Content-Type", "image/png", "Dunlin-Context", context, "Idempotency-Key", "merge")
	c.want(204, "DELETE "+key, "")
	c.want(200, "DELETE "+key+"?trace=true", "", "Accept", "application/json")
	c.want(404, "GET "+key, "", "Accept", objectType)
	c.want(201, "POST /kv/carts", "1")
	c.want(201, "POST /kv/carts?returnbody=true&ttl=1h", "1", "Accept", objectType)
	c.want(400, "PUT "+key+"?w=9", "1")
	c.want(409, "GET "+key+"?consistency=strong", "")
}

func useConditions(c checker) {
	c.want(200, "PUT /buckets/locks", `{"consistency":"strong"}`)
	c.want(204, "PUT /kv/locks/stock?consistency=strong&since=0", "5", "If-None-Match", "*", "Idempotency-Key", "first")
	etag := c.want(200, "GET /kv/locks/stock", "", "Accept", objectType).header.Get("ETag")
	c.want(304, "GET /kv/locks/stock", "", "Accept", objectType, "If-None-Match", etag)
	if traced := c.want(200, "GET /kv/locks/stock?trace=true", "", "Accept", "application/json"); traced.field("value") != "5" {
		c.t.Errorf("the traced value of a strong key: %s", traced.body)
	}
	c.want(412, "PUT /kv/locks/stock", "6", "If-None-Match", "*")
	c.want(412, "POST /kv/locks/stock?add=-99&min=0&max=10", "")
	c.want(200, "POST /kv/locks/stock?add=1", "")
	c.want(200, "GET /kv/locks?values=true", "")
	c.want(200, "GET /cluster/explain/locks/stock", "")
	c.want(200, "GET /kv/locks?before=z&reverse=true", "")
	c.want(200, "DELETE /kv/locks?prefix=st&before=z", "")
	c.want(200, "DELETE /buckets/locks", "")
}

func useTypes(c checker) {
	for _, kind := range []string{"counter", "set", "document"} {
		c.want(200, "PUT /buckets/"+kind, `{"type":"`+kind+`"}`)
	}
	c.want(200, "POST /kv/counter/k?add=-5", "")
	c.want(204, "POST /kv/set/k", `{"add":["a"],"remove":["b"]}`)
	c.want(204, "PATCH /kv/document/k", `{"a":{"b":1},"c":null}`, "Content-Type", "application/merge-patch+json")
	c.want(200, "GET /kv/document/k", "", "Accept", objectType)
	c.want(400, "POST /kv/set/k?add=1", "")
}

func useListsAndBatches(c checker) {
	const batch = `{"op":"put","bucket":"b","key":"one","value":"1","content_type":"text/plain","expires":"2099-01-01T00:00:00Z"}
{"op":"put","bucket":"b","key":"one","value":"/w==","encoding":"base64","content_encoding":"br","idempotency_key":"i"}
{"op":"put","bucket":"b","key":"/w==","key_encoding":"base64","value":""}
{"op":"get","bucket":"b","key":"one"}
{"op":"get","bucket":"b","key":"none"}
{"op":"delete","bucket":"b","key":"two"}
{"op":"change","bucket":"counter","key":"k","add":1}
{"op":"change","bucket":"set","key":"k","add":["c"],"remove":["a"]}
{"op":"change","bucket":"document","key":"k","patch":{"d":1}}
{"op":"change","bucket":"locks","key":"k","add":1,"min":0,"max":9,"since":"0","idempotency_key":"i"}`
	c.want(200, "POST /batch", batch, "Content-Type", ndjson)
	c.want(200, "POST /batch?returnbody=true&w=all", batch, "Content-Type", ndjson)
	for _, query := range []string{"", "?limit=1", "?values=true", "?prefix=o&after=a&r=one"} {
		c.want(200, "GET /kv/b"+query, "")
		c.want(200, "GET /kv/b"+query, "", "Accept", ndjson)
	}
	c.want(501, "GET /kv/b?trace=true", "")
	c.want(409, "GET /changes/b", "")
	c.want(200, "PUT /buckets/b", `{"changes":"2h"}`)
	for _, query := range []string{"", "?values=false&limit=1", "?cursor=now&prefix=o&wait=1ms"} {
		c.want(200, "GET /changes/b"+query, "")
	}
	c.want(200, "GET /cluster/ring/b/%FF", "")
}

func useBuckets(c checker) {
	c.want(200, "PUT /buckets/cache", `{"conflict":"lww","ttl":"24h","r":"1","w":null,"session":true,"consistency":"eventual"}`)
	c.want(200, "GET /cluster/plan?action=bucket&bucket=cache&n=2", "")
	c.want(202, "PUT /buckets/cache", `{"n":2}`)
	c.want(200, "GET /buckets/cache", "")
	c.want(200, "GET /buckets", "")
	c.want(200, "PUT /buckets/b", `{"max_size":"20GiB"}`)
	c.want(200, "GET /buckets?usage=true", "")
	c.want(200, "GET /buckets/b?usage=true", "")
	c.want(200, "DELETE /buckets/b?keep_properties=true&after=a", "")
}

func useUsers(c checker) {
	c.want(200, "PUT /access/users/shop", `{"read":["catalogue"],"write":["cart-*"]}`)
	token := c.want(201, "POST /access/users/shop/tokens?expires=24h", "")
	c.as(token.field("token")).want(403, "GET /cluster/ring", "")
	c.want(200, "GET /access/users?hashes=true", "")
	c.want(409, "PUT /access/users/shop?create=true", `{"tokens":[{"sha256":"`+strings.Repeat("ab", 32)+`","expires":null}]}`)
	c.want(200, "DELETE /access/users/shop/tokens/"+token.field("id"), "")
	c.as(token.field("token")).want(401, "GET /kv/catalogue/k", "")
	c.want(200, "DELETE /access/users/shop/tokens", "")
	c.until(func(a answer) bool { return a.status == 200 || a.status == 202 }, "DELETE /access/users/shop", "") // a repetition would be 404
}

func inspect(c checker, nodes *cluster) {
	c.want(200, "POST /cluster/healing/pause?for=2h", "")
	c.want(200, "GET /cluster/healing", "")
	c.want(200, "POST /cluster/healing/resume", "")
	c.want(204, "POST /cluster/backup?age=90s", "")
	c.await("/cluster/overview", `"last_backup"`)
	c.want(202, "POST /cluster/repair?node=n2&partition=1", "")
	c.await("/cluster/repair?node=n2", `"finished"`)
	c.want(200, "GET /cluster/staleness?n=2", "")
	// A prediction needs 100 writes, and each node measures two a second.
	poll.Eventually(c.t, patience, "a prediction", func() error {
		for node := 1; node <= 3; node++ {
			c.at(nodes.url(node)).want(201, "POST /kv/measured", "1")
		}
		if a := c.want(200, "GET /cluster/staleness?t=0,10&reader=zone", ""); !strings.Contains(a.field("choices"), "fresh_ms") {
			return fmt.Errorf("no prediction: %s", a.body)
		}
		return nil
	})
	c.await("/cluster/history?node=n2", `"p99_ms"`)
	c.await("/cluster/events?node=n2", `"started"`)
	c.await("/cluster/top", `"measured"`)
	c.await("/cluster/overview", `"vitals"`)
	for _, path := range []string{"/cluster/ring", "/cluster/digest", "/livez", "/readyz?verbose=true", "/version", "/metrics", "/openapi.json", "/console/index.html"} {
		c.want(200, "GET "+path, "")
	}
}

func useRegions(c checker, nodes *cluster) {
	nodes.start(6, "--region", "far")
	c.want(200, "GET /cluster/plan?action=add-region&region=far", "")
	c.complete(c.want(202, "POST /cluster/add-region/far?timeout=60s", ""))
	c.want(204, "PUT /kv/b/k?w=each&r=local", "1")
	c.await("/cluster/overview", `"lag_seconds"`)
	for _, path := range []string{"/cluster/members", "/cluster/ring", "/cluster/ring/b/k", "/cluster/explain/b/k", "/cluster/staleness", "/buckets"} {
		c.want(200, "GET "+path, "")
	}
	c.want(202, "POST /cluster/drop-region/far?timeout=60s", "")
}

// The checker must refuse what the document does not describe, or the test above shows nothing.
func TestTheCheckerIsStrict(t *testing.T) {
	c := newChecker(t, startCluster(t, 1, "--n", "1").url(1), "")
	req, err := http.NewRequest("GET", c.node+"/kv/b", nil)
	if err != nil {
		t.Fatal(err)
	}
	in, err := c.checkRequest(req, nil)
	if err != nil {
		t.Fatal(err)
	}
	json := http.Header{"Content-Type": {"application/json"}}
	if err := checkAnswer(in, answer{200, json, []byte(`{"keys":["a",{"key":"b"}]}`)}); err != nil {
		t.Errorf("a right answer: %v", err)
	}
	for name, a := range map[string]answer{
		"a new field":        {200, json, []byte(`{"keys":[],"new":1}`)},
		"a new nested field": {200, json, []byte(`{"keys":[{"key":"b","siblings":[{"dot":"d","modified":"2026-01-01T00:00:00Z","deleted":true,"new":1}]}]}`)},
		"a missing field":    {200, json, []byte(`{}`)},
		"another type":       {200, json, []byte(`{"keys":null}`)},
		"a new status":       {202, json, []byte(`{"keys":[]}`)},
		"a new header":       {200, http.Header{"Content-Type": {"application/json"}, "Dunlin-New": {"1"}}, []byte(`{"keys":[]}`)},
		"a wrong later line": {200, http.Header{"Content-Type": {ndjson}}, []byte("{\"key\":\"a\"}\n{\"new\":1}\n")},
	} {
		if checkAnswer(in, a) == nil {
			t.Errorf("%s passes", name)
		}
	}
}
