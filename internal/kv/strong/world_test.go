package strong

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/peernet"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// hop is the time that a message takes. So elapsed virtual time counts round trips.
const hop = time.Millisecond

// world is a cluster in virtual time, with one key. nodes begins with the key's primaries, in their order.
type world struct {
	t     *testing.T
	nodes []*node
	net   *peernet.Network

	mu sync.Mutex
	// meddle chooses the fault of a message. It does not see pings.
	meddle func(m message) peernet.Fault
	sent   []message

	clockBallots bool // rule 15 applies; the other rules must hold without its help
}

type message struct {
	from, to *node
	endpoint string
	call     call // of EndpointVote
}

func (m message) is(phase register.Phase) bool {
	return m.endpoint == EndpointVote && m.call.phase == phase
}

var (
	delivered  = peernet.Fault{}
	lost       = peernet.Fault{Err: peernet.ErrBroken}
	answerLost = peernet.Fault{Broken: true}
	turnedAway = peernet.Fault{Err: peernet.ErrStopping}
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

func inWorld(t *testing.T, members int, test func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t}
		w.net = peernet.New(peernet.Options{Handler: w.handler, FastHandler: w.fastHandler, Fault: w.fault})
		var ids []ring.NodeID
		for i := range members {
			ids = append(ids, ring.NodeID{byte(i + 1)})
		}
		r := ringOf(t, 1, ids...)
		for _, id := range r.Walk(r.Partition("b", "k")) {
			n := &node{w: w, id: id, epochs: epochsOf(t, 1, r)}
			caller := lingering{w.net.Caller(id)}
			peers := peer.NewDetector(peer.Options{Self: id, Caller: caller, Alive: n.Alive, Epochs: n.Epochs, Ping: EndpointPing})
			n.Service = New(Deps{Self: id, Local: n, Peers: peers, View: n, Log: slog.New(slog.DiscardHandler), Now: n.now,
				Outdated: func() bool { return !w.clockBallots }})
			w.nodes = append(w.nodes, n)
		}
		defer func() {
			for _, n := range w.nodes {
				n.Close()
				n.peers.Close()
			}
			w.net.Close()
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

func (w *world) meddleWith(f func(message) peernet.Fault) { w.set(func() { w.meddle = f }) }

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

func (n *node) fails(op register.Op, cause peer.Cause, indeterminate bool) *peer.QuorumError {
	n.w.t.Helper()
	res, err := n.try(op)
	e, ok := errors.AsType[*peer.QuorumError](err)
	if !ok || e.Cause != cause || e.Outcome != outcomeOf(indeterminate) || !e.Strong {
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
			err = peer.Refuse(peer.CodeFull, "the disk is full")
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

// lingering lets asynchronous calls outlive their limit. The rules must hold without the help of the transport.
type lingering struct{ peer.Caller }

func (l lingering) CallAsync(to ring.NodeID, endpoint string, body []byte, _ time.Duration, done func([]byte, error)) func() {
	l.Caller.CallAsync(to, endpoint, body, time.Hour, done)
	return func() {}
}

func (w *world) handler(c peernet.Call) peer.Handler { return w.node(c.To).Handlers()[c.Endpoint] }

func (w *world) fastHandler(c peernet.Call) peer.FastHandler {
	return w.node(c.To).FastHandlers()[c.Endpoint]
}

func (w *world) fault(c peernet.Call) (f peernet.Fault) {
	m := message{from: w.node(c.From), to: w.node(c.To), endpoint: c.Endpoint}
	m.call, _ = decodeCall(bytes.Clone(c.Body))
	var meddle func(message) peernet.Fault
	w.locked(func() { meddle, w.sent = w.meddle, append(w.sent, m) })
	if meddle != nil && m.endpoint != EndpointPing {
		f = meddle(m)
	}
	if !m.from.Alive(c.To) {
		f.Err = peernet.ErrBroken
	}
	f.Delay, f.AnswerDelay = hop+f.Delay, hop
	return f
}
