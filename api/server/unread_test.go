package server

import (
	"bufio"
	"maps"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/internal/peer"
)

// A request that net/http refuses by itself is answered as every other one, and the client hears what to change.
func TestUnreadableRequests(t *testing.T) {
	w := newSite()
	addr := w.serve(t, Options{})
	for _, c := range []struct {
		name, request string
		status        int
		cure          string
	}{
		{"a percent sign", "GET /kv/demo/100% HTTP/1.1\r\nHost: x\r\n\r\n", 400, "%25"},
		{"a space", "GET /kv/demo/a b HTTP/1.1\r\nHost: x\r\n\r\n", 400, "%20"},
		{"a header without a colon", "GET /kv/demo/a HTTP/1.1\r\nHost: x\r\nnonsense\r\n\r\n", 400, "a colon"},
		{"no host", "GET /kv/demo/a HTTP/1.1\r\n\r\n", 400, "missing required Host header"},
		{"another protocol", "GET /kv/demo/a HTTP/3.7\r\nHost: x\r\n\r\n", 505, "unsupported protocol version"},
		{"a long header", "GET /kv/demo/a HTTP/1.1\r\nHost: x\r\nX: " + strings.Repeat("x", maxHeader+8<<10) + "\r\n\r\n", 431, "96 KiB"},
		{"a packed body", "PUT /kv/demo/a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", 501, "Content-Encoding"},
		{"an unknown expectation", "PUT /kv/demo/a HTTP/1.1\r\nHost: x\r\nExpect: more\r\nContent-Length: 1\r\n\r\nv", 417, "100-continue"},
		// The client sends on: its answer must not be lost with the connection.
		{"a large value", "PUT /kv/demo/100% HTTP/1.1\r\nHost: x\r\nContent-Length: 4000000\r\n\r\n" + strings.Repeat("x", 4000000), 400, "%25"},
	} {
		for _, before := range []string{"", "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n", "GET /kv/demo/k HTTP/1.1\r\nHost: x\r\n\r\n"} {
			conn := apitest.Dial(t, addr)
			in := bufio.NewReader(conn)
			if before != "" {
				apitest.Send(t, conn, before)
				apitest.Receive(t, in)
			}
			apitest.Send(t, conn, c.request)
			res := apitest.Receive(t, in)
			rec := httptest.NewRecorder()
			maps.Copy(rec.Header(), res.Header)
			rec.WriteHeader(res.StatusCode)
			if _, err := rec.Body.ReadFrom(res.Body); err != nil {
				t.Fatal(err)
			}
			p := apitest.ProblemOf(t, rec)
			if res.StatusCode != c.status || !strings.Contains(p.Detail, c.cure) || p.Outcome != peer.None || !res.Close {
				t.Errorf("%s after %q: %d %+v", c.name, before, res.StatusCode, p)
			}
		}
	}
	if w.writes.Load() != 0 {
		t.Error("a request that cannot be read changed something")
	}
}

// A value may look like an answer of net/http, wherever in the stream it lies.
func TestValueThatLooksLikeARefusal(t *testing.T) {
	const refusal = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n400 Bad Request"
	w := newSite()
	value := strings.Repeat(refusal, 1000)
	w.put("/kv/b/k", value)
	conn := apitest.Dial(t, w.serve(t, Options{}))
	in := bufio.NewReader(conn)
	for _, field := range []string{"", "TE: trailers\r\n"} {
		apitest.Send(t, conn, "GET /kv/b/k HTTP/1.1\r\nHost: x\r\n"+field+"\r\n")
		rec := httptest.NewRecorder()
		if _, err := rec.Body.ReadFrom(apitest.Receive(t, in).Body); err != nil || rec.Body.String() != value {
			t.Errorf("%d bytes came back, want %d: %v", rec.Body.Len(), len(value), err)
		}
	}
}

// Whatever net/http writes first is passed on or made a problem of the same status.
func FuzzProblemOfServer(f *testing.F) {
	for _, s := range []string{
		"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n400 Bad Request",
		"HTTP/1.1 417 Expectation Failed\r\n\r\n", "HTTP/1.1 204 No Content\r\n", "HTTP/1.1 100 Continue\r\n\r\n", "", "417",
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, answer []byte) {
		p := problemOfServer(answer)
		if p != nil && (p.Detail == "" || !strings.HasPrefix(string(answer), "HTTP/1.1 ") || !strings.Contains(string(answer), strconv.Itoa(p.Status))) {
			t.Fatalf("%q became %+v", answer, p)
		}
	})
}
