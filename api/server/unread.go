package server

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/api/web"
)

// answerUnread makes a server answer unreadable requests with problems, on the connections of an answeredListener. net/http refuses
// such requests in plain text, without calling a handler. Call answerUnread once, after setting the server's ConnState.
func answerUnread(s *http.Server) {
	next := s.ConnState
	s.ConnState = func(c net.Conn, state http.ConnState) {
		if own, ok := c.(*answeredConn); ok {
			own.mu.Lock()
			own.first = true // the state never changes within an answer
			own.mu.Unlock()
			c = own.Conn
		}
		next(c, state)
	}
}

type answeredListener struct{ net.Listener }

// Accept waits for a connection.
func (l *answeredListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &answeredConn{Conn: c}, nil
}

// answeredConn replaces net/http's own refusals by problems.
type answeredConn struct {
	net.Conn

	mu    sync.Mutex
	first bool // the next Write begins the answer to a request
	early bool // beginAnswer has sent the first byte of the next Write
}

// beginAnswer sends the byte with which every answer begins, unless the present answer has begun. It reports whether it did so.
func (c *answeredConn) beginAnswer() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.first {
		return false
	}
	c.first, c.early = false, true
	_, _ = c.Conn.Write([]byte{'H'}) // after an error, the rest of the answer fails as well
	return true
}

// Write passes a handler's answer on unchanged.
func (c *answeredConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	first, early := c.first, c.early
	c.first, c.early = false, false
	c.mu.Unlock()
	if early { // net/http writes no empty b
		n, err := c.Conn.Write(b[1:])
		return n + 1, err
	}
	if first {
		if p := problemOfServer(b); p != nil {
			return len(b), c.refuse(p)
		}
	}
	return c.Conn.Write(b)
}

// afterRefusal is how long a client may go on sending after a refusal. A connection that is closed earlier is reset, and the
// refusal lost.
const afterRefusal = 500 * time.Millisecond

// refuse answers, and ends the connection, which net/http closes next.
func (c *answeredConn) refuse(p *web.Problem) error {
	h := http.Header{"Connection": {"close"}, "X-Content-Type-Options": {"nosniff"}, "Date": {time.Now().UTC().Format(http.TimeFormat)}}
	p.SetHeader(h)
	body := web.JSONLine(p.NothingStored())
	h.Set("Content-Length", strconv.Itoa(len(body)))
	var out bytes.Buffer
	fmt.Fprintf(&out, "HTTP/1.1 %d %s\r\n", p.Status, http.StatusText(p.Status))
	_ = h.Write(&out) // a buffer takes everything
	out.WriteString("\r\n")
	out.Write(body)
	if _, err := c.Conn.Write(out.Bytes()); err != nil {
		return err
	}
	_ = c.CloseWrite()
	_ = c.SetReadDeadline(time.Now().Add(afterRefusal))
	_, _ = io.Copy(io.Discard, c.Conn)
	return nil
}

// CloseWrite half-closes, which net/http does before it drops a client that still sends.
func (c *answeredConn) CloseWrite() error { return closeWrite(c.Conn) }

// problemOfServer returns the problem for a refusal that net/http wrote itself. For a handler's answer it returns nil.
func problemOfServer(answer []byte) *web.Problem {
	if !bytes.HasPrefix(answer, []byte("HTTP/1.1 4")) && !bytes.HasPrefix(answer, []byte("HTTP/1.1 5")) {
		return nil
	}
	line, rest, _ := strings.Cut(string(answer[:min(len(answer), 512)]), "\r\n")
	line, isAnswer := strings.CutPrefix(line, "HTTP/1.1 ")
	status, reason, _ := strings.Cut(line, " ")
	code, err := strconv.Atoi(status)
	// No handler here answers 417, or begins with these two fields.
	if !isAnswer || err != nil || code != http.StatusExpectationFailed &&
		!strings.HasPrefix(rest, "Content-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n") {
		return nil
	}
	switch _, cause, _ := strings.Cut(reason, ": "); {
	case code == http.StatusRequestHeaderFieldsTooLarge:
		return web.NewProblem(code, "header-too-large", fmt.Sprintf("the path and the header fields have more than %d KiB; send fewer or shorter ones", maxHeader>>10))
	case code == http.StatusExpectationFailed:
		return web.NewProblem(code, "expectation", "the only Expect that is known here is 100-continue; leave the field out")
	case code == http.StatusNotImplemented:
		return web.NewProblem(code, "not-implemented", "the only Transfer-Encoding that is read here is chunked; send a packed value with Content-Encoding")
	case cause != "":
		return web.NewProblem(code, "request", cause)
	default:
		return web.NewProblem(code, "request", "the request cannot be read. In a path or query write % as %25 and a space as %20; "+
			"a header field is a name, a colon and a value")
	}
}
