package api

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/api/server"
)

// serve runs a real server with the world's handler and returns its address.
func (w *world) serve(t *testing.T, opt server.Options) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := server.New(opt, w.handler)
	done := make(chan error, 1)
	go func() { done <- srv.Serve(l) }()
	t.Cleanup(func() {
		srv.Close()
		if err := <-done; !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			t.Errorf("Serve: %v", err)
		}
	})
	return l.Addr().String()
}

func TestBodies(t *testing.T) {
	const limit = 1 << 20
	w := newWorld(t, Options{})
	addr := w.serve(t, server.Options{})
	put := func(head, body string) int {
		t.Helper()
		c := apitest.Dial(t, addr)
		apitest.Send(t, c, "PUT /kv/b/k HTTP/1.1\r\nHost: x\r\n"+head+"\r\n")
		go func() { _, _ = io.WriteString(c, body) }() // the server need not read it all
		return apitest.Receive(t, bufio.NewReader(c)).StatusCode
	}
	length := func(n int) string { return fmt.Sprintf("Content-Length: %d\r\n", n) }
	for name, c := range map[string]struct {
		head, body string
		want       int
		value      int // bytes stored
	}{
		"absent":           {"", "", 204, 0},
		"empty":            {length(0), "", 204, 0},
		"small":            {length(5), "hello", 204, 5},
		"just fits":        {length(limit), strings.Repeat("x", limit), 204, limit},
		"one too many":     {length(limit + 1), strings.Repeat("x", limit+1), 413, -1},
		"10 MiB":           {length(10 << 20), strings.Repeat("x", 10<<20), 413, -1},
		"chunked":          {"Transfer-Encoding: chunked\r\n", "5\r\nhello\r\n6\r\n world\r\n0\r\n\r\n", 204, 11},
		"chunked, empty":   {"Transfer-Encoding: chunked\r\n", "0\r\n\r\n", 204, 0},
		"chunked, broken":  {"Transfer-Encoding: chunked\r\n", "zz\r\n", 400, -1},
		"chunked, 10 MiB":  {"Transfer-Encoding: chunked\r\n", "a00000\r\n" + strings.Repeat("x", 10<<20) + "\r\n0\r\n\r\n", 413, -1},
		"announced, large": {length(10<<20) + "Expect: 100-continue\r\n", "", 413, -1},
	} {
		before := w.kv.written()
		if got := put(c.head, c.body); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
		if stored := w.kv.written() > before; stored != (c.want == 204) {
			t.Errorf("%s: stored %v", name, stored)
		} else if stored && len(w.kv.lastPut().Write.Value) != c.value {
			t.Errorf("%s: %d bytes stored", name, len(w.kv.lastPut().Write.Value))
		}
		w.want(204, "DELETE", "/kv/b/k", "")
	}
	c := apitest.Dial(t, addr)
	r := bufio.NewReader(c)
	apitest.Send(t, c, "PUT /kv/b/k HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\n")
	if res := apitest.Receive(t, r); res.StatusCode != 100 {
		t.Fatalf("announced: %d, want 100", res.StatusCode)
	}
	apitest.Send(t, c, "hello")
	if res := apitest.Receive(t, r); res.StatusCode != 204 {
		t.Errorf("after 100: %d", res.StatusCode)
	}
}

func TestSlowSenders(t *testing.T) {
	const most = 400 * time.Millisecond
	w := newWorld(t, Options{BodyTimeout: most})
	addr := w.serve(t, server.Options{HeaderTimeout: most, IdleTimeout: most})
	var wg sync.WaitGroup
	for name, c := range map[string]struct{ text, want string }{
		"header":      {"PUT /kv/b/k HTTP/1.1\r\nHo", ""},
		"nothing":     {"", ""},
		"body":        {"PUT /kv/b/k HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nhe", " 408 "},
		"big body":    {"PUT /kv/b/k HTTP/1.1\r\nHost: x\r\nContent-Length: 500000\r\n\r\nhe", " 408 "},
		"unread body": {"PUT /kv/b/k?w=0 HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nhe", " 400 "},
		"idle":        {"GET /livez HTTP/1.1\r\nHost: x\r\n\r\n", " 200 "},
		"batch":       {"POST /batch HTTP/1.1\r\nHost: x\r\nContent-Length: 500\r\n\r\n{", `"status":408`},
	} {
		conn := apitest.Dial(t, addr)
		apitest.Send(t, conn, c.text)
		wg.Go(func() {
			answer, err := io.ReadAll(conn) // until the server closes
			if err != nil {
				t.Errorf("%s: the server keeps a slow sender: %v", name, err)
			}
			if !strings.Contains(string(answer), c.want) {
				t.Errorf("%s: answered %q", name, answer)
			}
		})
	}
	wg.Wait()
	if w.kv.written() != 0 {
		t.Error("half a value was stored")
	}
	if n := w.flight(); n != 0 {
		t.Errorf("%d requests in flight for ever", n)
	}
}

// A body that came in time leaves no deadline behind that would cut the work off.
func TestWorkLongerThanTheBodyTimeout(t *testing.T) {
	opt := Options{BodyTimeout: 50 * time.Millisecond, GoneGrace: time.Millisecond}
	w := newWorld(t, opt)
	addr := w.serve(t, server.Options{})
	w.kv.block = func(ctx context.Context) {
		select {
		case <-ctx.Done():
		case <-time.After(200 * time.Millisecond):
		}
	}
	for _, head := range []string{"Content-Length: 5\r\n\r\nhello", "Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n"} {
		c := apitest.Dial(t, addr)
		apitest.Send(t, c, "PUT /kv/b/k HTTP/1.1\r\nHost: x\r\n"+head)
		if res := apitest.Receive(t, bufio.NewReader(c)); res.StatusCode != 204 {
			t.Errorf("%q: %d", head, res.StatusCode)
		}
	}
	c := apitest.Dial(t, addr)
	apitest.Send(t, c, "POST /batch HTTP/1.1\r\nHost: x\r\nContent-Length: 38\r\n\r\n"+`{"op":"get","bucket":"b","key":"none"}`)
	body, _ := io.ReadAll(apitest.Receive(t, bufio.NewReader(c)).Body)
	if !bytes.Contains(body, []byte(`"status":404`)) {
		t.Errorf("batch: %s", body)
	}
}

// A client that looks for an answer only after it has sent everything is told what was wrong.
func TestTooLargeSentWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the node reads on for a limited time, which a busy machine could use up
		listener, srv := apitest.NewPipes(), server.New(server.Options{}, newWorld(t, Options{}).handler)
		go srv.Serve(listener)
		defer srv.Close()
		c := listener.Dial()
		defer c.Close()
		r := bufio.NewReader(c)
		for range 2 {
			apitest.Send(t, c, "PUT /kv/b/k HTTP/1.1\r\nHost: x\r\nContent-Length: 10485760\r\n\r\n"+strings.Repeat("x", 10<<20))
			if res := apitest.Receive(t, r); res.StatusCode != 413 {
				t.Errorf("%d, want 413", res.StatusCode)
			}
		}
		apitest.Send(t, c, "PUT /kv/b/k HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\na00000\r\n"+strings.Repeat("x", 10<<20)+"\r\n0\r\n\r\n")
		if res := apitest.Receive(t, r); res.StatusCode != 413 {
			t.Errorf("chunked: %d, want 413", res.StatusCode)
		}
		apitest.Send(t, c, "PUT /kv/b/k HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nv")
		if res := apitest.Receive(t, r); res.StatusCode != 204 {
			t.Errorf("the next request on the connection: %d", res.StatusCode)
		}
	})
}

// A client that closes its sending side after the request, as nc -N does, is answered.
func TestHalfClosed(t *testing.T) {
	w := newWorld(t, Options{})
	addr := w.serve(t, server.Options{})
	w.kv.block = func(ctx context.Context) {
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond): // the end of the connection is seen meanwhile
		}
	}
	for text, want := range map[string]string{
		"PUT /kv/b/k HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nhello":                                        " 204 ",
		"GET /kv/b/none HTTP/1.1\r\nHost: x\r\n\r\n":                                                               " 404 ",
		"POST /batch HTTP/1.1\r\nHost: x\r\nContent-Length: 38\r\n\r\n" + `{"op":"get","bucket":"b","key":"none"}`: `"status":404`,
		"PUT /kv/b/half HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nhe":                                        " 400 ",
	} {
		c := apitest.Dial(t, addr)
		apitest.Send(t, c, text)
		if err := c.CloseWrite(); err != nil {
			t.Fatal(err)
		}
		answer, err := io.ReadAll(c)
		if err != nil || !strings.Contains(string(answer), want) {
			t.Errorf("%q: %v, answered %q", text, err, answer)
		}
	}
	if w.kv.written() != 1 {
		t.Errorf("%d writes, want 1", w.kv.written())
	}
}

// The work for a client that went away ends soon, and long before its timeout.
func TestClientGone(t *testing.T) {
	opt := Options{GoneGrace: 10 * time.Millisecond}
	w := newWorld(t, opt)
	addr := w.serve(t, server.Options{})
	entered, left := make(chan struct{}), make(chan struct{})
	w.kv.block = func(ctx context.Context) {
		close(entered)
		<-ctx.Done()
		close(left)
	}
	c := apitest.Dial(t, addr)
	apitest.Send(t, c, "GET /kv/b/k?timeout=60s HTTP/1.1\r\nHost: x\r\n\r\n")
	<-entered
	c.Close()
	select {
	case <-left:
	case <-time.After(10 * time.Second):
		t.Fatal("still working for a client that is gone")
	}
}

func TestTimeoutParameter(t *testing.T) {
	w := newWorld(t, Options{})
	w.kv.block = func(ctx context.Context) { <-ctx.Done() }
	problemOf(t, w.want(504, "GET", "/kv/b/k?timeout=10ms", ""))
	if p := problemOf(t, w.want(504, "PUT", "/kv/b/k?timeout=10ms", "v")); p.Outcome != "indeterminate" {
		t.Errorf("%+v", p)
	}
}
