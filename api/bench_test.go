package api

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/server"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// discard is an answer that nobody reads.
type discard struct {
	h    http.Header
	code int
}

func (d *discard) Header() http.Header         { return d.h }
func (d *discard) Write(b []byte) (int, error) { return len(b), nil }
func (d *discard) WriteHeader(code int)        { d.code = code }

// operations are the requests whose cost is watched, without net/http's part.
func operations(t testing.TB) map[string]func() {
	w := newWorld(t, Options{})
	value := bytes.Repeat([]byte("v"), 1024)
	w.want(http.StatusOK, "PUT", "/buckets/b", `{"conflict":"lww"}`, "Content-Type", "application/json")
	w.put("/kv/b/k?w=2", string(value), "Content-Type", "application/octet-stream")
	get := httptest.NewRequest("GET", "/kv/b/k?r=1", nil)
	put := httptest.NewRequest("PUT", "/kv/b/k?w=2", strings.NewReader("x"))
	put.ContentLength = int64(len(value))
	put.Header.Set("Content-Type", "application/octet-stream")
	body := bytes.NewReader(value)
	do := func(r *http.Request, want int) {
		d := &discard{h: make(http.Header, 16)}
		w.handler.ServeHTTP(d, r)
		if d.code != want {
			t.Fatalf("%s: %d", r.Method, d.code)
		}
	}
	return map[string]func(){
		"get": func() {
			w.kv.gets = w.kv.gets[:0]
			do(get, http.StatusOK)
		},
		"put": func() {
			w.kv.puts = w.kv.puts[:0]
			body.Reset(value)
			put.Body = io.NopCloser(body)
			do(put, http.StatusNoContent)
		},
	}
}

// BenchmarkHandler is routing, parameters and headers, over a cluster in memory.
func BenchmarkHandler(b *testing.B) {
	for name, do := range operations(b) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				do()
			}
		})
	}
}

// BenchmarkConnection is a request and its answer over a kept-alive connection, with the work of net/http's client: by HTTP/1.1,
// by the same over TLS, and by HTTP/2.
func BenchmarkConnection(b *testing.B) {
	w, k := newWorld(b, Options{}), apitest.NewKeys(b)
	w.want(http.StatusOK, "PUT", "/buckets/b", `{"conflict":"lww"}`, "Content-Type", "application/json")
	value := strings.Repeat("v", 1024)
	w.put("/kv/b/k", value)
	plain, secure := apitest.Listen(b), apitest.Listen(b)
	srv := server.New(server.Options{}, w.handler)
	go srv.Serve(plain)
	go srv.ServeTLS(secure, k.Server.Config())
	b.Cleanup(func() { srv.Close() })
	for _, c := range []struct {
		name, scheme string
		version      int
		to           net.Listener
	}{{"http", "http", 1, plain}, {"https1", "https", 1, secure}, {"https2", "https", 2, secure}} {
		client := k.Caller(c.version, func() (net.Conn, error) { return net.Dial("tcp", c.to.Addr().String()) })
		for _, method := range []string{http.MethodGet, http.MethodPut} {
			b.Run(strings.ToLower(method)+"/"+c.name, func(b *testing.B) {
				for b.Loop() {
					w.kv.gets, w.kv.puts = w.kv.gets[:0], w.kv.puts[:0]
					r, err := http.NewRequest(method, c.scheme+"://localhost/kv/b/k", nil)
					if err != nil {
						b.Fatal(err)
					}
					if method == http.MethodPut {
						r.Body, r.ContentLength = io.NopCloser(strings.NewReader(value)), int64(len(value))
					}
					res, err := client.Do(r)
					if err != nil || res.StatusCode >= 300 {
						b.Fatal(res, err)
					}
					_, _ = io.Copy(io.Discard, res.Body)
					res.Body.Close()
				}
			})
		}
	}
}

// What a request may allocate in the handler, the fakes' part included. It does not depend on the machine. A new
// figure that is lower belongs here; a higher one needs a reason.
func TestAllocationsOfARequest(t *testing.T) {
	tier.SkipRace(t, "the detector allocates")
	do := operations(t)
	for name, most := range map[string]float64{"get": 44, "put": 48} {
		if got := testing.AllocsPerRun(500, do[name]); got > most {
			t.Errorf("%s: %.0f allocations, at most %.0f", name, got, most)
		}
	}
}

// permits are checks of the right to a route, with and without credentials.
func permits(t testing.TB) map[string]func() {
	out := map[string]func(){}
	for name, c := range map[string]struct {
		required bool
		letter   rune
	}{"open": {false, '-'}, "token": {true, 'r'}, "operator": {true, 'O'}} {
		w := newWorld(t, Options{Required: c.required})
		r := httptest.NewRequest("GET", "/kv/b/k", nil)
		if c.letter != '-' {
			r.Header.Set("Authorization", "Bearer "+w.credentials()[c.letter])
		}
		r.SetPathValue("bucket", "b")
		rec := &recorder{}
		out[name] = func() {
			if p := w.handler.api.permit(&routes[0], rec, r); p != nil {
				t.Fatal(p)
			}
		}
	}
	return out
}

// BenchmarkPermit is what credentials cost a request.
func BenchmarkPermit(b *testing.B) {
	for name, do := range permits(b) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				do()
			}
		})
	}
}

func TestAllocationsOfAPermit(t *testing.T) {
	tier.SkipRace(t, "the detector allocates")
	do := permits(t)
	for name, most := range map[string]float64{"open": 0, "token": 2} {
		if got := testing.AllocsPerRun(500, do[name]); got > most {
			t.Errorf("%s: %.0f allocations, at most %.0f", name, got, most)
		}
	}
}
