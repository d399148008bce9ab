package strong

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/register"
	"github.com/dunlindb/dunlin/internal/replica"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// hop is the time that a message takes. So elapsed virtual time counts round trips.
const hop = time.Millisecond

// world is a cluster in virtual time, with one key. nodes begins with the key's primaries, in their order.
type world struct {
	t     *testing.T
	nodes []*node
	calls sync.WaitGroup

	mu sync.Mutex
	// meddle is asked before a message is delivered, and may sleep. It does not see pings.
	meddle func(m message) fate
	sent   []message
}

type message struct {
	from, to *node
	endpoint string
	call     call // of EndpointVote
}

func (m message) is(phase register.Phase) bool {
	return m.endpoint == EndpointVote && m.call.phase == phase
}

type fate int

const (
	delivered fate = iota
	lost
	answerLost
	turnedAway // by a node that is stopping
)

type node struct {
	*Service
	w  *world
	id ring.NodeID

	// Under world.mu:
	epochs *ring.Epochs
	held   Copy
	skew   time.Duration
	down   bool
	full   bool
	begun  int    // tries that have not called done
	merged func() // runs once, after the next merge
}

var errBroken = errors.New("the connection broke")

type stopping struct{ error }

func (stopping) Overloaded() bool { return true }

func inWorld(t *testing.T, members int, test func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t}
		var ids []ring.NodeID
		for i := range members {
			ids = append(ids, ring.NodeID{byte(i + 1)})
		}
		r := ringOf(t, 1, ids...)
		for _, id := range r.Walk(r.Partition("b", "k")) {
			n := &node{w: w, id: id, epochs: epochsOf(t, 1, r)}
			peers := peer.NewDetector(peer.Options{Self: id, Caller: n, Alive: n.Alive, Epochs: n.Epochs, Ping: EndpointPing})
			n.Service = New(Deps{Self: id, Local: n, Peers: peers, View: n, Log: slog.New(slog.DiscardHandler), Now: n.now})
			w.nodes = append(w.nodes, n)
		}
		defer func() {
			for _, n := range w.nodes {
				n.Close()
				n.peers.Close()
			}
			w.calls.Wait()
			for _, n := range w.nodes {
				if n.begun != 0 || len(n.turns.keys) != 0 {
					t.Errorf("%d tries and %d turns have not ended", n.begun, len(n.turns.keys))
				}
			}
		}()
		test(w)
	})
}

func ringOf(t *testing.T, epoch uint64, ids ...ring.NodeID) *ring.Ring {
	l := ring.Layout{ClusterID: [16]byte{1}, Cluster: "test", Epoch: epoch, Partitions: 16, N: 3}
	for _, id := range ids {
		l.Members = append(l.Members, ring.Member{ID: id, Name: fmt.Sprint("n", id[0]), Weight: 1})
	}
	r, err := ring.New(l, 3)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func epochsOf(t *testing.T, settled uint64, rings ...*ring.Ring) *ring.Epochs {
	e, err := ring.NewEpochs(rings, settled, nil)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// set changes the world when all is at rest.
func (w *world) set(change func()) {
	time.Sleep(10 * hop)
	w.locked(change)
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) meddleWith(f func(message) fate) { w.set(func() { w.meddle = f }) }

func (w *world) count(phase register.Phase) (n int) {
	w.locked(func() {
		for _, m := range w.sent {
			if m.is(phase) {
				n++
			}
		}
	})
	return n
}

func (w *world) node(id ring.NodeID) *node {
	for _, n := range w.nodes {
		if n.id == id {
			return n
		}
	}
	return nil
}

func (n *node) try(op register.Op) (Result, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	return n.Do(ctx, Request{Bucket: "b", Key: "k", Op: op})
}

func (n *node) must(op register.Op) Result {
	n.w.t.Helper()
	res, err := n.try(op)
	if err != nil {
		n.w.t.Fatalf("request of kind %d: %v", op.Kind, err)
	}
	return res
}

func (n *node) fails(op register.Op, cause Cause, indeterminate bool) *Error {
	n.w.t.Helper()
	res, err := n.try(op)
	e, ok := errors.AsType[*Error](err)
	if !ok || e.Cause != cause || e.Indeterminate != indeterminate {
		n.w.t.Fatalf("got %+v, %#v; want cause %d, indeterminate %v", res, err, cause, indeterminate)
	}
	return e
}

// shows fails unless a read gives the value; "" stands for none.
func (n *node) shows(value string) {
	n.w.t.Helper()
	if res := n.must(get); string(res.Value) != value || res.Found != (value != "") {
		n.w.t.Fatalf("read %q, found %v; want %q", res.Value, res.Found, value)
	}
}

var get = register.Op{}

func put(value string) register.Op { return register.Op{Kind: register.Put, Value: []byte(value)} }

func add(idempotencyKey string) register.Op {
	op := register.Op{Kind: register.Add, Delta: 1}
	op.Identify(idempotencyKey)
	return op
}

func lock(ttl time.Duration) register.Op {
	return register.Op{Kind: register.Put, Value: []byte("mine"), TTL: ttl, NoneMatch: &register.Versions{Any: true}}
}

func (n *node) now() (now time.Time) {
	n.w.locked(func() { now = time.Now().Add(n.skew) })
	return now
}

func (n *node) Epochs() (e *ring.Epochs) {
	n.w.locked(func() { e = n.epochs })
	return e
}

func (n *node) Begin() (*ring.Epochs, func()) {
	n.w.locked(func() { n.begun++ })
	return n.Epochs(), func() { n.w.locked(func() { n.begun-- }) }
}

func (n *node) Learn(_ context.Context, from ring.NodeID, _ uint64) error {
	n.w.locked(func() { n.epochs = n.w.node(from).epochs })
	return nil
}

func (n *node) Alive(id ring.NodeID) (alive bool) {
	n.w.locked(func() { alive = !n.w.node(id).down })
	return alive
}

func (n *node) Get(k replica.Key) (c Copy, err error) {
	n.w.locked(func() { c = n.held })
	if !c.Object.IsZero() {
		c.Digest = c.Object.Digest(k.Bucket, k.Key)
	}
	return c, nil
}

func (n *node) Recent(k replica.Key, known vclock.Digest) (Copy, bool) {
	c, _ := n.Get(k)
	found := !c.Object.IsZero()
	if c.Digest == known {
		c.Object = vclock.Object{}
	}
	return c, found
}

func (n *node) Merge(_ replica.Key, o vclock.Object, how replica.MergeOptions, _ time.Duration, done func(Copy, error)) {
	var c Copy
	var err error
	n.w.locked(func() {
		switch c = n.held; {
		case how.Round < c.Round:
			err = replica.ErrStaleRound
		case n.full && how.Room != replica.RoomOfTombstone:
			err = peer.Refuse(CodeFull, "the disk is full")
		default:
			n.held.Object = vclock.Merge(c.Object, o)
			c.Before, c.Object = c.Object.Context, n.held.Object
			if f := n.merged; f != nil {
				n.merged = nil
				f()
			}
		}
	})
	done(c, err)
}

func (n *node) Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	type reply struct {
		body []byte
		err  error
	}
	replied := make(chan reply, 1)
	n.w.calls.Go(func() {
		b, err := n.w.deliver(ctx, message{from: n, to: n.w.node(to), endpoint: endpoint}, body)
		replied <- reply{b, err}
	})
	select {
	case r := <-replied:
		return r.body, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (n *node) CallAsync(to ring.NodeID, endpoint string, body []byte, _ time.Duration, done func([]byte, error)) func() {
	n.w.calls.Go(func() { done(n.Call(context.Background(), to, endpoint, body)) })
	return func() {}
}

func (w *world) deliver(ctx context.Context, m message, body []byte) (b []byte, err error) {
	m.call, _ = decodeCall(body)
	var meddle func(message) fate
	w.locked(func() { meddle, w.sent = w.meddle, append(w.sent, m) })
	time.Sleep(hop)
	defer time.Sleep(hop)
	fate := delivered
	if meddle != nil && m.endpoint != EndpointPing {
		fate = meddle(m)
	}
	if fate == lost || !m.from.Alive(m.to.id) {
		return nil, errBroken
	}
	if fate == turnedAway {
		return nil, stopping{errBroken}
	}
	done := make(chan struct{})
	fast := m.to.FastHandlers()[m.endpoint]
	if fast != nil && fast(m.from.id, body, time.Minute, func(answer []byte, e error) { b, err = answer, e; close(done) }) {
		<-done
	} else {
		b, err = m.to.Handlers()[m.endpoint](ctx, m.from.id, body)
	}
	if fate == answerLost {
		return nil, errBroken
	}
	return b, err
}
