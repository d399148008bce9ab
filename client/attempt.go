package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

const (
	quietFor     = time.Second     // without a byte, until the attempt's node is probed
	quietWaitFor = 3 * time.Second // the same for a read that waits for a change
	silentFor    = 5 * time.Second // until an attempt that is not hasty leaves a silent node
)

// The reasons for which the client abandons an attempt.
const (
	errLate = silenceError("no answer in time")
	errLeft = silenceError("the node has stopped serving")
)

// silenceError is a net.Error that reports a timeout.
type silenceError string

func (e silenceError) Error() string { return string(e) }
func (silenceError) Timeout() bool   { return true }
func (silenceError) Temporary() bool { return true }

// limits bound one attempt.
type limits struct {
	first time.Duration // until the first byte of the answer
	pause time.Duration // between later bytes
	whole time.Duration // for all of the attempt; 0: no limit
	// lastChance says that the deadline of the call has shortened first, so that a miss is not the node's fault.
	lastChance bool
}

// attempt is one sending of a request to one node. It ends itself when the node misses a limit, or fails a probe that another
// node passes.
type attempt struct {
	nodes  *pool
	node   *endpoint
	r      *request
	limits limits
	hasty  bool // one failed probe is a reason to leave. A call has that right once: a second failure suggests a slow cluster

	cancel  context.CancelCauseFunc
	overdue alarm
	reads   atomic.Int64             // of the answer
	copies  atomic.Int32             // net/http sends another copy by itself when a connection that it had kept breaks
	conn    atomic.Pointer[net.Conn] // nil: no connection was opened, or the transport does not report it
	reused  atomic.Bool              // the connection was kept from an earlier request
	passed  atomic.Bool              // the node has passed the latest probe of this attempt
}

// run sends the request. If the client has abandoned the attempt, the error matches errLate or errLeft.
func (t *attempt) run(ctx context.Context, send func(context.Context) (*answer, error)) (*answer, error) {
	own, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	t.cancel = cancel
	t.overdue.start(t.limits.first, t.expire)
	defer t.overdue.stop()
	if t.limits.whole > 0 {
		var whole alarm
		whole.start(t.limits.whole, func() { t.abandon(fmt.Errorf("%w (%s)", errLate, t.limits.whole)) })
		defer whole.stop()
	}
	if len(t.nodes.all) > 1 {
		defer time.AfterFunc(t.quiet(), func() { t.watchNode(own) }).Stop()
	}
	a, err := send(httptrace.WithClientTrace(own, &httptrace.ClientTrace{
		GetConn:              func(string) { t.copies.Add(1) },
		GotConn:              t.connected,
		GotFirstResponseByte: t.progress,
	}))
	if _, answered := errors.AsType[*Problem](err); err != nil && !answered && own.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("%s: %w", t.node.shown, context.Cause(own))
	}
	return a, err
}

func (t *attempt) connected(c httptrace.GotConnInfo) {
	t.conn.Store(&c.Conn)
	t.reused.Store(c.Reused)
}

// neverConnected reports whether the attempt has got no connection. A transport of the caller's may not report its connections, so
// it must at least have asked for one.
func (t *attempt) neverConnected(ownTransport bool) bool {
	return (ownTransport || t.copies.Load() > 0) && t.conn.Load() == nil
}

// foundStale reports whether err may only mean that the node had closed a kept connection.
func (t *attempt) foundStale(err error) bool {
	_, abandoned := errors.AsType[silenceError](err)
	return t.reused.Load() && t.copies.Load() == 1 && t.reads.Load() == 0 && !abandoned
}

// progress records that bytes of the answer have arrived.
func (t *attempt) progress() {
	t.reads.Add(1)
	t.overdue.reset(t.limits.pause)
}

// watched returns a reader of the answer's body that reports its progress.
func (t *attempt) watched(body io.Reader) io.Reader {
	t.progress()
	return progressReader{body, t}
}

type progressReader struct {
	body    io.Reader
	attempt *attempt
}

// Read implements io.Reader.
func (r progressReader) Read(b []byte) (int, error) {
	n, err := r.body.Read(b)
	if n > 0 && err == nil {
		r.attempt.progress()
	}
	return n, err
}

func (t *attempt) expire() {
	switch {
	case t.reads.Load() > 0:
		t.abandon(fmt.Errorf("%w: it broke off for %s", errLate, t.limits.pause))
	case t.limits.lastChance:
		t.abandon(context.DeadlineExceeded)
	default:
		t.abandon(fmt.Errorf("%w (%s)", errLate, t.limits.first))
	}
}

// abandon ends the attempt and resets its connection. After a plain close, the kernel would still deliver the rest of the request.
func (t *attempt) abandon(cause error) {
	if stored := t.conn.Load(); stored != nil {
		conn := *stored
		if secure, ok := conn.(*tls.Conn); ok {
			conn = secure.NetConn()
		}
		if tcp, ok := conn.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // fails if the connection is closed already
		}
	}
	t.cancel(cause)
}

func (t *attempt) quiet() time.Duration {
	if t.r.query.Has("wait") {
		return quietWaitFor
	}
	return quietFor
}

// watchNode probes the node whenever the attempt has been quiet. If all nodes fail their probes, the attempt stays: the cause may be
// overload, which retries would make worse.
func (t *attempt) watchNode(ctx context.Context) {
	var seen int64
	alive := time.Now().Add(-t.quiet()) // the node's last sign of life
	for {
		next := time.Now().Add(t.quiet())
		if reads := t.reads.Load(); reads != seen {
			seen, alive = reads, time.Now()
		} else {
			p := t.nodes.probe(ctx, t.node)
			select {
			case <-p.done:
			case <-ctx.Done():
				return
			}
			if t.passed.Store(p.health == good); p.health != silent {
				alive = time.Now()
			}
			hopeless := t.hasty && p.health <= weak || time.Since(alive) >= silentFor
			if hopeless && t.nodes.anotherIsGood(ctx, t.node) && t.reads.Load() == seen {
				t.abandon(errLeft)
			}
		}
		if sleep(ctx, time.Until(next)) != nil {
			return
		}
	}
}
