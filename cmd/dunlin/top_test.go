package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/client"
)

func TestTopCommand(t *testing.T) {
	odd := client.TopName{Bucket: "b", Key: "\x1b[2J\t\n\u009b\u202e\U000e0001"}
	counts := client.TopCounts{Weight: 5, Requests: 3, BytesIn: 32 << 10, Refused: 2}
	doc := client.Top{
		Nodes: []string{"n1"}, Missing: []client.TopMissing{{Node: "n2", Reason: "it is down"}}, Total: client.TopCounts{Weight: 10},
		Keys: []client.TopEntry{
			{TopName: client.TopName{Bucket: "b", Key: "thé"}, TopCounts: counts},
			{TopName: odd},
			{TopName: client.TopName{Bucket: "b", Key: "/w==", KeyEncoding: "base64"}},
		},
		Slow: []client.SlowRequest{{Method: "PUT", Route: "/kv/{bucket}/{key}", TopName: odd, Status: 204, TookMS: 1200, QueuedMS: 700}},
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.RequestURI() {
		case "/cluster/top":
			_ = json.NewEncoder(w).Encode(doc)
		case "/cluster/top?node=n2":
			_ = json.NewEncoder(w).Encode(client.Top{Missing: doc.Missing})
		default:
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusNotFound)
			_, _ = w.Write([]byte(`{"type":"urn:dunlin:problem:not-found","status":404}`))
		}
	}))
	defer node.Close()
	top := func(args string, code int, wants ...string) string {
		t.Helper()
		var out strings.Builder
		got := run(t.Context(), strings.Fields("top --url "+node.URL+" "+args), &streams{out: &out, err: &out})
		if got != code || strings.ContainsAny(out.String(), "\x1b\u009b\u202e\ufffd") {
			t.Errorf("top %s: exit code %d, %q", args, got, &out)
		}
		for _, want := range wants {
			if !strings.Contains(out.String(), want) {
				t.Errorf("top %s: no %q in:\n%s", args, want, &out)
			}
		}
		return out.String()
	}
	top("", 0, "n2 is missing: it is down", "50 %   5       3         32.0 KiB  0 B  2        b/thé\n", `"b/\xff"`,
		`"b/\x1b[2J\t\n\u009b\u202e\U000e0001"`, "1200 ms  700 ms  204", `PUT "/kv/b/\x1b[2J`)
	if out := top("--limit 2", 0); strings.Contains(out, `\xff`) {
		t.Errorf("a third key in:\n%s", out)
	}
	var printed client.Top
	if err := json.Unmarshal([]byte(top("-o json", 0)), &printed); err != nil || !reflect.DeepEqual(printed, doc) {
		t.Errorf("JSON: %+v, %v", printed, err)
	}
	top("--limit 0", 1, "--limit")
	top("--node n2", 1, "n2 is missing")
	top("--node old", 1, "release 0.4")
}
