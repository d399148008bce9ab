package api

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/gorilla/mux"
)

func FuzzMatchKey(f *testing.F) {
	for _, path := range []string{"/kv", "/kv/b", "/kv/b/", "/kv//k", "/kv/a%2Fb/c//../%0A", "/%6Bv/b/k", "/kv/b/\xff é", "/kvs/b/k"} {
		f.Add(path)
	}
	pattern := mux.NewRouter().UseEncodedPath().Path(patterns.Replace("/kv/{bucket}/{key}"))
	f.Fuzz(func(t *testing.T, path string) {
		u, err := url.ParseRequestURI(path)
		if err != nil {
			return
		}
		r, m := &http.Request{URL: u}, mux.RouteMatch{}
		if pattern.Match(r, &m) != matchKey(r, nil) || m.Vars["key"] != r.PathValue("key") || m.Vars["bucket"] != r.PathValue("bucket") {
			t.Errorf("%q: bucket %q, key %q, want %q", path, r.PathValue("bucket"), r.PathValue("key"), m.Vars)
		}
	})
}
