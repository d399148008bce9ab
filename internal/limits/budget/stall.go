package budget

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// Patience is how long a client may move no bytes before it counts as stalled. Buffers hide a slow reader's progress for seconds.
	Patience = 12 * time.Second
	// sweepEvery is how often the budget looks for stalled clients while claims wait.
	sweepEvery = 100 * time.Millisecond
)

// origin makes the monotonic clock a number.
var origin = time.Now()

// Conn is the way to a client.
type Conn interface {
	// Abort makes the transfer fail. The budget calls it only while a claim of the client holds bytes, perhaps several times. It
	// must neither block nor use the budget.
	Abort()
}

// Client is the other end of an upload or of an answer. One goroutine at a time may call Begin and End.
type Client struct {
	Conn Conn

	began  atomic.Int64 // of the present transfer, since origin
	busy   atomic.Bool
	closed atomic.Bool
}

// Begin notes that the node begins to wait for the client.
func (c *Client) Begin() {
	c.began.Store(int64(time.Since(origin)))
	c.busy.Store(true)
}

// End notes that the wait is over.
func (c *Client) End() { c.busy.Store(false) }

// Closed reports whether the budget has closed the client. It is safe for concurrent use.
func (c *Client) Closed() bool { return c.closed.Load() }

// waited returns for how long the node has waited for the client.
func (c *Client) waited() time.Duration {
	if c == nil || !c.busy.Load() {
		return 0
	}
	return time.Since(origin) - time.Duration(c.began.Load())
}

// SetClient names the client on which the release of the claim depends from now on.
func (c *Claim) SetClient(client *Client) {
	if c.client == client {
		return
	}
	c.budget.mu.Lock()
	defer c.budget.mu.Unlock()
	c.client = client
}

func (b *Budget) scheduleSweep() {
	if b.sweep == nil {
		began := time.Now()
		b.sweep = time.AfterFunc(sweepEvery, func() { b.closeStalled(time.Since(began) > 5*sweepEvery) })
	}
}

// closeStalled closes the clients that have stalled longest, until their bytes cover what the waiting claims lack. If the sweep is
// late, the node itself has stalled, and its transfers get another chance.
func (b *Budget) closeStalled(late bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.sweep = nil; len(b.queue) == 0 {
		return
	}
	if b.scheduleSweep(); late {
		return
	}
	lacking := b.used - min(b.usedSmall, b.reserve) - (b.limit - b.reserve)
	for _, w := range b.queue {
		lacking += min(w.n, b.limit/2) - w.claim.n
	}
	for _, s := range b.stalled() {
		if !s.client.closed.Swap(true) {
			b.closed++
		}
		s.client.Conn.Abort()
		if lacking -= s.bytes; lacking <= 0 {
			return
		}
	}
}

type stall struct {
	client *Client
	waited time.Duration
	bytes  int
}

// stalled returns the stalled clients that hold more than Tiny, the longest stall first.
func (b *Budget) stalled() (stalls []stall) {
	held := map[*Client]int{}
	for c := range b.holders {
		held[c.client] += c.n
	}
	for client, bytes := range held {
		if waited := client.waited(); waited >= Patience && bytes > Tiny {
			stalls = append(stalls, stall{client, waited, bytes})
		}
	}
	slices.SortFunc(stalls, func(x, y stall) int { return cmp.Compare(y.waited, x.waited) })
	return stalls
}
