package server

import (
	"io"
	"net"
	"runtime"
	"syscall"
	"time"
)

const (
	// staleAfter is the wait in the kernel's queue from which a connection is stale.
	staleAfter = 100 * time.Millisecond
	// setAsideFor is how long a stale connection waits behind the fresh ones.
	setAsideFor = time.Second
	// lossMemory is how long stale connections are set aside after a client has given up.
	lossMemory = 5 * time.Second
	// yieldEvery is how many connections begin before other goroutines run.
	yieldEvery = 8
)

// arrival is what the kernel knows of a connection's wait for Accept.
type arrival struct {
	waited time.Duration // since the client's last bytes came
	gaveUp bool          // the client has waited for an answer, and has then closed the connection
}

// backlog keeps a listener from serving only clients that are about to leave. The kernel hands out the oldest connection first. Once
// that wait reaches the clients' deadline, each client leaves and connects again, and the queue never shrinks.
type backlog struct {
	served   int       // connections without a delay
	lastLoss time.Time // when Accept last found that a client had given up
}

// judge returns how long a new connection is to wait before the server reads it. ok is false if its client has left.
func (b *backlog) judge(a arrival, now time.Time) (delay time.Duration, ok bool) {
	switch {
	case a.gaveUp:
		b.lastLoss = now
		return 0, false
	case a.waited >= staleAfter && now.Sub(b.lastLoss) < lossMemory:
		return setAsideFor, true
	}
	return 0, true
}

// acceptWanted returns the next connection whose client has not left, and its delay.
func (l *limitedListener) acceptWanted() (net.Conn, time.Duration, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, 0, err
		}
		delay, ok := l.backlog.judge(arrivalOf(c), time.Now())
		if !ok {
			_ = c.Close()
			continue
		}
		if delay == 0 {
			l.backlog.yield()
		}
		return c, delay, nil
	}
}

// yield lets begun work run. Without it, a storm of connections fills the scheduler's queue, and each step of a request waits there.
func (b *backlog) yield() {
	if b.served++; b.served%yieldEvery == 0 {
		runtime.Gosched()
	}
}

func arrivalOf(c net.Conn) (a arrival) {
	if socket, ok := c.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { a = inspectArrival(fd) }) // a closed socket fails the next Read
		}
	}
	return a
}

// Read first waits if the connection was set aside.
func (c *clientConn) Read(p []byte) (int, error) {
	if c.delay > 0 {
		time.Sleep(c.delay)
		if c.delay = 0; arrivalOf(c.Conn).gaveUp {
			return 0, io.EOF
		}
	}
	return c.Conn.Read(p)
}
