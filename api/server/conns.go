package server

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/internal/freeze"
)

const (
	// mostConns is enough for any node, and bounds the memory for connections.
	mostConns = 16384
	// leastIdle is how long a connection must have been idle to make room for another. The request of a new connection may be
	// on its way, or may wait to be read.
	leastIdle = time.Second
	// wideBuffer is about what the kernel takes of a request that nobody reads, once it has widened the connection's buffer.
	wideBuffer = 2 << 20
	// narrowShare is how many fixed buffers have as many bytes as the budget. Linux doubles each for its own records.
	narrowShare = 2500
	// leastBuffer is the buffer with which Linux accepts a connection. A smaller one drops bytes that the client was allowed to send.
	leastBuffer = 64 << 10
)

// maxConns returns the limit of connections for a limit of open files. The other half of the files is left to the store, which opens
// one for each 64 MiB of values, and to the connections between nodes.
func maxConns(files uint64) int { return int(max(1, min(files/2, mostConns))) }

// MaxConns returns the default of Options.MaxConns.
func MaxConns() int { return maxConns(openFiles()) }

// connLimit bounds the open connections of a server. When a client connects and there is no room, the connection that has
// been idle for longest is closed; if none is idle, the client waits.
type connLimit struct {
	stall   time.Duration // see clientConn.Write
	memory  int           // see limitUnread
	freezes *freeze.Detector
	began   time.Time
	slots   chan struct{} // holds one for each open connection

	mu    sync.Mutex
	conns map[*clientConn]struct{}
}

func newConnLimit(most int, stall time.Duration) *connLimit {
	return &connLimit{
		stall: stall, freezes: freeze.New(), began: time.Now(), slots: make(chan struct{}, most), conns: map[*clientConn]struct{}{},
	}
}

// limitedListener is one of the listeners that share a limit.
type limitedListener struct {
	net.Listener
	limit   *connLimit
	closed  chan struct{}
	backlog backlog
}

func (l *connLimit) listener(inner net.Listener) *limitedListener {
	return &limitedListener{Listener: inner, limit: l, closed: make(chan struct{})}
}

// Accept waits for a connection, then for room.
func (l *limitedListener) Accept() (net.Conn, error) {
	inner, begin, err := l.acceptWanted()
	if err != nil {
		return nil, err
	}
	for {
		select {
		case l.limit.slots <- struct{}{}:
			l.limit.limitUnread(inner)
			c := &clientConn{Conn: inner, limit: l.limit, begin: begin}
			l.limit.mu.Lock()
			defer l.limit.mu.Unlock()
			l.limit.conns[c] = struct{}{}
			return c, nil
		case <-l.closed:
			return nil, errors.Join(net.ErrClosed, inner.Close())
		case <-time.After(l.limit.makeRoom()):
		}
	}
}

// limitUnread gives a new connection a small receive buffer of a fixed size if many connections are open. A container's
// limit counts those buffers. To narrow a buffer later would drop what is under way, and so stall the client.
func (l *connLimit) limitUnread(c net.Conn) {
	if tcp, ok := c.(interface{ SetReadBuffer(int) error }); ok && len(l.slots) > l.memory/wideBuffer {
		_ = tcp.SetReadBuffer(max(l.memory/narrowShare, leastBuffer))
	}
}

// Close closes the listener, not its connections. It is called once.
func (l *limitedListener) Close() error {
	close(l.closed)
	return l.Listener.Close()
}

// makeRoom closes the longest idle connection if there is no room. It returns how long to wait before the next try.
func (l *connLimit) makeRoom() time.Duration {
	if len(l.slots) < cap(l.slots) {
		return leastIdle
	}
	l.mu.Lock()
	var oldest *clientConn
	for c := range l.conns {
		if c.idle.Load() && (oldest == nil || c.since.Load() < oldest.since.Load()) {
			oldest = c
		}
	}
	l.mu.Unlock()
	if oldest == nil {
		return leastIdle
	}
	if wait := leastIdle - time.Since(l.began) + time.Duration(oldest.since.Load()); wait > 0 {
		return wait
	}
	_ = oldest.Close()
	return leastIdle
}

// closeIdle closes the connections that have been idle for least or longer.
func (l *connLimit) closeIdle(least time.Duration) {
	l.mu.Lock()
	var idle []*clientConn
	for c := range l.conns {
		if c.idle.Load() && time.Since(l.began)-time.Duration(c.since.Load()) >= least {
			idle = append(idle, c)
		}
	}
	l.mu.Unlock()
	for _, c := range idle {
		_ = c.Close()
	}
}

// track is the ConnState of the http.Server. A new connection is idle until the server has read a request's header, and over
// TLS until the handshake is done as well.
func (l *connLimit) track(c net.Conn, state http.ConnState) {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	if c, ours := c.(*clientConn); ours {
		c.since.Store(int64(time.Since(l.began)))
		c.idle.Store(state == http.StateNew || state == http.StateIdle)
	}
}

// clientConn is a client's connection.
type clientConn struct {
	net.Conn
	limit *connLimit
	begin <-chan struct{} // the first Read waits for it, unless it is nil; see backlog
	once  sync.Once
	idle  atomic.Bool
	since atomic.Int64 // since limit.began: when idle changed

	writing atomic.Int64 // since limit.began: when the present Write began; 0: there is none
	aborted atomic.Bool  // every Write fails

	mu    sync.Mutex // held while a deadline is set
	until time.Time  // when each Write must have ended; zero: no such time
}

// Close makes room for another connection.
func (c *clientConn) Close() error {
	err := c.Conn.Close()
	c.once.Do(func() {
		c.limit.mu.Lock()
		defer c.limit.mu.Unlock()
		delete(c.limit.conns, c)
		<-c.limit.slots
	})
	return err
}

// Write goes on for as long as the client takes some bytes in each limit.stall.
func (c *clientConn) Write(b []byte) (written int, err error) {
	c.writing.Store(max(1, int64(time.Since(c.limit.began))))
	defer c.writing.Store(0)
	for {
		last, err := c.allowStall()
		if err != nil {
			return written, err
		}
		n, err := c.Conn.Write(b[written:])
		written += n
		if n == 0 || last || !errors.Is(err, os.ErrDeadlineExceeded) {
			return written, err
		}
	}
}

// allowStall gives the client limit.stall to take more. It reports whether the write deadline ends that time early.
func (c *clientConn) allowStall() (last bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.aborted.Load() {
		return true, os.ErrDeadlineExceeded
	}
	deadline := time.Now().Add(c.limit.stall)
	if last = !c.until.IsZero() && c.until.Before(deadline); last {
		deadline = c.until
	}
	return last, c.Conn.SetWriteDeadline(deadline)
}

// SetWriteDeadline bounds each Write. TLS uses it for the handshake and the closing alert.
func (c *clientConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.until = t; t.IsZero() {
		return nil // each Write sets a deadline of its own
	}
	return c.Conn.SetWriteDeadline(t)
}

// SetDeadline is SetReadDeadline and SetWriteDeadline.
func (c *clientConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// CloseWrite half-closes, which net/http does before it drops a client that still sends: closing at once would reset
// the connection and lose the answer.
func (c *clientConn) CloseWrite() error { return closeWrite(c.Conn) }

// closeWrite half-closes a connection, if it supports that.
func closeWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}
