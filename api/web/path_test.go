package web

import (
	"net/http"
	"testing"
)

func TestLinkTakesOnlyAPlainPrefix(t *testing.T) {
	for prefix, want := range map[string]string{
		"": "", "/": "", "/store": "/store", "/a/b-1/": "/a/b-1", "/gr%C3%BC": "/gr%C3%BC",
		"store": "", "//elsewhere": "", `/\elsewhere`: "", "https://elsewhere": "", "/a>; rel=x": "", "/a?b": "", "/a, /b": "",
	} {
		r := &http.Request{Header: http.Header{"X-Forwarded-Prefix": {prefix}}}
		if got := Link(r, "/kv/b"); got != want+"/kv/b" {
			t.Errorf("with the prefix %q: %s", prefix, got)
		}
	}
}
