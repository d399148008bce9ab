package loadgen

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"
)

// connPool keeps the idle connections of an Offer. Safe for concurrent use.
type connPool struct {
	dial Dialer

	mu   sync.Mutex     // guards idle
	idle [][]pooledConn // by node; the newest is last
}

type pooledConn struct {
	conn      Conn // nil until it is dialled
	interrupt context.CancelFunc
}

func (c pooledConn) close() {
	if c.conn != nil {
		c.conn.Close()
	}
	c.interrupt()
}

// do sends op to a node, and closes the connection if no answer comes in the time that is left. The answer has no Value.
func (p *connPool) do(ctx context.Context, node int, op *Op, left time.Duration) (a Answer) {
	if left <= 0 {
		return Answer{Class: Broken, Reason: reasonUnsent, Detail: "the generator began the request after its deadline"}
	}
	c, found := p.takeIdle(node)
	if !found {
		ctx, c.interrupt = context.WithCancel(ctx)
	}
	deadline := time.AfterFunc(left, c.interrupt)
	var err error
	if !found {
		c.conn, err = p.dial(ctx, node)
	}
	switch {
	case err == nil:
		a = c.conn.Do(op)
		a.Value = nil
	case errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.EADDRNOTAVAIL):
		a = Answer{Class: Broken, Reason: reasonUnsent, Detail: err.Error()}
	default:
		a = Lost(err)
	}
	if !deadline.Stop() {
		a = Answer{Class: Broken, Reason: ReasonTimeout}
	}
	if a.Class == Broken || a.Close {
		c.close()
		return a
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle[node] = append(p.idle[node], c)
	return a
}

func (p *connPool) takeIdle(node int) (c pooledConn, found bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.idle[node]) - 1
	if last < 0 {
		return c, false
	}
	c, p.idle[node] = p.idle[node][last], p.idle[node][:last]
	return c, true
}

// close closes all connections. No request may be under way.
func (p *connPool) close() {
	for _, c := range slices.Concat(p.idle...) {
		c.close()
	}
}
