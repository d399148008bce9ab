package peer

import (
	"context"
	"errors"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// Options connect a Client to its node. All fields are required.
type Options struct {
	Self   ring.NodeID
	Caller Caller
	// Alive reports whether gossip holds a node for alive.
	Alive func(ring.NodeID) bool
	// Epochs returns the live epochs, or nil while there is no layout.
	Epochs func() *ring.Epochs
	// Ping names an endpoint that answers at once, without the disk.
	Ping string
	// Called counts a call. Pings are not counted.
	Called func(endpoint string)
	// Go runs a function on a goroutine that the owner of the client waits for.
	Go func(func())
}

// Client calls other nodes, and notices sooner than gossip which ones do not answer. It is safe for concurrent use.
type Client struct {
	// Latency and Full hold what the caller has learnt from the answers.
	Latency Latencies
	Full    FullDisks

	opt        Options
	life       context.Context
	suspicion  *suspicion
	unanswered unansweredCalls
}

// NewClient returns a client whose pings stop when life ends.
func NewClient(life context.Context, o Options) *Client {
	c := &Client{opt: o, life: life}
	c.Latency.began = time.Now()
	c.suspicion = newSuspicion(c.ping, func(f func(context.Context)) { o.Go(func() { f(life) }) })
	c.unanswered = unansweredCalls{doubt: c.suspicion.doubt, peers: make(map[ring.NodeID]*silence)}
	return c
}

// Alive reports whether a node is worth asking: gossip holds it for alive, and it is not suspected.
//
// With several regions, only the suspicion counts for a member of this node's region. During a cut, far nodes spread that it is dead.
func (c *Client) Alive(id ring.NodeID) bool {
	return id == c.opt.Self || (c.opt.Alive(id) || c.near(id)) && !c.suspicion.suspected(id)
}

func (c *Client) near(id ring.NodeID) bool {
	e := c.opt.Epochs()
	return e != nil && c.Place(e).near(e, id)
}

// Up is Alive for a member of the live epochs. A member that was removed is never up.
func (c *Client) Up(e *ring.Epochs, id ring.NodeID) bool { return c.Alive(id) && !e.Removed(id) }

// NextSuspicion returns a channel that is closed when the next peer becomes suspected.
func (c *Client) NextSuspicion() <-chan struct{} { return c.suspicion.next() }

// Call sends a request and returns the answer. A peer that cannot be reached becomes suspected. A peer that answers nothing
// for SlowCall is pinged.
func (c *Client) Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	c.opt.Called(endpoint)
	c.unanswered.called(to)
	b, err := c.opt.Caller.Call(ctx, to, endpoint, body)
	c.unanswered.ended(to)
	if err == nil || ctx.Err() == nil {
		c.recordOutcome(to, err)
	}
	return b, err
}

// CallAsync is the non-blocking form of Call; see Caller.
func (c *Client) CallAsync(to ring.NodeID, endpoint string, body []byte, limit time.Duration, done func([]byte, error)) (cancel func()) {
	c.opt.Called(endpoint)
	c.unanswered.called(to)
	return c.opt.Caller.CallAsync(to, endpoint, body, limit, func(b []byte, err error) {
		c.unanswered.ended(to)
		c.recordOutcome(to, err)
		done(b, err)
	})
}

// CallWhileAlive is Call, but gives up when the peer becomes suspected.
func (c *Client) CallWhileAlive(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	cctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.opt.Go(func() {
		for {
			changed := c.suspicion.next()
			if c.suspicion.suspected(to) {
				cancel()
				return
			}
			select {
			case <-changed:
			case <-cctx.Done():
				return
			}
		}
	})
	b, err := c.Call(cctx, to, endpoint, body)
	if errors.Is(err, context.Canceled) && ctx.Err() == nil {
		return nil, &suspectedError{NotSent(err)}
	}
	return b, err
}

func (c *Client) recordOutcome(to ring.NodeID, err error) {
	switch {
	case err == nil:
		c.suspicion.clear(to)
	case c.life.Err() == nil && unreachable(err):
		c.suspicion.suspect(to)
	}
}

// ping returns nil if another node lives. A node that refuses the ping lives: it is overloaded, or it is stopping and
// finishes what it has begun.
func (c *Client) ping(ctx context.Context, id ring.NodeID) error {
	limit := pingTimeout
	if e := c.opt.Epochs(); e != nil && c.Place(e).far(e, id) {
		limit = farPingTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_, err := c.opt.Caller.Call(ctx, id, c.opt.Ping, nil)
	if Overloaded(err) && !NotSent(err) {
		return nil
	}
	return err
}
