package coordinator

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/checker"
	"github.com/dunlindb/dunlin/vclock"
)

// client is one of those whose answers are judged. It asks any node that is not judged down.
type client struct {
	*promises
	id      int // 0: it has no session
	random  *rand.Rand
	session session.Session
	seen    map[string]seen // by key: its latest read
	written int
	late    []*attempted // acknowledged writes that it may send again
}

// seen is a context, and what it was read with.
type seen struct {
	context vclock.Context
	values  []string
}

// attempted is a write as it was sent.
type attempted struct {
	checker.Operation
	req PutRequest
}

func (c *client) run() {
	for !c.over.Load() {
		key := promisedKeys[c.random.IntN(len(promisedKeys))]
		known := c.seen[key]
		switch x := c.random.IntN(100); {
		case x < 50:
			c.read(key)
		case x < 65:
			c.write(c.newWrite(key, known, false))
		case x < 70:
			c.write(c.newWrite(key, seen{}, false))
		case x < 90 && (c.blind || !known.context.IsZero()):
			if c.blind && x < 75 {
				known = seen{}
			}
			c.write(c.newWrite(key, known, true))
		case x >= 90 && len(c.late) > 0:
			c.repeat(c.late[c.random.IntN(len(c.late))])
		}
		time.Sleep(upTo(c.random, 400*time.Millisecond))
	}
}

// node picks one that answers.
func (c *client) node() *testNode {
	alive := c.alive()
	return alive[c.random.IntN(len(alive))]
}

func (c *client) read(key string) {
	strict := c.random.IntN(3) == 0
	req := GetRequest{Bucket: "b", Key: key, R: 1 + c.random.IntN(3), Sloppy: !strict && c.random.IntN(4) > 0, LastWriteWins: c.lww}
	if strict {
		req.R = c.r
	}
	if c.id > 0 {
		req.Seen, req.Hears = c.session.Of(keyOf(key)), max(c.session.Hears, session.One)
	}
	n := c.node()
	o := &checker.Operation{
		Client: c.id, Session: c.id, Kind: checker.Get, Bucket: "b", Key: key, Node: n.c.name(n.Epochs())(n.id), Strict: strict,
		Start: c.since(), Outcome: checker.Unknown,
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second+upTo(c.random, 8*time.Second))
	defer cancel()
	if strict && c.random.IntN(4) == 0 { // a listing without the key says what a read that finds nothing does
		o.Session = 0
		page, err := n.c.List(ctx, ListRequest{Bucket: "b", Limit: 10, R: req.R, LastWriteWins: c.lww})
		if o.End = c.since(); err == nil && !slices.Contains(page.Keys, key) {
			o.Outcome = checker.Acked
			c.history.Record(o)
		}
		return
	}
	got, err := n.c.Get(ctx, req)
	if o.End = c.since(); err == nil {
		a := got.Object.Answer(n.now().UnixMilli(), c.lww)
		o.Outcome, o.Degraded, o.Answer = checker.Acked, got.Degraded, token(a.Context)
		o.Got, o.Dots = shown(a)
		c.seen[key] = seen{a.Context, o.Got}
		c.learn(session.Answer{Key: keyOf(key), Object: got.Object, Late: got.Late, Read: true, Degraded: got.Degraded})
	}
	c.history.Record(o)
}

func token(c vclock.Context) string {
	if c.IsZero() {
		return ""
	}
	return c.Token(vclock.Scope{})
}

func (c *client) learn(a session.Answer) {
	if c.id == 0 {
		return
	}
	a.LastWriteWins = c.lww
	c.session = c.session.With(c.session.After(a))
}

// newWrite makes a write that replaces what the client has seen.
func (c *client) newWrite(key string, known seen, deleted bool) *attempted {
	c.written++
	strict := c.random.IntN(3) == 0
	a := &attempted{
		checker.Operation{
			Client: c.id, Session: c.id, Kind: checker.Put, Value: fmt.Sprintf("%d.%d", c.id, c.written), Bucket: "b", Key: key,
			Sure: known.values, Strict: strict, Context: token(known.context),
		},
		PutRequest{Bucket: "b", Key: key, HasContext: !known.context.IsZero(), W: 1 + c.random.IntN(3), Sloppy: !strict && c.random.IntN(4) > 0},
	}
	if strict {
		a.req.W = c.w
	}
	if c.decays {
		a.req.W = max(a.req.W, 2) // what one replica acknowledged is lost with its copy
	}
	a.req.R = 4 - a.req.W // a retry finds the first write only if R+W > N
	a.req.Write = value(a.Value)
	a.req.Write.ID = vclock.WriteID{Key: [16]byte{byte(c.id), byte(c.written), byte(c.written >> 8)}, Body: [16]byte{1}, Client: key != promisedKeys[0] && !c.apart}
	if a.req.Write.ID.Client {
		a.Idempotent = a.Value
	}
	if deleted {
		a.Kind, a.Value, a.Blind = checker.Delete, "", known.context.IsZero()
		a.req.Write.Deleted, a.req.Write.Value, a.req.Write.ContentType = true, nil, ""
	}
	a.req.Write.Context, a.req.Write.LastWriteWins = known.context, c.lww
	for _, n := range c.session.Of(keyOf(key)) { // as package api does
		a.req.Write.Context.Stamp = max(a.req.Write.Context.Stamp, n.Stamp)
	}
	return a
}

// repeat sends once more what was acknowledged: that has no second effect.
func (c *client) repeat(a *attempted) {
	again := *a
	again.Again = true
	c.write(&again)
}

// write sends a write. With an Idempotency-Key it is sent to two nodes at once, now and then, and again until it is acknowledged.
func (c *client) write(a *attempted) {
	a.W, a.Outcome, a.Start, a.Node = a.req.W, checker.None, c.since(), ""
	for a.Attempts = 0; a.Attempts == 0 || a.Idempotent != "" && a.Attempts < 4 && a.Outcome != checker.Acked; a.Attempts++ {
		nodes := []*testNode{c.node()}
		if a.Idempotent != "" && c.random.IntN(3) == 0 {
			nodes = append(nodes, c.node())
		}
		var both sync.WaitGroup
		results, errs := make([]PutResult, len(nodes)), make([]error, len(nodes))
		ctx, cancel := context.WithTimeout(context.Background(), time.Second+upTo(c.random, 4*time.Second))
		for i, n := range nodes {
			a.Node += n.c.name(n.Epochs())(n.id) + " "
			both.Go(func() { results[i], errs[i] = n.c.Put(ctx, a.req) })
		}
		both.Wait()
		cancel()
		for i, err := range errs {
			c.told(a, results[i], err)
		}
	}
	a.End = c.since()
	c.history.Record(&a.Operation)
	if a.Outcome == checker.Acked && a.Idempotent != "" && !a.Again {
		c.late = append(c.late, a)
	}
}

// told is what one answer tells of a write.
func (c *client) told(a *attempted, res PutResult, err error) {
	if q, ok := errors.AsType[*peer.QuorumError](err); ok && q.Outcome != peer.None && a.Outcome == checker.None {
		a.Outcome = checker.Unknown
	}
	if err != nil {
		return
	}
	a.Outcome = checker.Acked
	learnt := vclock.Object{Siblings: slices.DeleteFunc(slices.Clone(res.Object.Siblings), func(s vclock.Sibling) bool { return s.ID != a.req.Write.ID })}
	if len(learnt.Siblings) == 0 {
		learnt = res.Object
	}
	c.learn(session.Answer{Key: keyOf(a.Key), Object: learnt, Late: res.Late})
}
