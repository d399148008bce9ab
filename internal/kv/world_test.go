package kv

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// world is a Service over a coordinator that holds one copy of one key, and mints as a replica does. Tests play several replicas by
// exchanging the copy.
type world struct {
	*Service
	t       *testing.T
	target  Target
	record  vclock.Record
	clock   time.Time
	hlc     vclock.HLC
	births  uint64
	lastGet coordinator.GetRequest
	calls   int
	hooks   map[int]func() // run before the call of the coordinator with this number
}

func newWorld(t *testing.T) *world {
	r, err := ring.New(ring.Layout{
		Epoch: 1, Cluster: "test", ClusterID: [16]byte{9}, Partitions: 16, N: 1, Members: []ring.Member{{ID: ring.NodeID{1}, Name: "n1", Weight: 1}},
	}, 1)
	if err != nil {
		t.Fatal(err)
	}
	w := &world{t: t, target: Target{Bucket: "b", Key: "k", Ring: r}, clock: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC), hooks: map[int]func(){}}
	w.Service = New(oneCopy{w}, Options{Now: w.now})
	return w
}

func (w *world) now() time.Time { return w.clock }

// oneCopy is the coordinator of a world.
type oneCopy struct{ *world }

func (c oneCopy) enter() {
	if c.calls++; c.hooks[c.calls] != nil {
		c.hooks[c.calls]()
	}
}

func (c oneCopy) Put(_ context.Context, req coordinator.PutRequest) (coordinator.PutResult, error) {
	c.enter()
	cur, now := c.record, c.clock.UnixMilli()
	if req.Found != nil {
		cur = cur.Absorb(req.Found.Object) // so that Mint finds the request
	}
	if req.Write.Deleted && !req.HasContext {
		req.Write.Context = cur.Answer(0, false).Context
	}
	if req.Write.ID.Client {
		req.Write = req.Write.After(cur.Object, now)
	}
	minted, err := vclock.Minter{
		Node: ring.NodeID{1}, Incarnation: 1, Now: now, Stamp: c.hlc.Next(now), Limits: vclock.DefaultLimits(1 << 20),
		Birth: func() vclock.Birth { c.births++; return vclock.Birth{Millis: uint64(now), Rand: c.births} },
	}.Mint(cur, req.Write)
	if err != nil {
		return coordinator.PutResult{}, err
	}
	c.record = minted.Record
	return coordinator.PutResult{Acks: 2, N: 3, Late: 1, Repeated: minted.Existing, Object: minted.Record.Clone()}, nil
}

func (c oneCopy) Get(_ context.Context, req coordinator.GetRequest) (coordinator.GetResult, error) {
	c.enter()
	c.lastGet = req
	return coordinator.GetResult{Object: c.record.Clone(), Acks: 2, N: 3, Late: 1}, nil
}

func (c oneCopy) List(context.Context, coordinator.ListRequest) (coordinator.ListPage, error) {
	return coordinator.ListPage{Keys: []string{c.target.Key}}, nil
}

// beforeCall runs f before the n-th call of the coordinator from now on.
func (w *world) beforeCall(n int, f func()) { w.hooks[w.calls+n] = f }

// option completes a write.
type option func(*Write)

func replacing(w *Write) { w.Replace = true }
func deleting(w *Write)  { w.Delete = true }

func named(idempotencyKey string) option { return func(w *Write) { w.IdempotencyKey = idempotencyKey } }
func in(s *session.Session) option       { return func(w *Write) { w.Session = s } }
func only(c Conditions) option           { return func(w *Write) { w.Conditions = c } }

// after sends the context of a result, if it has one.
func after(res Result) option {
	return func(w *Write) {
		if w.HasContext = res.Token != ""; w.HasContext {
			var err error
			if w.Context, err = vclock.ParseToken(res.Token, w.Scope()); err != nil {
				panic(err)
			}
		}
	}
}

// try does a write. The write's session learns the result.
func (w *world) try(value string, options ...option) (Result, error) {
	wr := Write{Target: w.target, Value: []byte(value)}
	for _, o := range options {
		o(&wr)
	}
	res, err := w.Write(w.t.Context(), wr)
	if s := wr.Session; s != nil && err == nil {
		*s = s.With(s.After(res.Seen))
	}
	return res, err
}

func (w *world) put(value string, options ...option) Result {
	w.t.Helper()
	res, err := w.try(value, options...)
	if err != nil {
		w.t.Fatalf("write of %q: %v", value, err)
	}
	return res
}

func (w *world) get(s *session.Session) Result {
	w.t.Helper()
	res, err := w.Read(w.t.Context(), Read{w.target, ReadOptions{Session: s}})
	if err != nil {
		w.t.Fatal(err)
	}
	return res
}

// values returns the sorted live values of an object.
func values(o vclock.Object) (out []string) {
	for _, v := range o.Answer(0, false).Live {
		out = append(out, string(v.Value))
	}
	slices.Sort(out)
	return out
}

// holds checks the live values of the key.
func (w *world) holds(want ...string) {
	w.t.Helper()
	if slices.Sort(want); !slices.Equal(values(w.record.Object), want) {
		w.t.Errorf("the key holds %q, want %q", values(w.record.Object), want)
	}
}
