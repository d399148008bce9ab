// Package peernet is a network in memory for the tests of a protocol: a peer.Caller for each node, with the faults that a test
// chooses. It knows no endpoint and no message, and draws nothing at random.
//
// Goroutines: each handler runs on a goroutine of its own, and goes on when its caller has given up. Close waits for it.
package peernet

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// The errors of calls. Package peer classifies them as it does those of the transport.
var (
	ErrDown     error = &callError{text: "connection refused", notSent: true}
	ErrStopping error = &callError{text: "this node is stopping", overloaded: true}
	ErrOlder    error = &callError{text: "unknown endpoint", code: peer.CodeUnknownEndpoint}
	ErrBroken   error = &callError{text: "connection reset"} // the caller cannot know whether the handler ran
)

type callError struct {
	text                string
	notSent, overloaded bool
	code                peer.Code
}

func (e *callError) Error() string    { return e.text }
func (e *callError) NotSent() bool    { return e.notSent }
func (e *callError) Overloaded() bool { return e.overloaded }
func (e *callError) Code() uint16     { return uint16(e.code) }

// Call is one request.
type Call struct {
	From, To ring.NodeID
	Endpoint string
	Body     []byte
}

// Fault is what happens to one call. The zero value delivers it at once.
type Fault struct {
	Down  bool          // the call ends at once with ErrDown
	Lost  bool          // the request never arrives, and the caller waits until its context ends
	Delay time.Duration // of the request
	Hold  func()        // runs after Delay; the request is released when it returns
	Err   error         // is the answer, and no handler runs

	CancelLost bool          // the handler knows the caller's deadline, but does not learn that the caller has given up
	Twice      bool          // the handler runs twice before the first answer returns
	Again      time.Duration // the request arrives once more this long after the answer, without a deadline

	AnswerDelay time.Duration
	AnswerLost  bool // the handler runs, and the caller waits until its context ends
	Broken      bool // the handler runs, and the caller gets ErrBroken
}

// Options connect a Network to a test. The functions are called concurrently. Only Handler is required.
type Options struct {
	// Handler and FastHandler find the endpoint when a request arrives. Without a handler, the call ends with ErrOlder.
	Handler     func(Call) peer.Handler
	FastHandler func(Call) peer.FastHandler
	// Fault sees each call when it begins, on the caller's goroutine. Ended sees it there when it returns.
	Fault func(Call) Fault
	Ended func(c Call, answer []byte, err error)
}

// Network connects any nodes. It is safe for concurrent use.
type Network struct {
	opt    Options
	busy   sync.WaitGroup
	open   context.Context // of asynchronous calls
	hangUp context.CancelFunc

	mu     sync.Mutex
	cutOff []ring.NodeID
	counts map[string]int
}

// New returns a network without a cut.
func New(opt Options) *Network {
	n := &Network{opt: opt, counts: map[string]int{}}
	n.open, n.hangUp = context.WithCancel(context.Background())
	return n
}

// HangUp cancels all asynchronous calls, also later ones, as a transport does that is closed.
func (n *Network) HangUp() { n.hangUp() }

// Close hangs up, and waits for all goroutines of the network.
func (n *Network) Close() {
	n.HangUp()
	n.busy.Wait()
}

// Go runs f on a goroutine that Close waits for. It is for the work of fake replicas, which handlers start and which starts calls.
func (n *Network) Go(f func()) { n.busy.Go(f) }

// Cut separates some nodes from all others, in place of any cut before. New calls across the cut end with ErrBroken.
func (n *Network) Cut(nodes ...ring.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cutOff = slices.Clone(nodes)
}

// Connected reports whether two nodes are on the same side of the cut.
func (n *Network) Connected(a, b ring.NodeID) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Contains(n.cutOff, a) == slices.Contains(n.cutOff, b)
}

// Calls returns how many calls of an endpoint have begun.
func (n *Network) Calls(endpoint string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.counts[endpoint]
}

// Caller returns the caller of one node.
func (n *Network) Caller(from ring.NodeID) peer.Caller { return &caller{n, from} }

type caller struct {
	net  *Network
	from ring.NodeID
}

func (k *caller) Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	c := Call{k.from, to, endpoint, slices.Clone(body)} // the caller may reuse body when it has given up
	answer, err := k.net.call(ctx, c, k.net.begin(c))
	if k.net.opt.Ended != nil {
		k.net.opt.Ended(c, answer, err)
	}
	return answer, err
}

func (k *caller) CallAsync(to ring.NodeID, endpoint string, body []byte, limit time.Duration, done func([]byte, error)) (cancel func()) {
	ctx, cancel := context.WithTimeout(k.net.open, limit)
	k.net.Go(func() {
		defer cancel()
		done(k.Call(ctx, to, endpoint, body))
	})
	return cancel
}

// begin counts a call, and returns its fault.
func (n *Network) begin(c Call) (f Fault) {
	n.mu.Lock()
	n.counts[c.Endpoint]++
	n.mu.Unlock()
	if n.opt.Fault != nil {
		f = n.opt.Fault(c)
	}
	if !n.Connected(c.From, c.To) {
		f.Err = ErrBroken
	}
	return f
}

type reply struct {
	body []byte
	err  error
}

func (n *Network) call(ctx context.Context, c Call, f Fault) ([]byte, error) {
	var replies chan reply
	switch {
	case f.Down:
		return nil, ErrDown
	case f.Lost:
	case f.Err != nil && f.Hold == nil && f.Delay+f.AnswerDelay == 0:
		return nil, f.Err // also if ctx has ended
	default:
		replies = make(chan reply, 1)
		n.Go(func() { n.deliver(ctx, c, f, replies) })
	}
	select {
	case r := <-replies:
		return r.body, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// deliver takes a request to its handler, and the answer back.
func (n *Network) deliver(ctx context.Context, c Call, f Fault, replies chan<- reply) {
	if f.CancelLost {
		deadline, limited := ctx.Deadline()
		if ctx = context.WithoutCancel(ctx); limited {
			var cancel func()
			ctx, cancel = context.WithDeadline(ctx, deadline)
			defer cancel()
		}
	}
	time.Sleep(f.Delay)
	if f.Hold != nil {
		f.Hold()
	}
	if f.Err != nil {
		time.Sleep(f.AnswerDelay)
		replies <- reply{err: f.Err}
		return
	}
	r := n.serve(ctx, c)
	if f.Twice {
		n.serve(ctx, c)
	}
	time.Sleep(f.AnswerDelay)
	switch code := peer.CodeOf(r.err); {
	case f.AnswerLost:
	case f.Broken:
		replies <- reply{err: ErrBroken}
	case code != 0 && !errors.Is(r.err, ErrOlder): // only the code and the text travel
		replies <- reply{err: &callError{text: r.err.Error(), code: code}}
	default:
		replies <- r
	}
	if f.Again > 0 {
		time.Sleep(f.Again)
		n.serve(context.WithoutCancel(ctx), c)
	}
}

// serve asks the fast handler first, as the transport does. Each handler gets a body of its own.
func (n *Network) serve(ctx context.Context, c Call) reply {
	if n.opt.FastHandler != nil {
		if fast := n.opt.FastHandler(c); fast != nil {
			answered := make(chan reply, 1)
			if fast(c.From, slices.Clone(c.Body), time.Minute, func(body []byte, err error) { answered <- reply{body, err} }) {
				return <-answered
			}
		}
	}
	handler := n.opt.Handler(c)
	if handler == nil {
		return reply{err: ErrOlder}
	}
	body, err := handler(ctx, c.From, slices.Clone(c.Body))
	return reply{body, err}
}
