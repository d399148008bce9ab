package api

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

const trusted = "https://app.test"

func TestTrustedOriginsGetCORSOnEveryRoute(t *testing.T) {
	w := newWorld(t, Options{TrustedOrigins: []string{"https://other.test", trusted}, Required: true})
	for _, rt := range append(slices.Clone(routes), route{method: "PUT", path: "/nowhere"}, route{method: "PATCH", path: "/batch"}) {
		h := w.want(204, "OPTIONS", example(rt), "", "Origin", trusted, "Access-Control-Request-Method", rt.method,
			"Access-Control-Request-Headers", "authorization,dunlin-context").Header()
		if h.Get(headerAllowOrigin) != trusted || h.Get("Access-Control-Allow-Methods") != rt.method ||
			h.Get("Access-Control-Allow-Headers") != "authorization,dunlin-context" {
			t.Errorf("preflight of %s %s: %v", rt.method, rt.path, h)
		}
		res := w.do(rt.method, example(rt), "", "Origin", trusted, "Sec-Fetch-Site", "cross-site") // most are 401
		if h := res.Header(); res.Code == 403 || h.Get(headerAllowOrigin) != trusted || h.Get("Vary") != "Origin" ||
			h.Get("Access-Control-Expose-Headers") != exposedHeaders || h.Get("Access-Control-Allow-Credentials") != "" {
			t.Errorf("%s %s: %d %v", rt.method, rt.path, res.Code, h)
		}
	}
}

func TestOtherOriginsGetNoCORS(t *testing.T) {
	for _, origins := range [][]string{nil, {trusted}} {
		w := newWorld(t, Options{TrustedOrigins: origins})
		for _, origin := range []string{"", "null", "*", "http://app.test", "https://app.test:8443", "https://app.test.example"} {
			for method, status := range map[string]int{"OPTIONS": 405, "GET": 404} {
				for name := range w.want(status, method, "/kv/b/k", "", "Origin", origin, "Access-Control-Request-Method", "PUT").Header() {
					if strings.HasPrefix(name, "Access-Control-") {
						t.Errorf("%s from %q has %s", method, origin, name)
					}
				}
			}
		}
	}
}

func TestVaryNamesAcceptAndOrigin(t *testing.T) {
	w := newWorld(t, Options{TrustedOrigins: []string{trusted}})
	w.want(204, "PUT", "/kv/b/k", "v")
	for _, path := range []string{"/kv/b/k", "/kv/b/k?trace=1", "/kv/b/absent", "/kv/b"} {
		if vary := w.do("GET", path, "", "Origin", trusted).Result().Header["Vary"]; !slices.Equal(vary, []string{"Accept", "Origin"}) {
			t.Errorf("%s: %q", path, vary)
		}
		if vary := w.do("GET", path, "").Result().Header["Vary"]; !slices.Equal(vary, []string{"Accept"}) {
			t.Errorf("%s without Origin: %q", path, vary)
		}
	}
}

func TestAWildcardStartsWithAWarning(t *testing.T) {
	var log strings.Builder
	d := newWorld(t, Options{}).handler.api.deps
	d.Log, d.Registry = slog.New(slog.NewTextHandler(&log, nil)), prometheus.NewRegistry()
	if _, err := New(d, Options{TrustedOrigins: []string{trusted, "https://*.app.test"}}); err != nil {
		t.Fatal(err)
	}
	if text := log.String(); strings.Count(text, "level=WARN") != 1 || !strings.Contains(text, "https://*.app.test") {
		t.Errorf("the log: %s", text)
	}
}
