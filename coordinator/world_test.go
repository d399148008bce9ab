package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/recall"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/peernet"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// world is a small cluster in memory: real coordinators over replicas that keep their records in maps, with calls
// that can be lost before or after they arrive, or be slow. It runs in a synctest bubble.
type world struct {
	t     testing.TB
	ring  *ring.Ring // of the first epoch
	first *ring.Epochs
	nodes []*testNode
	net   *peernet.Network
	mu    sync.Mutex
	down  map[ring.NodeID]bool // judged down by everybody
	older bool                 // some nodes do not know readWhere
	// fault decides what happens to a call: nil lets it through.
	fault func(from, to int, endpoint string) *fault
	calls []string // "0>1 kv.merge", in order
}

type fault = peernet.Fault

type testNode struct {
	w      *world
	index  int
	id     ring.NodeID
	c      *Coordinator
	closed bool

	epochs  atomic.Pointer[ring.Epochs] // nil: the world's first
	begun   atomic.Int64
	ended   atomic.Int64
	learns  atomic.Int64
	left    atomic.Bool // it is a member of no epoch
	unlearn atomic.Bool // Learn fails
	begins  func()      // called before an operation begins
	merging func()      // called in a merge
	reading func()      // called in a read
	minting func()      // called before a mint

	replaced recall.Replaced

	mu          sync.Mutex
	records     map[replica.Key]vclock.Record
	corrupt     map[replica.Key]bool
	incomplete  map[replica.Key]bool
	behind      bool
	damaged     map[int]bool // partitions of which the copy may lack anything
	rounds      map[int]uint64
	ahead       time.Duration // of its clock
	hints       map[ring.NodeID]map[replica.Key]vclock.Object
	incarnation uint64
	births      uint64
	os          bool  // acks without fsync
	full        error // error of every write
	hintsLost   error // of every read of hints
	commit      time.Duration
	listed      int  // entries that listings have fetched
	nameless    bool // its index of names is not built yet
}

func newWorld(t testing.TB, n int) *world { return newWorldOf(t, 16, make([]string, n)) }

// newWorldOf makes a world with one node for each entry of regions.
func newWorldOf(t testing.TB, partitions int, regions []string) *world {
	w := &world{t: t, down: map[ring.NodeID]bool{}}
	w.net = peernet.New(peernet.Options{Handler: w.handler, FastHandler: w.fastHandler, Fault: w.faultOf})
	l := ring.Layout{Epoch: 1, Cluster: "test", ClusterID: [16]byte{7}, Partitions: partitions, N: 3}
	for i, region := range regions {
		id := ring.NodeID{byte(i + 1)}
		l.Members = append(l.Members, ring.Member{ID: id, Name: fmt.Sprintf("n%d", i), Region: region, Weight: 1})
		w.nodes = append(w.nodes, &testNode{w: w, index: i, id: id, incarnation: uint64(i + 1),
			records: map[replica.Key]vclock.Record{}, corrupt: map[replica.Key]bool{}, incomplete: map[replica.Key]bool{},
			rounds: map[int]uint64{}, hints: map[ring.NodeID]map[replica.Key]vclock.Object{}})
	}
	r, err := ring.New(l, 3)
	if err != nil {
		t.Fatal(err)
	}
	w.ring = r
	if w.first, err = ring.NewEpochs([]*ring.Ring{r}, 1, nil); err != nil {
		t.Fatal(err)
	}
	for _, n := range w.nodes {
		peers := peer.NewDetector(peer.Options{Self: n.id, Caller: w.net.Caller(n.id), Alive: n.Alive, Epochs: n.Epochs, Ping: EndpointPing})
		c, err := New(Deps{Self: n.id, Local: n, Hints: testHints{n}, Peers: peers, View: n, Everywhere: n.everywhere, AskWhere: func() bool { return !w.older }, Now: n.now}, Options{CheckEvery: -1})
		if err != nil {
			t.Fatal(err)
		}
		n.c, c.deps.Size = c, n.size
		c.deps.KnowAttempts, c.deps.Replaced = c.deps.AskWhere, n.replaced.Since
	}
	t.Cleanup(w.close)
	return w
}

func (w *world) close() {
	for _, n := range w.nodes {
		if !n.closed {
			n.c.Close()
			n.closed = true
		}
		n.c.peers.Close()
	}
	w.net.Close()
	for _, n := range w.nodes {
		if b, e := n.begun.Load(), n.ended.Load(); b != e {
			w.t.Errorf("node %d: %d operations begun, %d ended: an epoch would never settle", n.index, b, e)
		}
	}
}

// primaries returns the nodes that hold the key, in the ring's order, and one that does not, if there is one.
func (w *world) primaries(key string) (own []*testNode, other *testNode) {
	p := w.ring.Partition("b", key)
	for _, id := range w.ring.Primaries(p) {
		own = append(own, w.nodes[id[0]-1])
	}
	for _, n := range w.nodes {
		if !w.ring.IsPrimary(p, n.id) {
			other = n
		}
	}
	return own, other
}

func (n *testNode) Epochs() *ring.Epochs {
	if n.left.Load() {
		return nil
	}
	if e := n.epochs.Load(); e != nil {
		return e
	}
	return n.w.first
}

func (n *testNode) Begin() (*ring.Epochs, func()) {
	if n.begins != nil {
		n.begins()
	}
	n.begun.Add(1)
	var called atomic.Bool
	return n.Epochs(), func() {
		if called.Swap(true) {
			n.w.t.Error("an operation ended twice")
		}
		n.ended.Add(1)
	}
}

// Learn takes what the other node knows.
func (n *testNode) Learn(ctx context.Context, from ring.NodeID, epoch uint64) error {
	if n.left.Load() {
		return peer.ErrNoLayout
	}
	n.learns.Add(1)
	if n.Epochs().Newest().Epoch() >= epoch {
		return nil
	}
	theirs := n.w.nodes[from[0]-1].Epochs()
	if n.unlearn.Load() || theirs.Newest().Epoch() < epoch {
		<-ctx.Done()
		return ctx.Err()
	}
	n.epochs.Store(theirs)
	return nil
}

func (n *testNode) HeardBy(_ context.Context, member ring.NodeID) (uint64, error) {
	if !n.Alive(member) {
		return 0, errors.New("down")
	}
	return n.w.nodes[member[0]-1].Epochs().Newest().Epoch(), nil
}

func (n *testNode) Alive(id ring.NodeID) bool {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return !n.w.down[id]
}

// stored is a key as the node keeps it: by its slice, whatever number its partition has.
func (n *testNode) stored(k replica.Key) replica.Key {
	k.Partition %= n.w.ring.Q()
	return k
}

func (n *testNode) key(key string) replica.Key {
	return replica.Key{Partition: n.w.ring.Partition("b", key), Bucket: "b", Key: key}
}

func (n *testNode) copyOf(k replica.Key) replica.Copy {
	o := n.records[k].Object
	c := replica.Copy{Object: o, Incomplete: n.incomplete[k] || n.damaged[k.Partition], Behind: n.behind, Round: n.rounds[k.Partition]}
	if !o.IsZero() {
		c.Digest = o.Digest(k.Bucket, k.Key)
	}
	return c
}

func (n *testNode) Get(k replica.Key) (replica.Copy, error) {
	k = n.stored(k)
	if n.reading != nil {
		n.reading()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.corrupt[k] {
		return replica.Copy{}, replica.ErrCorrupt
	}
	return n.copyOf(k), nil
}

// everywhere is what exchanges of the replicas would come to at this moment.
func (n *testNode) everywhere(k replica.Key, d vclock.Digest) bool {
	own, err := n.Get(k)
	if err != nil || own.Digest != d {
		return false
	}
	for _, id := range n.Epochs().Reading().Primaries(k.Partition) {
		theirs, err := n.w.nodes[id[0]-1].Get(k)
		if err != nil || theirs.Incomplete || !theirs.Object.Context.Descends(own.Object.Context) {
			return false
		}
	}
	return true
}

func (n *testNode) Recent(k replica.Key, _ vclock.Digest, _ bool) (replica.Copy, bool) {
	c, err := n.Get(k)
	return c, err == nil && !c.Object.IsZero() && !c.Incomplete
}

func (n *testNode) MintAsync(ctx context.Context, k replica.Key, w vclock.Write, applied func(Applied), done func(Applied, error)) (abandon func() bool) {
	n.w.net.Go(func() { done(n.Mint(ctx, k, w, applied)) })
	return func() bool { return false }
}

func (n *testNode) MergeAsync(k replica.Key, o vclock.Object, how replica.MergeOptions, _ time.Duration, done func(bool, error)) {
	n.w.net.Go(func() { done(n.Merge(context.Background(), k, o, how)) })
}

func (n *testNode) now() time.Time { return time.Now().Add(n.ahead) }

func (n *testNode) minter() vclock.Minter {
	now := n.now().UnixMilli()
	return vclock.Minter{
		Node: n.id, Incarnation: n.incarnation, Now: now, Stamp: vclock.StampAt(now), Limits: vclock.DefaultLimits(1 << 20),
		Birth: func() vclock.Birth { n.births++; return vclock.Birth{Millis: uint64(now), Rand: n.births} },
	}
}

func (n *testNode) Mint(ctx context.Context, k replica.Key, w vclock.Write, applied func(Applied)) (Applied, error) {
	if n.minting != nil {
		n.minting()
	}
	if err := ctx.Err(); err != nil {
		return Applied{}, err
	}
	k = n.stored(k)
	n.mu.Lock()
	if n.full != nil || n.corrupt[k] {
		defer n.mu.Unlock()
		if n.full != nil {
			return Applied{}, n.full
		}
		return Applied{}, replica.ErrCorrupt
	}
	m, err := n.minter().Mint(n.records[k], w)
	if err != nil {
		n.mu.Unlock()
		return Applied{}, err
	}
	n.replaced.Keep(n.records[k].Object, m.Record.Object, n.minter().Limits.Retired)
	n.records[k] = m.Record
	a := Applied{Object: m.Record.Object, Dot: m.Dot, Existing: m.Existing, Fsynced: !n.os, Round: n.rounds[k.Partition]}
	n.mu.Unlock()
	applied(a)
	time.Sleep(n.commit)
	return a, nil
}

func (n *testNode) Merge(_ context.Context, k replica.Key, o vclock.Object, how replica.MergeOptions) (bool, error) {
	if n.merging != nil {
		n.merging()
	}
	k = n.stored(k)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.full != nil {
		return false, n.full
	}
	if how.Round < n.rounds[k.Partition] {
		return false, replica.ErrStaleRound
	}
	if n.corrupt[k] {
		delete(n.corrupt, k)
		delete(n.records, k)
		n.incomplete[k] = true
	}
	if how.Heal {
		delete(n.incomplete, k)
	}
	n.records[k] = n.absorb(n.records[k], o)
	return !n.os, nil
}

// absorb merges as the store does: it drops requests that were replaced long ago, or too many.
func (n *testNode) absorb(r vclock.Record, o vclock.Object) vclock.Record {
	m := n.minter()
	next := r.Absorb(o)
	next.Object = next.Purge(m.Now-m.Limits.Window.Milliseconds(), m.Limits.Retired)
	n.replaced.Keep(r.Object, next.Object, m.Limits.Retired)
	return next
}

func (n *testNode) List(_ context.Context, q ListQuery) (out []ListEntry, more bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if q.Reverse && n.nameless {
		return nil, false, replica.ErrNoNames
	}
	for k, r := range n.records {
		inRange := strings.HasPrefix(k.Key, q.Prefix) && k.Key > q.After && (q.Before == "" || k.Key < q.Before)
		if k.Bucket != q.Bucket || !inRange || !slices.ContainsFunc(q.Partitions, func(p int) bool { return p%n.w.ring.Q() == k.Partition }) {
			continue
		}
		e := ListEntry{Key: k.Key, Digest: r.Digest(k.Bucket, k.Key), Damaged: n.corrupt[k] || n.incomplete[k], All: lifeOf(r.Answer(0, false))}
		e.Winner = lifeOf(r.Answer(0, true))
		out = append(out, e)
	}
	slices.SortFunc(out, func(a, b ListEntry) int { return strings.Compare(a.Key, b.Key) })
	if q.Reverse {
		slices.Reverse(out)
	}
	if len(out) > q.Limit {
		out, more = out[:q.Limit], true
	}
	n.listed += len(out)
	return out, more, nil
}

func (n *testNode) Whole() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.damaged) == 0 && !n.behind
}

func (n *testNode) Gaps(p int, _ string) (incomplete, behind bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.damaged[p%n.w.ring.Q()], n.behind
}

func (w *world) node(id ring.NodeID) *testNode { return w.nodes[id[0]-1] }

func (w *world) handler(c peernet.Call) peer.Handler { return w.node(c.To).c.Handlers()[c.Endpoint] }

func (w *world) fastHandler(c peernet.Call) peer.FastHandler {
	return w.node(c.To).c.FastHandlers()[c.Endpoint]
}

func (w *world) faultOf(c peernet.Call) (f fault) {
	from, to := w.node(c.From).index, w.node(c.To).index
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls = append(w.calls, fmt.Sprintf("%d>%d %s", from, to, c.Endpoint))
	if w.fault != nil {
		if chosen := w.fault(from, to, c.Endpoint); chosen != nil {
			f = *chosen
		}
	}
	f.CancelLost = true
	return f
}

func (w *world) put(n *testNode, req PutRequest) (PutResult, error) {
	ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Second)
	defer cancel()
	req.Bucket = "b"
	if req.W == 0 {
		req.W = 2
	}
	if req.R == 0 {
		req.R = 2
	}
	return n.c.Put(ctx, req)
}

func (w *world) get(n *testNode, key string, r int) (GetResult, error) {
	ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Second)
	defer cancel()
	return n.c.Get(ctx, GetRequest{Bucket: "b", Key: key, R: r})
}

func value(v string) vclock.Write { return vclock.Write{Value: []byte(v), ContentType: "text/plain"} }

func values(o vclock.Object) (out []string) {
	for _, s := range o.Answer(0, false).Live {
		out = append(out, string(s.Value))
	}
	return out
}

func (n *testNode) values(key string) []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return values(n.records[n.key(key)].Object)
}

func (w *world) setFault(f func(from, to int, endpoint string) *fault) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fault = f
}

func (w *world) setDown(n *testNode, down bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.down[n.id] = down
}

func (w *world) takeCalls() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	calls := w.calls
	w.calls = nil
	return calls
}

// testHints are the node's hints.
type testHints struct{ *testNode }

func (h testHints) Put(_ context.Context, target ring.NodeID, k replica.Key, o vclock.Object, round uint64) (bool, error) {
	n := h.testNode
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.full != nil:
		return false, n.full
	case round < n.rounds[k.Partition]:
		return false, replica.ErrStaleRound
	}
	if n.hints[target] == nil {
		n.hints[target] = map[replica.Key]vclock.Object{}
	}
	n.hints[target][k] = n.absorb(vclock.Record{Object: n.hints[target][k]}, o).Object
	return !n.os, nil
}

func (h testHints) Mint(ctx context.Context, target ring.NodeID, k replica.Key, w vclock.Write, applied func(Applied)) (Applied, error) {
	n := h.testNode
	n.mu.Lock()
	m, err := n.minter().Mint(vclock.Record{Object: n.hints[target][k]}, w)
	round := n.rounds[k.Partition]
	n.mu.Unlock()
	if err != nil {
		return Applied{}, err
	}
	if _, err := h.Put(ctx, target, k, m.Record.Object, round); err != nil {
		return Applied{}, err
	}
	a := Applied{Object: m.Record.Object, Dot: m.Dot, Existing: m.Existing, Fsynced: true, Round: round}
	applied(a)
	return a, nil
}

func (h testHints) Get(k replica.Key) (c replica.Copy, found bool, err error) {
	n := h.testNode
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hintsLost != nil {
		return replica.Copy{}, false, n.hintsLost
	}
	for _, hints := range n.hints {
		if o, ok := hints[k]; ok {
			c.Object, found = vclock.Merge(c.Object, o), true
		}
	}
	if found {
		c.Digest, c.Round = c.Object.Digest(k.Bucket, k.Key), n.rounds[k.Partition]
	}
	return c, found, nil
}

// hinted counts the hints for a key that any node holds for the target.
func (w *world) hinted(target *testNode, key string) (n int) {
	for _, x := range w.nodes {
		x.mu.Lock()
		if _, ok := x.hints[target.id][x.key(key)]; ok {
			n++
		}
		x.mu.Unlock()
	}
	return n
}

func lifeOf(a vclock.Answer) replica.Life {
	l := replica.Life{Deleted: !a.Found()}
	for _, s := range a.Live {
		if s.Expiry == 0 {
			return replica.Life{}
		}
		l.Expiry = max(l.Expiry, s.Expiry)
	}
	return l
}
