//go:build linux || darwin

package api

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/server"
)

func rawRequest(line, body string) string {
	return fmt.Sprintf("%s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", line, len(body), body)
}

// serveHeld runs a server whose handler gets each request only after the channel held is closed. done gets one for each request.
func (w *world) serveHeld(t *testing.T, held <-chan struct{}) (addr string, done <-chan struct{}) {
	ended := make(chan struct{}, 16)
	l := apitest.Listen(t)
	srv := server.New(server.Options{}, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		<-held
		w.handler.ServeHTTP(rw, r)
		ended <- struct{}{}
	}))
	go srv.Serve(l)
	t.Cleanup(func() { srv.Close() })
	return l.Addr().String(), ended
}

func (w *world) wantAbandoned(n int) {
	w.t.Helper()
	if want := fmt.Sprintf("dunlin_http_abandoned_writes_total %d\n", n); !strings.Contains(w.want(200, "GET", "/metrics", "").Body.String(), want) {
		w.t.Errorf("the metrics lack %q", want)
	}
}

// The client sends a write and closes the connection. Only then does the node get to it.
func TestAbandonedWritesAreNotDone(t *testing.T) {
	const line = `{"op":"put","bucket":"b","key":"k","value":"v"}` + "\n"
	put := rawRequest("PUT /kv/b/k", "v")
	for name, text := range map[string]string{
		"put":       put,
		"HTTP/1.0":  strings.Replace(put, "1.1", "1.0", 1),
		"delete":    rawRequest("DELETE /kv/b/k", ""),
		"fresh key": rawRequest("POST /kv/b", "v"),
		"pipelined": put + put + put, // the refusal cannot be sent, which ends the connection
		"batch":     rawRequest("POST /batch", line),
		"bucket":    rawRequest("PUT /buckets/b", `{"conflict":"lww"}`),
		"drop":      rawRequest("DELETE /buckets/b", ""),
		"repair":    rawRequest("POST /cluster/repair", ""),
		"members":   rawRequest("POST /cluster/leave/n2", ""),
	} {
		t.Run(name, func(t *testing.T) {
			w, held := newWorld(t, Options{}), make(chan struct{})
			addr, done := w.serveHeld(t, held)
			conn := apitest.Dial(t, addr)
			apitest.Send(t, conn, text)
			conn.Close()
			close(held)
			<-done
			if w.kv.written() != 0 || len(w.Buckets.Names()) != 0 || len(w.Membership.Applied) != 0 {
				t.Error("the write was done")
			}
			w.wantAbandoned(1)
		})
	}
}

// A client that has closed only its sending side gets the bytes that it would get otherwise.
func TestHalfClosedBeforeTheWriteBegins(t *testing.T) {
	w, held := newWorld(t, Options{}), make(chan struct{})
	addr, _ := w.serveHeld(t, held)
	conn := apitest.Dial(t, addr)
	put := rawRequest("PUT /kv/b/k", "v")
	apitest.Send(t, conn, put+put+strings.Replace(put, "1.1", "1.0", 1))
	if err := conn.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	close(held)
	answers := bufio.NewReader(conn)
	for _, proto := range []string{"HTTP/1.1", "HTTP/1.1", "HTTP/1.0"} {
		if res := apitest.Receive(t, answers); res.StatusCode != 204 || res.Proto != proto {
			t.Errorf("%s %d, want %s 204", res.Proto, res.StatusCode, proto)
		}
	}
	if rest, err := io.ReadAll(answers); len(rest) > 0 || err != nil || w.kv.written() != 3 {
		t.Errorf("%d writes, and after the answers %q, %v", w.kv.written(), rest, err)
	}
	w.wantAbandoned(0)
}

func TestWriteAbandonedInTheQueue(t *testing.T) {
	w, held := newWorld(t, Options{MaxInFlight: 1}), make(chan struct{})
	close(held)
	addr, done := w.serveHeld(t, held)
	working, goOn := make(chan struct{}, 2), make(chan struct{})
	w.kv.block = func(context.Context) { working <- struct{}{}; <-goOn }
	apitest.Send(t, apitest.Dial(t, addr), rawRequest("GET /kv/b/k?timeout=60s", ""))
	<-working
	conn := apitest.Dial(t, addr)
	apitest.Send(t, conn, rawRequest("PUT /kv/b/k?timeout=60s", "v"))
	for w.handler.api.admission.Waiting() == 0 {
		runtime.Gosched()
	}
	conn.Close()
	close(goOn)
	<-done
	<-done
	if w.kv.written() != 0 {
		t.Error("the write was done")
	}
	w.wantAbandoned(1)
}
