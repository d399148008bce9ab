//go:build linux || darwin

package server

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/internal/freeze"
)

const write = "PUT /k HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n"

// begun starts a server, with TLS if k is not nil, and sends it the text. It returns while the handler holds the request.
func begun(t testing.TB, k *apitest.Keys, text string) (s *Server, client *net.TCPConn, request context.Context) {
	t.Helper()
	requests, l := make(chan context.Context), apitest.Listen(t)
	s = New(Options{}, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		requests <- r.Context()
		<-t.Context().Done()
	}))
	t.Cleanup(func() { s.Close() })
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	client = conn.(*net.TCPConn)
	t.Cleanup(func() { client.Close() })
	if k == nil {
		go s.Serve(l)
	} else {
		go s.ServeTLS(l, k.Server.Config())
		config := k.Client.Clone()
		config.ServerName = "localhost"
		conn = tls.Client(conn, config)
	}
	if _, err := io.WriteString(conn, text); err != nil {
		t.Fatal(err)
	}
	return s, client, <-requests
}

// awaitEnd waits until the server's kernel knows that the client has closed its side.
func awaitEnd(request context.Context) {
	for c := request.Value(callerKey{}).(*caller); c.state() == (socketState{}); {
		runtime.Gosched()
	}
}

func TestAbandoned(t *testing.T) {
	reset := func(c *net.TCPConn) error { _ = c.SetLinger(0); return c.Close() }
	closed, halfClosed := (*net.TCPConn).Close, (*net.TCPConn).CloseWrite
	for name, c := range map[string]struct {
		keys   *apitest.Keys
		leave  func(*net.TCPConn) error // nil: the client waits
		frozen bool
		want   bool
	}{
		"waits":                       {},
		"waits through a freeze":      {frozen: true},
		"closed":                      {leave: closed, want: true},
		"reset":                       {leave: reset, want: true},
		"half closed":                 {leave: halfClosed},
		"half closed during a freeze": {leave: halfClosed, frozen: true, want: true},
		"TLS, waits through a freeze": {keys: apitest.NewKeys(t), frozen: true},
		"TLS, closed":                 {keys: apitest.NewKeys(t), leave: closed, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			s, client, request := begun(t, c.keys, write)
			if c.leave != nil {
				if err := c.leave(client); err != nil {
					t.Fatal(err)
				}
				awaitEnd(request)
			}
			if c.frozen {
				s.freezes.Simulate()
			}
			for _, sending := range []bool{false, true} {
				if got := Abandoned(request, sending); got != c.want {
					t.Errorf("sending %v: abandoned is %v", sending, got)
				}
			}
		})
	}
}

// The client of a frozen node gives up a batch that does not fit into the node's socket. The end of the connection waits behind the rest.
func TestAbandonedBehindALargeBody(t *testing.T) {
	s, client, request := begun(t, nil, "POST /batch HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000000\r\n\r\n")
	for chunk, err := make([]byte, 1<<20), error(nil); err == nil; _, err = client.Write(chunk) {
		_ = client.SetWriteDeadline(time.Now().Add(50 * time.Millisecond))
	}
	client.Close()
	s.freezes.Simulate()
	if !Abandoned(request, true) {
		t.Error("the batch would be done")
	}
}

// After a freeze, the server reads an HTTP/2 request, and a moment later the frame that cancels it. The connection stays open.
func TestAbandonedStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, pipes, verdicts := apitest.NewKeys(t), apitest.NewPipes(), make(chan bool, 1)
		s := New(Options{}, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { verdicts <- Abandoned(r.Context(), false) }))
		go s.ServeTLS(pipes, k.Server.Config())
		defer s.Close()
		c := k.Caller(2, pipes.Connect)
		for _, patience := range []time.Duration{freeze.Hold / 2, time.Minute} {
			s.freezes.Simulate()
			c.Timeout = patience
			res, err := c.Post("https://localhost/k", "text/plain", strings.NewReader("v"))
			if err == nil {
				res.Body.Close()
			}
			if got := <-verdicts; got != (patience < freeze.Hold) {
				t.Errorf("a client that waits %s: abandoned is %v; %v", patience, got, err)
			}
		}
	})
}

// BenchmarkAbandoned is what the check adds to each write of a client that waits.
func BenchmarkAbandoned(b *testing.B) {
	_, _, request := begun(b, nil, write)
	b.ReportAllocs()
	for b.Loop() {
		if Abandoned(request, false) {
			b.Fatal("the client waits")
		}
	}
}
