package kv

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/model/crdt"
	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

func (c oneCopy) Change(_ context.Context, req coordinator.ChangeRequest) (coordinator.PutResult, error) {
	c.enter()
	c.lastGet = coordinator.GetRequest{Seen: req.Seen, Hears: req.Hears}
	now := c.clock.UnixMilli()
	minted, err := crdt.Apply(vclock.Minter{
		Node: ring.NodeID{1}, Incarnation: 1, Now: now, Stamp: c.hlc.Next(now), Limits: vclock.DefaultLimits(1 << 20),
		Birth: func() vclock.Birth { c.births++; return vclock.Birth{Millis: uint64(now), Rand: c.births} },
	}, c.record, req.Write, new(crdt.Memory))
	if err != nil {
		return coordinator.PutResult{}, err
	}
	c.record = minted.Record
	res := coordinator.PutResult{Acks: 2, N: 3, Late: 1, Repeated: minted.Existing, Object: minted.Record.Clone()}
	for i := range res.Object.Siblings {
		if !req.ReturnBody {
			res.Object.Siblings[i].Value = nil
		}
	}
	return res, nil
}

func changing(w *Write) { w.Change = w.Props.Type }

// newSplitSet returns a world whose set has two siblings: one side has removed "old", the other has added "new".
func newSplitSet(t *testing.T) *world {
	w := newWorld(t)
	w.target.Props.Type = crdt.Set
	w.put(`{"add":["old"]}`, changing)
	other := &vclock.Record{Object: w.record.Object}
	w.put(`{"remove":["old"]}`, changing)
	w.through(other, `{"add":["new"]}`, changing, named("new"))
	if len(w.record.Siblings) != 2 {
		t.Fatalf("%d siblings: the test shows nothing", len(w.record.Siblings))
	}
	return w
}

func TestTypedSiblingsAreShownAsOne(t *testing.T) {
	w := newSplitSet(t)
	read := w.get(nil)
	if len(read.Live) != 1 || string(read.Live[0].Value) != `["new"]` || read.Token != "" {
		t.Errorf("read %+v", read)
	}
	if retry := w.put(`{"add":["new"]}`, changing, named("new")); !retry.Repeated || len(retry.Live) != 1 || retry.Version != "" {
		t.Errorf("a retry without values: %+v", retry)
	}
	unchanged := only(Conditions{Match: &Versions{List: []string{read.Version}}})
	w.put(`{"add":["a"]}`, changing, unchanged)
	if _, err := w.try(`{"add":["b"]}`, changing, unchanged); !errors.As(err, new(*ConditionError)) {
		t.Errorf("a change with an old version: %v", err)
	}
}

// After the type was removed, the context of a read must cover all siblings that the read has joined.
func TestAPlainWriteReplacesTheTypedSiblingsThatItRead(t *testing.T) {
	w := newSplitSet(t)
	w.target.Props.Type = ""
	w.put("plain", after(w.get(nil)))
	w.holds("plain")
}

// A removal in a session must find the session's add, whichever replicas answer first.
func TestAChangeReadsByItsSession(t *testing.T) {
	w, s := newWorld(t), new(session.Session)
	w.target.Props.Type = crdt.Set
	w.put(`{"add":["a"]}`, changing, in(s))
	added := w.record.Context
	w.put(`{"remove":["a"]}`, changing, in(s))
	if seen := w.lastGet.Seen; len(seen) != 1 || !seen[0].KnownTo(added) {
		t.Errorf("the removal names %v", seen)
	}
}

// The window of a rate limiter ends while the replicas store the increment.
func TestAChangeShowsItsValueAlthoughThatHasExpired(t *testing.T) {
	w := newWorld(t)
	w.target.Props.Type = crdt.Counter
	hit := func(wr *Write) { wr.Change, wr.ReturnBody, wr.TTL = crdt.Counter, true, time.Second }
	end := w.put("500", hit).Live[0].Expiry
	w.Service = New(slowChange{oneCopy{w}}, Options{Now: w.now})
	if res := w.put("1", hit); len(res.Live) != 1 || string(res.Live[0].Value) != "501" || res.Live[0].Expiry != end {
		t.Errorf("the answer shows %+v", res.Live)
	}
}

// slowChange takes a minute to acknowledge a change.
type slowChange struct{ oneCopy }

func (c slowChange) Change(ctx context.Context, req coordinator.ChangeRequest) (coordinator.PutResult, error) {
	defer func() { c.clock = c.clock.Add(time.Minute) }()
	return c.oneCopy.Change(ctx, req)
}
