package api

import (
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
