package main

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAnEmptyURLChangesNothing(t *testing.T) {
	fake := newFakeCluster()
	server := httptest.NewServer(fake)
	defer server.Close()
	defer func(urls []string) { defaultURLs = urls }(defaultURLs)
	defaultURLs = []string{server.URL}
	for _, variable := range []string{"", server.URL} {
		t.Setenv("DUNLIN_URL", variable)
		expectRun(t, 0, "", "kv", "put", "b", "k", "kept")
		for _, line := range []string{
			"kv put b k v", "kv rm b k", "bucket rm b --yes", "bucket set b ttl=1s", "import b -", "restore -", "user rm ann", "remove n1", "bench",
		} {
			expectRun(t, 1, "--url is empty", append(strings.Fields(line), "--url", "")...)
			expectRun(t, 1, "--url", append(strings.Fields(line), "--url=")...)
		}
		if out := expectRun(t, 0, "note: --url is empty", "kv", "get", "b", "k", "--url", ""); !strings.Contains(out, "kept") {
			t.Errorf("the read says %q", out)
		}
	}
}
