package api

import (
	"errors"
	"strings"
	"testing"
)

func TestHealthAndMetrics(t *testing.T) {
	w := newWorld(t, Options{})
	if got := w.want(200, "GET", "/livez", "").Body.String(); got != "ok\n" {
		t.Errorf("livez %q", got)
	}
	if got := w.want(200, "GET", "/readyz", "").Body.String(); got != "ok\n" {
		t.Errorf("readyz %q", got)
	}
	w.Cluster.Refuses = []string{"disk full: so and so"}
	if got := w.want(200, "GET", "/readyz", "").Body.String(); got != "ok\ndegraded: disk full: so and so\n" {
		t.Errorf("readyz %q", got)
	}
	if got := w.want(200, "GET", "/version", ""); !strings.Contains(got.Body.String(), `"version":"1.2.3","commit":"0123456789ab","modified":false`) || got.Header().Get("Server") != "dunlin/1.2.3" {
		t.Errorf("version %s", got.Body)
	}
	w.put("/kv/b/k", "v")
	w.want(404, "GET", "/kv/b/none", "")
	w.do("FROB", "/anything/at/all", "")
	text := w.want(200, "GET", "/metrics", "").Body.String()
	for _, want := range []string{
		`dunlin_http_requests_total{code="204",method="PUT",route="/kv/{bucket}/{key}"} 1`,
		`dunlin_http_requests_total{code="404",method="GET",route="/kv/{bucket}/{key}"} 1`,
		`dunlin_http_requests_total{code="404",method="other",route="none"} 1`,
		`dunlin_http_request_seconds_count{method="PUT",route="/kv/{bucket}/{key}"} 1`,
		`dunlin_http_in_flight 0`, `dunlin_http_siblings_count 2`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("metrics lack %s", want)
		}
	}
}

func TestReadyzWaitsForTheJoin(t *testing.T) {
	w := newWorld(t, Options{})
	healing := &w.selfHealing
	healing.Unfilled = errors.New("the join waits for n3")
	w.want(200, "GET", "/readyz", "")
	w.want(503, "GET", "/readyz?filled=true", "")
	w.want(400, "GET", "/readyz?filled=soon", "")

	healing.Setting = true
	if p := problemOf(t, w.want(503, "GET", "/readyz", "")); !strings.Contains(p.Detail, "waits for n3") {
		t.Errorf("the reason is %q", p.Detail)
	}
	w.want(200, "GET", "/readyz?filled=false", "")
	w.put("/kv/b/k", "v")

	w.handler.api.required.Store(true)
	if body := w.want(503, "GET", "/readyz", "").Body.String(); strings.Contains(body, "n3") {
		t.Errorf("a stranger reads %s", body)
	}
	healing.Unfilled = nil
	w.want(200, "GET", "/readyz", "")

	w.handler.api.deps.SelfHealing = nil
	w.want(200, "GET", "/readyz?filled=true", "")
}
