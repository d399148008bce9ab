package server

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/internal/freeze"
)

// probeLimit is how long a client's machine has to acknowledge or reject a byte.
const probeLimit = time.Second

// socketState is what the kernel knows about a connection, whatever the server has read of it.
type socketState struct {
	ended bool // the client has closed the connection, or only its sending side
	reset bool // the client takes nothing any more
}

// caller is the client at the other end of one connection.
type caller struct {
	freezes *freeze.Detector
	conn    *clientConn
	socket  syscall.RawConn // nil: the connection is no socket
	plain   *answeredConn   // nil: the connection has TLS

	mu         sync.Mutex // held during a probe
	latest     socketState
	inspect    func(fd uintptr) // sets latest; it is made once, so that a write allocates nothing
	gone       bool
	halfClosed bool // the client has closed its sending side, and has taken a byte since
}

type callerKey struct{}

// withCaller is the ConnContext of the http.Server.
func (s *Server) withCaller(ctx context.Context, conn net.Conn) context.Context {
	c := &caller{freezes: s.freezes}
	c.inspect = func(fd uintptr) { c.latest = inspect(fd) }
	switch outer := conn.(type) {
	case *tls.Conn:
		conn = outer.NetConn()
	case *answeredConn:
		c.plain, conn = outer, outer.Conn
	}
	if limited, ok := conn.(*clientConn); ok {
		c.conn, conn = limited, limited.Conn
	}
	if socket, ok := conn.(syscall.Conn); ok {
		c.socket, _ = socket.SyscallConn() // fails only without a socket
	}
	if c.socket != nil {
		_ = c.socket.Control(limitUnsent)
	}
	return context.WithValue(ctx, callerKey{}, c)
}

// Abandoned reports whether the client of a request has given up on it. ctx is the request's context, or derived from it. sending says that
// the client may not have sent the whole body yet. The caller should still answer, since a client that has only closed its
// sending side is sometimes taken for gone.
//
// Abandoned usually costs one system call. It may block for a second if the client has closed the connection, or after a freeze
// of this process. It is safe for concurrent use.
func Abandoned(ctx context.Context, sending bool) bool {
	c, ok := ctx.Value(callerKey{}).(*caller)
	if !ok {
		return false
	}
	woke := c.freezes.Settle()
	if ctx.Err() != nil && ctx.Value(streamKey{}) != nil {
		return true // HTTP/2 cancels one request, and keeps the connection
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gone = c.gone || c.hasLeft(woke, sending)
	return c.gone
}

func (c *caller) hasLeft(woke, sending bool) bool {
	switch state := c.state(); {
	case state.reset:
		return true
	case state.ended && (woke || c.plain == nil):
		// A probe would prove nothing after a freeze: a TCP proxy takes the byte for a client that left long ago.
		return true
	case state.ended && !c.halfClosed:
		c.halfClosed = c.probe() && !c.state().reset
		return !c.halfClosed
	case woke && sending && c.plain != nil:
		// The end of the connection may wait at the client, behind a body for which this socket has no room.
		c.probe()
		return c.state().reset
	}
	return false
}

// probe sends the first byte of the answer early. The client's machine acknowledges the byte if the client still reads, and
// else resets the connection. probe reports whether either happened in time. If the answer has begun, its bytes do the same work.
func (c *caller) probe() bool {
	if c.socket == nil || !c.plain.beginAnswer() {
		return true
	}
	deadline := time.Now().Add(probeLimit)
	for pause := 100 * time.Microsecond; time.Now().Before(deadline); pause = min(2*pause, 20*time.Millisecond) {
		time.Sleep(pause)
		waits := false
		_ = c.socket.Control(func(fd uintptr) { waits = unacked(fd) && !inspect(fd).reset }) // state reports a closed socket
		if !waits {
			return true
		}
	}
	return false
}

// state inspects the socket. c.mu is held.
func (c *caller) state() socketState {
	if c.socket != nil && c.socket.Control(c.inspect) != nil {
		return socketState{reset: true} // the server has closed the connection
	}
	return c.latest
}
