package peer

import (
	"context"
	"errors"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// tryGrace is how long Try waits for a peer that is suspected already.
const tryGrace = 500 * time.Millisecond

// Client makes the calls of one protocol, and reports their outcomes to the node's Detector. It is safe for concurrent use.
type Client struct {
	*Detector
	// Latency and Full hold what the protocol has learnt from the answers. Protocols do not share them: a vote waits for a
	// disk, and a read does not.
	Latency Latencies
	Full    FullDisks

	called     func(endpoint string)
	unanswered unansweredCalls
}

// NewClient returns a client for one protocol. called counts its calls, and may be nil. Pings are not counted.
func (d *Detector) NewClient(called func(endpoint string)) *Client {
	if called == nil {
		called = func(string) {}
	}
	c := &Client{Detector: d, called: called}
	c.Latency.began = time.Now()
	c.unanswered = unansweredCalls{doubt: d.suspicion.doubt, peers: make(map[ring.NodeID]*silence)}
	return c
}

// Call sends a request and returns the answer. A peer that cannot be reached becomes suspected. A peer that answers nothing
// for SlowCall is pinged.
func (c *Client) Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	b, err := c.send(ctx, to, endpoint, body)
	if err == nil || ctx.Err() == nil {
		c.recordOutcome(to, err)
	}
	return b, err
}

func (c *Client) send(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	c.called(endpoint)
	c.unanswered.called(to)
	b, err := c.opt.Caller.Call(ctx, to, endpoint, body)
	c.unanswered.ended(to, err)
	return b, err
}

// CallAsync is the non-blocking form of Call; see Caller.
func (c *Client) CallAsync(to ring.NodeID, endpoint string, body []byte, limit time.Duration, done func([]byte, error)) (cancel func()) {
	c.called(endpoint)
	c.unanswered.called(to)
	return c.opt.Caller.CallAsync(to, endpoint, body, limit, func(b []byte, err error) {
		c.unanswered.ended(to, err)
		c.recordOutcome(to, err)
		done(b, err)
	})
}

// CallWhileAlive is Call, but gives up when the peer becomes suspected.
func (c *Client) CallWhileAlive(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	return c.untilSuspected(ctx, to, 0, func(ctx context.Context) ([]byte, error) { return c.Call(ctx, to, endpoint, body) })
}

// Try is CallWhileAlive for requests that go to every member. It gives a suspected peer a moment to answer, because a suspicion
// outlasts the peer's return until the next ping. A failed connection raises no suspicion: a starting node makes such calls
// before its peers accept them.
func (c *Client) Try(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	b, err := c.untilSuspected(ctx, to, tryGrace, func(ctx context.Context) ([]byte, error) { return c.send(ctx, to, endpoint, body) })
	if err == nil {
		c.suspicion.clear(to)
	}
	return b, err
}

// untilSuspected runs call, and cancels it if the peer is suspected at any time after grace.
func (c *Client) untilSuspected(ctx context.Context, to ring.NodeID, grace time.Duration, call func(context.Context) ([]byte, error)) ([]byte, error) {
	cctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.run(func(life context.Context) {
		if grace > 0 {
			select {
			case <-time.After(grace):
			case <-cctx.Done():
			case <-life.Done():
			}
		}
		for {
			changed := c.NextSuspicion()
			if c.Suspected(to) {
				cancel()
				return
			}
			select {
			case <-changed:
			case <-cctx.Done():
				return
			case <-life.Done():
				return
			}
		}
	})
	b, err := call(cctx)
	if errors.Is(err, context.Canceled) && ctx.Err() == nil {
		return nil, &suspectedError{NotSent(err)}
	}
	return b, err
}
