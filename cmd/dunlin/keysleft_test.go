package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestADeleteOfManyKeysWarnsIfKeysMayStay(t *testing.T) {
	t.Parallel()
	for answer, want := range map[string]string{
		`{"deleted":2}`:                                         "",
		`{"deleted":2,"missing":["n4"]}`:                        "",
		`{"deleted":2,"incomplete":true}`:                       "run the command again when all members are back",
		`{"deleted":2,"incomplete":true,"missing":["n4","n5"]}`: "n4, n5; run the command again when they are back",
	} {
		others := newFakeCluster()
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodDelete {
				others.ServeHTTP(w, r)
				return
			}
			fmt.Fprint(w, answer)
		}))
		t.Cleanup(node.Close)
		for _, args := range [][]string{{"kv", "rm-range", "b", "--prefix=a"}, {"bucket", "rm", "b", "--yes"}} {
			var out, log strings.Builder
			code := run(t.Context(), append(args, "--url", node.URL), &streams{in: strings.NewReader(""), out: &out, err: &log})
			warnings := strings.Count(log.String(), "warning: some keys may stay")
			if code != 0 || !strings.Contains(out.String(), "2 keys deleted") || warnings != min(len(want), 1) ||
				!strings.Contains(log.String(), want) {
				t.Errorf("%q after %s: exit code %d, %q, %q", args, answer, code, &out, &log)
			}
		}
	}
}
