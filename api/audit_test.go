package api

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// listen returns a function that tells what the handler has logged since it was called last.
func (w *world) listen() func() []map[string]any {
	var log bytes.Buffer
	w.handler.api.log = slog.New(slog.NewJSONHandler(&log, nil))
	return func() (lines []map[string]any) {
		w.t.Helper()
		for dec := json.NewDecoder(&log); dec.More(); {
			line := map[string]any{}
			if err := dec.Decode(&line); err != nil {
				w.t.Fatal(err)
			}
			delete(line, "time")
			lines = append(lines, line)
		}
		log.Reset()
		return lines
	}
}

func TestAudit(t *testing.T) {
	requests := []struct {
		letter       rune
		method, path string
		body         string
		least        string // --audit from which on it is logged
		want         string
	}{
		{'A', "PUT", "/buckets/b", `{"ttl":"24h"}`, "changes", "PUT /buckets/b, bucket b: 200 to admin-all"},
		{'O', "POST", "/cluster/update/n2?weight=2", "", "changes", "POST /cluster/update/n2, bucket <nil>: 202 to (operator)"},
		{'w', "PUT", "/kv/b/secret", "v", "writes", "PUT /kv/{bucket}/{key}, bucket b: 204 to write-b"},
		{'w', "POST", "/batch", `{"op":"delete","bucket":"b","key":"secret"}`, "writes", "POST /batch, bucket b: 204 to write-b"},
		{'w', "POST", "/batch", `{"op":"get","bucket":"b","key":"secret"}`, "all", "POST /batch, bucket b: 404 to write-b"},
		{'r', "GET", "/kv/b?prefix=secret", "", "all", "GET /kv/b, bucket b: 200 to read-b"},
		{'r', "GET", "/buckets", "", "all", "GET /buckets, bucket <nil>: 200 to read-b"},
		{'r', "PUT", "/kv/b/secret", "v", "changes", "PUT /kv/{bucket}/{key}, bucket b: 403 to read-b"},
		{'r', "POST", "/batch", `{"op":"delete","bucket":"b","key":"secret"}`, "changes", "POST /batch, bucket b: 403 to read-b"},
		{'v', "GET", "/kv/b/secret", "", "changes", "GET /kv/{bucket}/{key}, bucket b: 401 to gone"},
		{'-', "GET", "/metrics", "", "changes", "GET /metrics, bucket <nil>: 401 to "},
		{'-', "GET", "/livez", "", "never", ""},
	}
	levels := []string{AuditChanges, AuditWrites, AuditAll}
	for i, level := range levels {
		w := newWorld(t, Options{Required: true, Audit: level})
		credentials := w.credentials()
		logged := w.listen()
		for _, r := range requests {
			res := w.with(credentials[r.letter], r.method, r.path, r.body)
			lines := logged()
			if want := fmt.Sprint(levels[:i+1]); !strings.Contains(want, r.least) {
				if len(lines) != 0 {
					t.Errorf("%s, %s %s: %v", level, r.method, r.path, lines)
				}
				continue
			}
			if len(lines) != 1 {
				t.Errorf("%s, %s %s (%d): %v", level, r.method, r.path, res.Code, lines)
				continue
			}
			l := lines[0]
			if got := fmt.Sprintf("%v, bucket %v: %v to %v", l["request"], l["bucket"], l["status"], l["user"]); got != r.want || l["op"] != "audit" || l["address"] != "192.0.2.1:1234" {
				t.Errorf("%s: %s; %v", level, got, l)
			}
			if text := fmt.Sprint(l); strings.Contains(text, "secret") || strings.Contains(text, "dnl_") {
				t.Errorf("the log has a key or a token: %s", text)
			}
			if withToken := r.letter != '-' && r.letter != 'O'; (l["token"] != "") != withToken {
				t.Errorf("%s %s: token %v", r.method, r.path, l["token"])
			}
		}
	}
}

// Who wants few lines in the log still wants to know who did what.
func TestNoLevelHidesTheAuditLog(t *testing.T) {
	w := newWorld(t, Options{})
	credentials := w.credentials()
	var log bytes.Buffer
	w.handler.api.log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError})).With("node", "n1")
	w.with(credentials['A'], "PUT", "/buckets/b", `{"ttl":"24h"}`)
	w.with(credentials['r'], "PUT", "/kv/b/k", "v")
	w.want(404, "GET", "/kv/b/k", "")
	for _, text := range []string{"request done", "request refused", "a client gives no credentials"} {
		if !strings.Contains(log.String(), `level=INFO msg="`+text) || strings.Count(log.String(), "node=n1 op=audit") != 3 {
			t.Errorf("%q is missing in:\n%s", text, log.String())
		}
	}
}

// A certificate may outlive its user. The log still says whose it is.
func TestTheLogNamesTheOwnerOfACertificateWithoutAUser(t *testing.T) {
	w := newWorld(t, Options{Required: true})
	logged := w.listen()
	r := httptest.NewRequest("GET", "/kv/b/k", nil)
	r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{Subject: pkix.Name{CommonName: "gone"}}}}}
	res := httptest.NewRecorder()
	w.handler.ServeHTTP(res, r)
	if lines := logged(); len(lines) != 1 || lines[0]["user"] != "gone" || lines[0]["status"] != 401. {
		t.Errorf("%v", lines)
	}
	if detail := problemOf(t, res).Detail; !strings.Contains(detail, "certificate") || strings.Contains(detail, "token is unknown") {
		t.Error(detail)
	}
}

// Somebody who wants to revoke a token has perhaps only the token itself, and not its id.
func TestTheLogHasNoTokenThatAPathHas(t *testing.T) {
	w := newWorld(t, Options{Required: true})
	credentials := w.credentials()
	logged := w.listen()
	for _, path := range []string{"/access/users/read-b/tokens/TOKEN", "/access/users/TOKEN", "/access/users/TOKEN/tokens"} {
		for _, letter := range []rune{'O', 'r', '-'} {
			w.with(credentials[letter], "DELETE", strings.Replace(path, "TOKEN", credentials['r'], 1), "")
			if lines := fmt.Sprint(logged()); strings.Contains(lines, "dnl_") {
				t.Errorf("DELETE %s by %c: %s", path, letter, lines)
			}
		}
	}
}

// Clients that are refused again and again fill no disk.
func TestRefusalsAreLoggedAtALimitedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{Required: true})
		logged := w.listen()
		for _, want := range []struct{ lines, unlogged int }{{10, 0}, {10, 90}} {
			for range 100 {
				w.want(401, "GET", "/kv/b/k", "")
			}
			lines := logged()
			unlogged, _ := lines[0]["not_logged"].(float64)
			if len(lines) != want.lines || int(unlogged) != want.unlogged {
				t.Errorf("%d lines, %v not logged before; want %+v", len(lines), unlogged, want)
			}
			time.Sleep(time.Second)
		}
	})
}

// An operator who has made users sees which clients have no credentials yet: each with each route once in a while. An open
// cluster without users hears nothing of it.
func TestClientsWithoutCredentialsAreNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{})
		logged := w.listen()
		w.want(404, "GET", "/kv/b/k", "")
		if lines := logged(); len(lines) != 0 {
			t.Errorf("without users: %v", lines)
		}
		credentials := w.credentials()
		for range 2 {
			for range 3 {
				w.want(404, "GET", "/kv/b/k", "")
				w.want(200, "GET", "/livez", "")
			}
			w.want(200, "GET", "/kv/b", "")
			w.with(credentials['r'], "GET", "/kv/b/k", "")
			var got []string
			for _, l := range logged() {
				got = append(got, fmt.Sprint(l["address"], " ", l["request"]))
			}
			if want := "192.0.2.1 GET /kv/{bucket}/{key}, 192.0.2.1 GET /kv/{bucket}"; strings.Join(got, ", ") != want {
				t.Errorf("%q, want %s", got, want)
			}
			time.Sleep(strangersFor)
		}
		credential := credentials['s']
		if text := w.with(credential, "GET", "/metrics", "").Body.String(); !strings.Contains(text, "\ndunlin_http_anonymous_total 9\n") {
			t.Error("not 9 requests without credentials")
		}
	})
}

func TestFewStrangersAreRemembered(t *testing.T) {
	var s strangers
	now := time.Unix(1, 0)
	for i := range 2 * maxStrangers {
		if got := s.isNew(stranger{host: fmt.Sprint(i)}, now); got != (i < maxStrangers) {
			t.Fatalf("client %d: %v", i, got)
		}
	}
	if !s.isNew(stranger{host: "0"}, now.Add(strangersFor)) {
		t.Error("a client is remembered for ever")
	}
}

// Some clients escape bucket and key together, with the slash between them.
func TestTheLogHasNoKeyThatWasEscapedWithItsBucket(t *testing.T) {
	w := newWorld(t, Options{Required: true, Audit: AuditAll})
	credentials := w.credentials()
	logged := w.listen()
	for _, path := range []string{"/kv/b%2Fprivate", "/kv/b%2Fprivate/x", "/buckets/b%2Fprivate", "/cluster/explain/b%2Fprivate/x"} {
		for _, letter := range []rune{'O', '-'} {
			w.with(credentials[letter], "GET", path, "")
			if lines := fmt.Sprint(logged()); !strings.Contains(lines, "{bucket}") || strings.Contains(lines, "private") {
				t.Errorf("GET %s by %c: %s", path, letter, lines)
			}
		}
	}
}
