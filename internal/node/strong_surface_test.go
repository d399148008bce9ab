package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/vclock"
)

// reply is an answer of a node.
type reply struct {
	status int
	header http.Header
	body   string
}

// askNode sends "METHOD /path" with a body and pairs of header names and values. It is safe for concurrent use.
func askNode(t *testing.T, n *Node, request, body string, header ...string) reply {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, _ := http.NewRequestWithContext(t.Context(), method, "http://"+n.Addr().String()+path, strings.NewReader(body))
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Error(err)
		return reply{}
	}
	defer resp.Body.Close()
	b, _ := io.ReadAll(resp.Body)
	return reply{resp.StatusCode, resp.Header, string(b)}
}

// is checks the status, and that the body has all texts.
func (r reply) is(t *testing.T, status int, texts ...string) reply {
	t.Helper()
	if r.status != status {
		t.Errorf("status %d, want %d: %s", r.status, status, r.body)
	}
	for _, text := range texts {
		if !strings.Contains(r.body, text) {
			t.Errorf("no %s in %s", text, r.body)
		}
	}
	return r
}

func (r reply) etag() string { return r.header.Get("ETag") }

func (r reply) fence() uint64 {
	n, _ := strconv.ParseUint(r.header.Get("Dunlin-Fence"), 10, 64)
	return n
}

const beStrong = `{"consistency":"strong"}`

func TestStrongBucketsOverHTTP(t *testing.T) {
	t.Parallel()
	var nodes []*Node
	for _, c := range settings(t, 3) {
		c.Partitions, c.DefaultTimeout = 8, 30*time.Second
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	askNode(t, nodes[0], "PUT /buckets/s", beStrong).is(t, 202, `"consistency":"strong"`)
	for _, n := range nodes {
		askNode(t, n, "PUT /buckets/s", beStrong).is(t, 200, `"consistency":"strong"`)
	}
	for name, test := range map[string]func(*testing.T, []*Node){
		"properties": strongProperties, "conditions": strongConditions, "one winner": strongOneWinner, "retries": strongRetries,
		"refusals": strongRefusals, "batches and listings": strongBatches, "expiry": strongExpiry,
		"plain requests": strongAgainstPlain,
	} {
		t.Run(name, func(t *testing.T) { test(t, nodes) })
	}
	askNode(t, nodes[0], "DELETE /buckets/s", "").is(t, 200)
	askNode(t, nodes[1], "GET /kv/s", "").is(t, 200, `"keys":[]`)
	askNode(t, nodes[0], "GET /buckets", "").is(t, 200, `"consistency":"strong"`)

	for down, n := range nodes[1:] {
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
		if down == 0 {
			askNode(t, nodes[0], "PUT /kv/s/last", "x", "Idempotency-Key", "last").is(t, 204)
			askNode(t, nodes[0], "PUT /buckets/late", beStrong).is(t, 409, "n2")
		}
	}
	askNode(t, nodes[0], "GET /kv/s/last", "").is(t, 503, "quorum-unavailable", `"node":"n2"`, `"node":"n3"`, `"required":2`)
	askNode(t, nodes[0], "PUT /kv/s/other", "x").is(t, 503, `"outcome":"none"`)
}

func strongProperties(t *testing.T, nodes []*Node) {
	n := nodes[1]
	askNode(t, n, "PUT /buckets/s", askNode(t, n, "GET /buckets/s", "").body).is(t, 200)
	askNode(t, n, "PUT /buckets/s", `{"consistency":"eventual"}`).is(t, 409, "strong-bucket")
	askNode(t, n, "PUT /buckets/s", `{"consistency":"Strong"}`).is(t, 400)
	askNode(t, n, "PUT /buckets/s", `{"type":"counter"}`).is(t, 400)
	askNode(t, n, "PUT /buckets/s", `{"conflict":"lww"}`).is(t, 400)
	askNode(t, n, "PUT /buckets/typed", `{"type":"set"}`).is(t, 200)
	askNode(t, n, "PUT /buckets/typed", beStrong).is(t, 400, `"parameter":"type"`)
	askNode(t, n, "PUT /kv/used/k", "x").is(t, 204)
	askNode(t, n, "DELETE /kv/used/k", "").is(t, 204)
	askNode(t, n, "PUT /buckets/used", beStrong).is(t, 409, "bucket-used")
}

func strongConditions(t *testing.T, nodes []*Node) {
	if got := askNode(t, nodes[0], "GET /kv/s/c", "").is(t, 404).header.Get("Dunlin-Consistency"); got != "strong" {
		t.Errorf("Dunlin-Consistency of a 404: %q", got)
	}
	askNode(t, nodes[0], "PUT /kv/s/c", "a", "If-Match", "*").is(t, 412)
	first := askNode(t, nodes[0], "PUT /kv/s/c?consistency=strong&session=true", "a", "If-None-Match", "*", "Content-Type", "text/x").is(t, 204)
	read := askNode(t, nodes[1], "GET /kv/s/c", "").is(t, 200, "a")
	if h := read.header; read.etag() != first.etag() || read.fence() == 0 || h.Get("Content-Type") != "text/x" || h.Get("Dunlin-Context")+h.Get("Dunlin-Dot") != "" {
		t.Errorf("written with %v, read with %v", first.header, h)
	}
	askNode(t, nodes[2], "GET /kv/s/c", "", "If-None-Match", first.etag()).is(t, 304)
	second := askNode(t, nodes[2], "PUT /kv/s/c?returnbody=true", "b", "If-Match", `"x", W/`+first.etag()).is(t, 200, "b")
	askNode(t, nodes[2], "PUT /kv/s/c", "b", "If-Match", "W/"+first.etag()).is(t, 412)
	askNode(t, nodes[1], "DELETE /kv/s/c", "", "If-Match", first.etag()).is(t, 412, `"outcome":"none"`)
	askNode(t, nodes[1], "DELETE /kv/s/c", "", "If-Match", second.etag()).is(t, 204)
	third := askNode(t, nodes[0], "PUT /kv/s/c", "c").is(t, 204)
	if second.fence() != first.fence() || third.fence() <= first.fence() || first.header.Get("Dunlin-Precondition") != "atomic" {
		t.Errorf("fences %d, %d and, after a delete, %d; %v", first.fence(), second.fence(), third.fence(), first.header)
	}
	if created := askNode(t, nodes[0], "POST /kv/s", "new").is(t, 201); created.etag() == "" {
		t.Error("a created key has no ETag")
	}
}

func strongOneWinner(t *testing.T, nodes []*Node) {
	askNode(t, nodes[0], "PUT /kv/s/stock", "10\n").is(t, 204)
	var locked, sold atomic.Int32
	var wg sync.WaitGroup
	for i := range 12 {
		wg.Go(func() {
			if askNode(t, nodes[i%3], "PUT /kv/s/lock", fmt.Sprint(i), "If-None-Match", "*").status == 204 {
				locked.Add(1)
			}
			if r := askNode(t, nodes[i%3], "POST /kv/s/stock?add=-3&min=0", ""); r.status == 200 {
				sold.Add(1)
			} else {
				r.is(t, 412, "out-of-bounds")
			}
		})
	}
	wg.Wait()
	if left := askNode(t, nodes[1], "GET /kv/s/stock", "").body; locked.Load() != 1 || sold.Load() != 3 || left != "1" {
		t.Errorf("%d took the lock; %d bought, %s are left", locked.Load(), sold.Load(), left)
	}
}

func strongRetries(t *testing.T, nodes []*Node) {
	askNode(t, nodes[0], "POST /kv/s/n?add=+5", "", "Idempotency-Key", "a").is(t, 200, "5")
	seen := askNode(t, nodes[0], "POST /kv/s/n?add=1", "").is(t, 200, "6")
	if r := askNode(t, nodes[1], "POST /kv/s/n?add=5&since=0", "", "Idempotency-Key", "a").is(t, 200, "5"); r.header.Get("Dunlin-Repeated") != "true" {
		t.Errorf("a retry has %v", r.header)
	}
	askNode(t, nodes[2], "POST /kv/s/n?add=6", "", "Idempotency-Key", "a").is(t, 422, "idempotency-key-reused")
	for i := range 64 {
		seen = askNode(t, nodes[0], "POST /kv/s/n?add=1", "", "Idempotency-Key", fmt.Sprint(i)).is(t, 200)
	}
	askNode(t, nodes[1], "POST /kv/s/n?add=5&since=0", "", "Idempotency-Key", "a").is(t, 503, "retry-forgotten", `"outcome":"indeterminate"`)
	askNode(t, nodes[1], "POST /kv/s/n?add=5&since="+seen.etag(), "", "Idempotency-Key", "b").is(t, 200, "75")
	askNode(t, nodes[1], "PUT /kv/plain/k?since=0", "x", "Idempotency-Key", "b").is(t, 204)
}

func strongRefusals(t *testing.T, nodes []*Node) {
	n := nodes[2]
	for _, request := range []string{
		"PUT /kv/s/k?w=2", "PUT /kv/s/k?dw=0", "PUT /kv/s/k?pw=1", "DELETE /kv/s/k?r=2", "PUT /kv/s/k?sloppy=true", "GET /kv/s/k?r=1",
		"GET /kv/s/k?pr=2", "GET /kv/s/k?max_staleness=1s", "GET /kv/s?r=1", "GET /kv/s/k?consistency=weak", "PUT /kv/s/k?since=0",
		"POST /kv/s/k?add=1&min=2&max=1", "POST /kv/s/k?add=1&min=x", "POST /kv/s/k?add=1.5", "POST /kv/s/k?min=0", "POST /kv/s/k", "PATCH /kv/s/k",
		"PUT /kv/s/k?w=each", "PUT /kv/s/k?w=all", "PUT /kv/s/k?w=quorum&pw=all", "GET /kv/s?r=one",
	} {
		askNode(t, n, request, "").is(t, 400)
	}
	askNode(t, n, "PUT /kv/s/k", "x", "Dunlin-Context", "abc").is(t, 400, "If-Match")
	askNode(t, n, "PUT /kv/s/k", "x", "If-Unmodified-Since", http.TimeFormat).is(t, 400, "If-Match")
	askNode(t, n, "GET /kv/s/k?sloppy=false", "").is(t, 404)
	for _, request := range []string{"PUT /kv/z/k?consistency=strong", "GET /kv/z/k?consistency=strong", "GET /kv/z?consistency=strong"} {
		askNode(t, n, request, "").is(t, 409, "not-strong")
	}
	for _, word := range []string{"quorum", "local", "Local"} {
		askNode(t, n, "PUT /kv/s/primaries?pw="+word+"&dw="+word, "x").is(t, 204)
		askNode(t, n, "GET /kv/s/primaries?pr="+word, "").is(t, 200)
		askNode(t, n, "DELETE /kv/s/primaries?pw="+word, "").is(t, 204)
		askNode(t, n, "PUT /kv/s/w?w="+word, "1").is(t, 204)
		askNode(t, n, "POST /kv/s/w?add=1&w="+word+"&r="+word, "").is(t, 200, "2")
		askNode(t, n, "GET /kv/s/w?r="+word, "").is(t, 200, "2")
		askNode(t, n, "GET /kv/s?prefix=w&r="+word, "").is(t, 200, `"keys":["w"]`)
		askNode(t, n, "DELETE /kv/s/w?w="+word+"&r="+word, "").is(t, 204)
	}
	askNode(t, n, "PUT /kv/s/k", "text").is(t, 204)
	askNode(t, n, "POST /kv/s/k?add=1", "").is(t, 409, "wrong-type")
	askNode(t, n, "PUT /kv/s/k", "9007199254740991").is(t, 204)
	askNode(t, n, "POST /kv/s/k?add=1", "").is(t, 422, "overflow")
}

func strongBatches(t *testing.T, nodes []*Node) {
	r := askNode(t, nodes[0], "POST /batch?w=all&r=1", `{"op":"put","bucket":"s","key":"b/1","value":"4"}
{"op":"change","bucket":"s","key":"b/1","add":-3,"min":0,"idempotency_key":"x"}
{"op":"change","bucket":"s","key":"b/1","add":-3,"min":0,"idempotency_key":"x","since":0}
{"op":"change","bucket":"s","key":"b/1","add":-3,"min":0}
{"op":"put","bucket":"s","key":"b/2","value":"gone"}
{"op":"delete","bucket":"s","key":"b/2"}
{"op":"put","bucket":"plain","key":"b","value":"x"}
`, "Content-Type", "application/x-ndjson").is(t, 200, `"repeated":true`, `"fence":`, `"acks":"3/3"`)
	var got []int
	for line := range strings.Lines(r.body) {
		var result struct{ Status int }
		_ = json.Unmarshal([]byte(line), &result) // a bad line has the status 0
		got = append(got, result.Status)
	}
	if fmt.Sprint(got) != "[204 200 200 412 204 204 204]" {
		t.Errorf("results: %s", r.body)
	}
	askNode(t, nodes[1], "GET /kv/s?prefix=b/&r=quorum", "").is(t, 200, `"keys":["b/1"]`)
	askNode(t, nodes[2], "GET /kv/s?prefix=b/&values=true", "").is(t, 200, `"value":"1"`, `"fence":`)
}

// A plain request passed the handler before its bucket became strong, and reaches the coordinator afterwards.
func strongAgainstPlain(t *testing.T, nodes []*Node) {
	askNode(t, nodes[0], "PUT /kv/s/p", "kept").is(t, 204)
	c := nodes[1].coordinator
	_, put := c.Put(t.Context(), coordinator.PutRequest{Bucket: "s", Key: "p", W: 2, Write: vclock.Write{Value: []byte("late"), LastWriteWins: true}})
	_, get := c.Get(t.Context(), coordinator.GetRequest{Bucket: "s", Key: "p", R: 2})
	for _, err := range []error{put, get} {
		if q, ok := errors.AsType[*peer.QuorumError](err); !ok || q.Cause != peer.CauseNotReady {
			t.Errorf("a plain request: %v", err)
		}
	}
	askNode(t, nodes[2], "GET /kv/s/p", "").is(t, 200, "kept")
}

func strongExpiry(t *testing.T, nodes []*Node) {
	first := askNode(t, nodes[0], "PUT /kv/s/e?ttl=50ms", "x").is(t, 204)
	for askNode(t, nodes[1], "GET /kv/s/e", "").status == 200 {
		<-time.After(10 * time.Millisecond)
	}
	askNode(t, nodes[0], "PUT /kv/s/e", "x", "If-Match", first.etag()).is(t, 412)
	if next := askNode(t, nodes[2], "PUT /kv/s/e?ttl=1h", "y", "If-None-Match", "*").is(t, 204); next.fence() <= first.fence() {
		t.Errorf("fence %d after %d", next.fence(), first.fence())
	}
}

func TestAStrongBucketNeedsSyncedWrites(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)[0]
	c.Partitions, c.Durability = 8, config.DurabilityOS
	n := start(t, c)
	ready(t, n)
	askNode(t, n, "PUT /buckets/s", beStrong).is(t, 409, "--durability fsync", "n1")
}
