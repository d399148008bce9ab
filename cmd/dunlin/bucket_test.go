package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestAListThatMayLackBucketsIsAFailure(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"buckets":[{"bucket":"carts"}],"missing":["n1"]}`)
	}))
	defer node.Close()
	for _, command := range []string{"bucket", "kv"} {
		var out, errs strings.Builder
		code := run(t.Context(), []string{command, "ls", "--url", node.URL}, &streams{out: &out, err: &errs})
		if code != 1 || !strings.Contains(out.String(), "carts") || !strings.Contains(errs.String(), "n1 did not answer") {
			t.Errorf("%s ls: exit code %d, %q, %q", command, code, out.String(), errs.String())
		}
	}
}

func TestBucketSetWaitsUntilAllNodesHaveTheChange(t *testing.T) {
	var puts atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && puts.Add(1) < 3 {
			w.WriteHeader(http.StatusAccepted)
		}
		fmt.Fprint(w, `{}`)
	}))
	defer node.Close()
	var out, errs strings.Builder
	code := run(t.Context(), []string{"bucket", "set", "likes", "type=counter", "--url", node.URL}, &streams{out: &out, err: &errs})
	if code != 0 || puts.Load() != 3 || errs.Len() > 0 {
		t.Errorf("exit code %d after %d requests: %s", code, puts.Load(), errs.String())
	}
}

func TestBucketSetFailsWhileAMemberLacksTheType(t *testing.T) {
	defer func(wait time.Duration) { spreadWait = wait }(spreadWait)
	spreadWait = time.Millisecond
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			w.WriteHeader(http.StatusAccepted)
		}
		fmt.Fprint(w, `{"missing":["n3"]}`)
	}))
	defer node.Close()
	for _, property := range []string{"type=counter", "type="} {
		var out, errs strings.Builder
		code := run(t.Context(), []string{"bucket", "set", "likes", property, "--url", node.URL}, &streams{out: &out, err: &errs})
		if code != 1 || !strings.Contains(errs.String(), "down or cut off do not know it") {
			t.Errorf("%s: exit code %d: %s", property, code, errs.String())
		}
	}
}
