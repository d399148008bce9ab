package api

import (
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestPagesOfOtherSitesChangeNothing(t *testing.T) {
	w := newWorld(t, Options{TrustedOrigins: []string{"https://admin.test"}})
	line := `{"op":"put","bucket":"b","key":"k","value":"v"}`
	for name, c := range map[string]struct {
		headers []string
		want    int
	}{
		"curl":                           {nil, 200},
		"a page of another site":         {[]string{"Origin", "https://evil.test", "Sec-Fetch-Site", "cross-site"}, 403},
		"a page of another local port":   {[]string{"Origin", "http://127.0.0.1:3000", "Sec-Fetch-Site", "same-site"}, 403},
		"the same from an old browser":   {[]string{"Origin", "http://127.0.0.1:3000"}, 403},
		"a file":                         {[]string{"Origin", "null", "Sec-Fetch-Site", "cross-site"}, 403},
		"a page behind the same address": {[]string{"Origin", "http://example.com", "Sec-Fetch-Site", "same-origin"}, 200},
		"a trusted page":                 {[]string{"Origin", "https://admin.test", "Sec-Fetch-Site", "cross-site"}, 200},
	} {
		res := w.do("POST", "/batch", line, append(c.headers, "Content-Type", "text/plain")...)
		if res.Code != c.want {
			t.Errorf("%s: %d %s", name, res.Code, res.Body)
		}
		if c.want == 403 {
			if p := problemOf(t, res); !strings.HasSuffix(p.Type, ":cross-origin") || p.Outcome != "none" {
				t.Errorf("%s: %s", name, res.Body)
			}
		}
	}
	evil := []string{"Origin", "https://evil.test", "Sec-Fetch-Site", "cross-site"}
	for _, rt := range routes {
		if rt.method == "GET" {
			continue
		}
		if p := problemOf(t, w.want(403, rt.method, example(rt), "v", evil...)); !strings.Contains(p.Detail, "--trusted-origins https://evil.test") {
			t.Errorf("%s %s: %s", rt.method, rt.path, p.Detail)
		}
	}
	w.want(300, "GET", "/kv/b/k", "", evil...) // three siblings
}

func TestOnlyLoopbackHosts(t *testing.T) {
	for _, only := range []bool{false, true} {
		w := newWorld(t, Options{LoopbackHosts: only})
		for host, ours := range map[string]bool{
			"127.0.0.1:8001": true, "localhost:8001": true, "LocalHost": true, "app.localhost:80": true, "[::1]:8001": true, "::1": true, "127.9.9.9": true, "localhost.": true, "": true,
			"evil.test:8001": false, "localhost.evil.test": false, "127.0.0.1.evil.test": false, "10.0.0.1:8001": false, "[fe80::1]:8001": false, "xlocalhost": false,
		} {
			r := httptest.NewRequest("GET", "/version", nil)
			r.Host = host
			res := httptest.NewRecorder()
			w.handler.ServeHTTP(res, r)
			if want := !only || ours; (res.Code == 200) != want {
				t.Errorf("only loopback %v, Host %q: %d %s", only, host, res.Code, res.Body)
			}
		}
	}
}

func TestTrustedHosts(t *testing.T) {
	listed := newWorld(t, Options{LoopbackHosts: true, TrustedHosts: []string{"db.example.com"}})
	private := newWorld(t, Options{LoopbackHosts: true, TrustedHosts: []string{"private"}})
	for _, c := range []struct {
		urls            string
		listed, private int
	}{
		{"http://localhost:8001 http://127.0.0.1", 200, 200},
		{"http://db.example.com http://DB.example.com.:8000", 200, 403},
		{"http://n1:8000 http://dunlin-n1-1 http://n1.dunlin_default:8000 http://host.docker.internal:8001 http://mac.local.", 403, 200},
		{"http://db.lan http://db.home.arpa:8000 http://dunlin.service.consul http://dunlin.prod.svc http://db.corp", 403, 200},
		{"http://db.lan.evil.test http://evil.land http://1.2.0.192.in-addr.arpa http://myhome.arpa", 403, 403},
		{"http://192.0.2.1:8000 http://[fd00::1]:8000 https://other.example.com", 403, 200},
		{"http://evil.test http://evil.test.:8001 http://x.db.example.com http://db.example.com.evil.test http://192.0.2.1.evil.test", 403, 403},
		{"http://a_b.evil.test http://n1.internal.evil.test http://evil.xlocal http://evil.test..", 403, 403},
	} {
		for url := range strings.FieldsSeq(c.urls) {
			for w, want := range map[*world]int{listed: c.listed, private: c.private} {
				r := httptest.NewRequest("GET", url+"/version", nil)
				r.Header.Set("X-Forwarded-Host", "localhost") // a page can send these, too
				r.Header.Set("X-Forwarded-Proto", "https")
				res := httptest.NewRecorder()
				w.handler.ServeHTTP(res, r)
				if res.Code != want || want == 403 && !strings.Contains(res.Body.String(), "--trusted-hosts") {
					t.Errorf("%s, with private %v: got %d %s, want %d", url, w == private, res.Code, res.Body, want)
				}
			}
		}
	}
}

func TestOnlyProbesAnswerAnyHost(t *testing.T) {
	w := newWorld(t, Options{LoopbackHosts: true})
	for path, want := range map[string]int{"/livez": 200, "/readyz": 200, "/metrics": 403, "/cluster/members": 403, "/kv/b": 403} {
		res := httptest.NewRecorder()
		if w.handler.ServeHTTP(res, httptest.NewRequest("GET", "http://db.example.com"+path, nil)); res.Code != want {
			t.Errorf("%s: got %d, want %d", path, res.Code, want)
		}
	}
}

func TestTheLogNamesAnUntrustedHost(t *testing.T) {
	w := newWorld(t, Options{LoopbackHosts: true, Required: true})
	var log strings.Builder
	w.handler.api.log = slog.New(slog.NewTextHandler(&log, nil))
	for _, url := range []string{"http://db.example.com/kv/b", "http://localhost/kv/b"} {
		w.handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", url, nil))
	}
	for _, want := range []string{"bucket=b untrusted_host=db.example.com status=403", "bucket=b status=401"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("%q is missing in:\n%s", want, log.String())
		}
	}
}
