package api

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/server"
	"github.com/dunlindb/dunlin/internal/limits/admission"
)

// busyWorld has one slot, which a request holds until the returned function is called.
func busyWorld(t *testing.T) (w *world, release func()) {
	w = newWorld(t, Options{MaxInFlight: 1})
	held := make(chan struct{})
	w.kv.block = func(context.Context) { <-held }
	go w.do("GET", "/kv/b/held?timeout=60s", "")
	synctest.Wait()
	w.kv.block = nil
	return w, func() { close(held); synctest.Wait() }
}

func TestMoreRequestsThanSlotsAreAllServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{MaxInFlight: 2})
		w.kv.block = func(context.Context) { time.Sleep(time.Millisecond) }
		answers := make(chan int, 1000)
		for i := range cap(answers) {
			go func() {
				r := httptest.NewRequest("PUT", fmt.Sprintf("/kv/b/k%d", i), strings.NewReader("v"))
				rec := httptest.NewRecorder()
				w.handler.ServeHTTP(rec, r)
				answers <- rec.Code
			}()
		}
		for range cap(answers) {
			if code := <-answers; code != http.StatusNoContent {
				t.Fatalf("a request that had to wait: %d", code)
			}
		}
	})
}

func TestAFullQueueRefusesInASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, release := busyWorld(t)
		for range admission.MaxWaiting / 2 {
			go w.do("GET", "/kv/b/none?timeout=60s", "")
			go w.do("DELETE", "/kv/b/none?timeout=60s", "")
		}
		synctest.Wait()
		start := time.Now()
		for _, c := range []struct{ method, path, outcome string }{
			{"GET", "/kv/b/k", ""}, {"PUT", "/kv/b/k", "none"}, {"POST", "/kv/b", "none"}, {"DELETE", "/kv/b", "none"}, {"GET", "/changes/b", ""},
		} {
			body := &unreadBody{}
			r := httptest.NewRequest(c.method, c.path, body)
			res := httptest.NewRecorder()
			w.handler.ServeHTTP(res, r)
			if p := problemOf(t, res); res.Code != 503 || string(p.Outcome) != c.outcome || !strings.HasSuffix(p.Type, ":overloaded") || !p.Retryable {
				t.Errorf("%s %s: %s", c.method, c.path, res.Body)
			}
			if res.Header().Get("Retry-After") == "" || body.read {
				t.Errorf("%s %s: %v, body read: %v", c.method, c.path, res.Header(), body.read)
			}
		}
		for _, path := range []string{"/livez", "/readyz", "/cluster/members"} {
			w.want(200, "GET", path, "")
		}
		metrics := w.want(200, "GET", "/metrics", "").Body.String()
		for _, line := range []string{"dunlin_http_in_flight 1", "dunlin_http_waiting 4096", "dunlin_http_refused_total 5"} {
			if !strings.Contains(metrics, "\n"+line+"\n") {
				t.Errorf("no %s", line)
			}
		}
		if took := time.Since(start); took != 5*time.Second {
			t.Errorf("five refusals and what needs no slot took %s", took)
		}
		release()
		w.put("/kv/b/k", "v")
	})
}

type unreadBody struct{ read bool }

func (b *unreadBody) Read([]byte) (int, error) { b.read = true; return 0, io.EOF }

func TestTheWaitIsPartOfTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, release := busyWorld(t)
		for query, most := range map[string]time.Duration{"": 3750 * time.Millisecond, "?timeout=400ms": 300 * time.Millisecond, "?timeout=x": 3750 * time.Millisecond} {
			start := time.Now()
			w.want(503, "PUT", "/kv/b/k"+query, "v")
			if took := time.Since(start); took != most {
				t.Errorf("%q: refused after %s, want %s", query, took, most)
			}
		}
		w.kv.block = func(ctx context.Context) { <-ctx.Done() }
		start := time.Now()
		go func() { time.Sleep(2 * time.Second); release() }()
		w.want(504, "GET", "/kv/b/k", "")
		if took := time.Since(start); took != 5*time.Second {
			t.Errorf("a request with a timeout of 5s was answered after %s", took)
		}
	})
}

func TestRequestsOfClientsThatHaveGoneAreNotDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, release := busyWorld(t)
		listener, srv := apitest.NewPipes(), server.New(server.Options{}, w.handler)
		go srv.Serve(listener)
		defer srv.Close()
		put := func(key, value string) net.Conn {
			c := listener.Dial()
			go fmt.Fprintf(c, "PUT /kv/b/%s?timeout=60s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", key, len(value), value)
			synctest.Wait()
			return c
		}
		gone, small, large := put("gone", "hello"), put("small", "hello"), put("large", strings.Repeat("x", 100_000))
		gone.Close()
		time.Sleep(40 * time.Second) // longer than a body may take
		release()
		for name, c := range map[string]net.Conn{"small": small, "large": large} {
			if res := apitest.Receive(t, bufio.NewReader(c)); res.StatusCode != 204 {
				t.Errorf("a client that waited with a %s value: %d", name, res.StatusCode)
			}
		}
		w.want(404, "GET", "/kv/b/gone", "")
	})
}
