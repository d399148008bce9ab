package clients

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/testlab"
)

// refusalDetail marks the errors that a front has made up.
const refusalDetail = "a front refuses"

// front is a faulty listener before a node.
type front struct {
	url      string
	requests atomic.Int64 // without probes
	running  atomic.Int64 // of these
	conns    atomic.Int64 // that are open
}

// exchange is a request at a front. The front's rule ends it with one of its methods.
type exchange struct {
	w    http.ResponseWriter
	r    *http.Request
	node http.Handler
	nth  int64 // among the requests of the front, from 1 on; 0 for a probe
}

func newFront(t *testing.T, node string, rule func(exchange)) *front {
	return startFront(t, node, rule, (*httptest.Server).Start)
}

func startFront(t *testing.T, node string, rule func(exchange), start func(*httptest.Server)) *front {
	target, err := url.Parse(node)
	must(t, err)
	transport := &http.Transport{DisableCompression: true, DisableKeepAlives: true} // so it never resends a request by itself
	proxy := &httputil.ReverseProxy{
		Transport:    transport,
		Rewrite:      func(r *httputil.ProxyRequest) { r.SetURL(target) },
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}
	f := &front{}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x := exchange{w: w, r: r, node: proxy}
		if r.URL.Path != "/readyz" {
			x.nth = f.requests.Add(1)
			f.running.Add(1)
			defer f.running.Add(-1)
		}
		rule(x)
	}))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			f.conns.Add(1)
		case http.StateClosed, http.StateHijacked:
			f.conns.Add(-1)
		}
	}
	server.Config.ErrorLog = log.New(io.Discard, "", 0) // of handshakes that a client has abandoned
	start(server)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	f.url = server.URL
	return f
}

// idle returns an error while a request is under way.
func (f *front) idle(context.Context) error {
	if n := f.running.Load(); n > 0 {
		return fmt.Errorf("%d requests are under way", n)
	}
	return nil
}

// fronts are the listeners before the nodes of a cluster.
type fronts []*front

func newFronts(t *testing.T, nodes []string, rule func(exchange)) (all fronts) {
	for _, node := range nodes {
		all = append(all, newFront(t, node, rule))
	}
	return all
}

func (all fronts) urls() (urls []string) {
	for _, f := range all {
		urls = append(urls, f.url)
	}
	return urls
}

func (all fronts) requests() (n int64) {
	for _, f := range all {
		n += f.requests.Load()
	}
	return n
}

func (x exchange) probe() bool { return x.nth == 0 }

func (x exchange) pass() { x.node.ServeHTTP(x.w, x.r) }

// ask has the node run the request, and holds its answer back.
func (x exchange) ask() *http.Response {
	recorder := httptest.NewRecorder()
	x.node.ServeHTTP(recorder, x.r)
	resp := recorder.Result()
	resp.ContentLength = int64(recorder.Body.Len())
	return resp
}

func (x exchange) answer(resp *http.Response) {
	for name, values := range resp.Header {
		x.w.Header()[name] = values
	}
	x.w.WriteHeader(resp.StatusCode)
	_, _ = io.Copy(x.w, resp.Body) // the client may have left
}

// stall sends half of the node's answer, and then nothing until the client hangs up.
func (x exchange) stall() { x.half(func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) }) }

// lose sends half of the node's answer, runs meanwhile, and closes the connection.
func (x exchange) lose(meanwhile func()) { x.half(func(net.Conn) { meanwhile() }) }

func (x exchange) half(then func(net.Conn)) {
	half, _ := testlab.Half(x.ask()) // it reads from memory
	conn, _, err := http.NewResponseController(x.w).Hijack()
	if err != nil {
		return // the client has left
	}
	defer conn.Close()
	_, _ = conn.Write(half)
	then(conn)
}

// refuse answers as a node that has stored nothing.
func (x exchange) refuse(status int, kind string) {
	x.w.Header().Set("Content-Type", "application/problem+json")
	x.w.Header().Set("Dunlin-Node", "front")
	x.w.WriteHeader(status)
	fmt.Fprintf(x.w, `{"type":"urn:dunlin:problem:%s","status":%d,"detail":%q,"retryable":true,"outcome":"none"}`,
		kind, status, refusalDetail)
}

// ready answers a probe without the node, which may be slow on a busy machine.
func (x exchange) ready() { x.w.WriteHeader(http.StatusOK) }
