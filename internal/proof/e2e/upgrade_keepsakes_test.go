package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// keepsakes is a client with typed and strong keys, which it goes on using while the programs of the nodes change. Release 0.3 is
// the first that knows them.
type keepsakes struct {
	changes     int    // of each key
	etag, fence string // of the lock
}

// majority makes each read see each earlier write, also in another region or while a node is away.
const majority = "r=quorum&w=quorum&sloppy=false"

// newKeepsakes makes the buckets, takes a lock, and changes each key through each node.
func newKeepsakes(t *testing.T, f *flock, nodes []*process) *keepsakes {
	t.Helper()
	for bucket, properties := range map[string]string{
		"kept-counters": `{"type":"counter"}`, "kept-sets": `{"type":"set"}`, "kept-documents": `{"type":"document"}`,
		"kept-locks": `{"consistency":"strong"}`,
	} {
		if a := send(t, "PUT", nodes[0].url("/buckets/"+bucket), properties); a.status != 200 && a.status != 202 { // 202: an epoch is under way
			t.Fatalf("%s: %d %s", bucket, a.status, a.body)
		}
		f.settledAt(len(nodes), nodes...)
	}
	taken := want(t, 204, "PUT", nodes[0].url("/kv/kept-locks/k?ttl=1h"), "0", "If-None-Match", "*")
	k := &keepsakes{etag: taken.header.Get("ETag"), fence: taken.header.Get("Dunlin-Fence")}
	if k.etag == "" || k.fence == "" {
		t.Fatalf("the lock has no ETag or no fence: %v", taken.header)
	}
	k.change(t, nodes[0])
	k.visit(t, nodes)
	return k
}

// visit checks through each running node what the node before it has written, and then changes it.
func (k *keepsakes) visit(t *testing.T, nodes []*process) {
	t.Helper()
	for _, p := range nodes {
		if p.Process != nil {
			k.count(t, p) // a retry of the latest change, which must count once
			k.check(t, p)
			k.change(t, p)
		}
	}
}

func (k *keepsakes) count(t *testing.T, p *process) {
	t.Helper()
	want(t, 200, "POST", p.url("/kv/kept-counters/k?add=1&"+majority), "", "Idempotency-Key", strconv.Itoa(k.changes))
	want(t, 200, "POST", p.url("/kv/kept-locks/stock?add=1"), "", "Idempotency-Key", strconv.Itoa(k.changes))
}

func (k *keepsakes) change(t *testing.T, p *process) {
	t.Helper()
	k.changes++
	n := k.changes
	k.count(t, p)
	want(t, 204, "POST", p.url("/kv/kept-sets/k?"+majority), fmt.Sprintf(`{"add":["%d"],"remove":["%d"]}`, n, n-1))
	want(t, 204, "PATCH", p.url("/kv/kept-documents/k?"+majority), fmt.Sprintf(`{"a":{"%d":1.50,"%d":null}}`, n, n-1))
	stale := k.etag
	k.etag = want(t, 204, "PUT", p.url("/kv/kept-locks/k?ttl=1h"), strconv.Itoa(n), "If-Match", stale).header.Get("ETag")
	want(t, 412, "PUT", p.url("/kv/kept-locks/k"), "stolen", "If-Match", stale)
}

func (k *keepsakes) check(t *testing.T, p *process) {
	t.Helper()
	const read = "?r=quorum&sloppy=false"
	for path, format := range map[string]string{
		"kept-counters/k" + read: "%d", "kept-sets/k" + read: `["%d"]`, "kept-documents/k" + read: `{"a":{"%d":1.50}}`, "kept-locks/stock": "%d",
	} {
		if got := strings.TrimSpace(want(t, 200, "GET", p.url("/kv/"+path), "").body); got != fmt.Sprintf(format, k.changes) {
			t.Errorf("%s shows %s as %s after %d changes", p.name, path, got, k.changes)
		}
	}
	lock := want(t, 200, "GET", p.url("/kv/kept-locks/k?consistency=strong"), "")
	if lock.body != strconv.Itoa(k.changes) || lock.header.Get("ETag") != k.etag || lock.header.Get("Dunlin-Fence") != k.fence {
		t.Errorf("%s shows the lock as %q with %v, want %d with the ETag %s and the fence %s", p.name, lock.body, lock.header, k.changes, k.etag, k.fence)
	}
}

// strictQuota is the path of a bucket with the properties sloppy and max_size. Release 0.5 is the first that knows them, and it stores
// them in a record of their own.
type strictQuota string

const strictQuotaProperties = `"sloppy":false,"max_size":"1GB"`

func newStrictQuota(t *testing.T, nodes []*process) strictQuota {
	t.Helper()
	setEverywhere(t, nodes, "kept-quota", "{"+strictQuotaProperties+"}")
	return "/buckets/kept-quota"
}

// visit checks that each running node shows both properties.
func (path strictQuota) visit(t *testing.T, nodes []*process) {
	t.Helper()
	for _, p := range nodes {
		if p.Process == nil {
			continue
		}
		got := want(t, 200, "GET", p.url(string(path)), "").body
		for property := range strings.SplitSeq(strictQuotaProperties, ",") {
			if !strings.Contains(got, property) {
				t.Errorf("%s shows %s without %s: %s", p.name, path, property, got)
			}
		}
	}
}
