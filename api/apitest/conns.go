package apitest

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/api/web"
)

// Pipes is a listener in memory.
type Pipes struct {
	conns  chan net.Conn
	closed chan struct{}
}

// NewPipes returns a listener without connections.
func NewPipes() *Pipes { return &Pipes{make(chan net.Conn), make(chan struct{})} }

// Dial connects to the listener.
func (p *Pipes) Dial() net.Conn {
	client, server := net.Pipe()
	p.conns <- server
	return client
}

// Accept waits for a dial.
func (p *Pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close ends Accept.
func (p *Pipes) Close() error { close(p.closed); return nil }

// Addr returns an empty address.
func (p *Pipes) Addr() net.Addr { return &net.TCPAddr{} }

// Connect is Dial for Keys.Caller.
func (p *Pipes) Connect() (net.Conn, error) { return p.Dial(), nil }

// Dial connects to a server until the test ends.
func Dial(t *testing.T, addr string) *net.TCPConn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(15 * time.Second)) // so that a failing test ends
	return c.(*net.TCPConn)
}

// Send writes text to a connection.
func Send(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
}

// Receive reads one whole answer.
func Receive(t *testing.T, r *bufio.Reader) *http.Response {
	t.Helper()
	res, err := http.ReadResponse(r, nil)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	res.Body = io.NopCloser(bytes.NewReader(body))
	return res
}

// Listen listens on a free port of this machine.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// ProblemOf returns the problem document of an answer, and checks its form.
func ProblemOf(t testing.TB, res *httptest.ResponseRecorder) web.Problem {
	t.Helper()
	if got := res.Header().Get("Content-Type"); got != "application/problem+json" {
		t.Fatalf("%d came as %q: %s", res.Code, got, res.Body)
	}
	var p web.Problem
	if err := json.Unmarshal(res.Body.Bytes(), &p); err != nil {
		t.Fatal(err)
	}
	if p.Status != res.Code || p.Type == "" || p.Title == "" {
		t.Fatalf("problem of %d: %s", res.Code, res.Body)
	}
	return p
}
