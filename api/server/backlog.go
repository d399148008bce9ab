package server

import (
	"io"
	"net"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// perRound is how many new connections begin before other goroutines run.
	perRound = 8
	// longestHold is how long a connection waits behind newer ones.
	longestHold = time.Second
)

// backlog lets the connections of a storm begin a few at a time, the newest first. If all began at once, each step of each request would
// wait behind them in the scheduler's queue. If they stayed in the kernel's queue, probes would wait behind them, and the server would
// read only the requests of clients that are about to leave. It is safe for concurrent use.
type backlog struct {
	mu      sync.Mutex
	running bool
	held    []heldConn // the oldest first
}

type heldConn struct {
	came  time.Time
	begin chan struct{}
}

// hold returns a channel that is closed when a new connection may begin, or nil if it may at once. yield lets other goroutines run.
func (b *backlog) hold(yield func()) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.running {
		b.running = true
		go func() {
			for yield(); b.release(); {
				yield()
			}
		}()
		return nil
	}
	c := heldConn{time.Now(), make(chan struct{})}
	b.held = append(b.held, c)
	return c.begin
}

// release lets the connections of one round begin. It reports whether there were any.
func (b *backlog) release() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.running = len(b.held) > 0
	for len(b.held) > 0 && time.Since(b.held[0].came) >= longestHold {
		close(b.held[0].begin)
		b.held = b.held[1:]
	}
	older := max(len(b.held)-perRound, 0)
	for _, c := range b.held[older:] {
		close(c.begin)
	}
	b.held = slices.Delete(b.held, older, len(b.held))
	return b.running
}

// acceptWanted returns the next connection whose client has not left, and when it may begin.
func (l *limitedListener) acceptWanted() (net.Conn, <-chan struct{}, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, nil, err
		}
		if !l.limit.skips(c) {
			return c, l.backlog.hold(runtime.Gosched), nil
		}
		_ = c.Close()
	}
}

// skips reports whether a connection is to be closed unread. After a freeze, the server reads it, so that its write counts as abandoned.
func (l *connLimit) skips(c net.Conn) bool { return gaveUp(c) && !l.freezes.Settle() }

// gaveUp reports whether the client of an unread connection has waited for an answer, and has then closed the connection.
func gaveUp(c net.Conn) (gone bool) {
	if socket, ok := c.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { gone = closedAfterWait(fd) }) // a closed socket fails the next Read
		}
	}
	return gone
}

// Read first waits while the backlog holds the connection.
func (c *clientConn) Read(p []byte) (int, error) {
	if c.begin != nil {
		<-c.begin
		if c.begin = nil; c.limit.skips(c.Conn) {
			return 0, io.EOF
		}
	}
	return c.Conn.Read(p)
}
