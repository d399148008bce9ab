package coordinator

import (
	"context"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/internal/model/staleness"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// Some reads are compared with all replicas after their answer. What another replica holds besides is stale only if its client had
// the answer before the read began: a write that was under way could be missed by any read. Only the node that answered the write
// knows. It is asked how long ago that was, so no clock is compared with another one.

const (
	checkTimeout = 2 * time.Second
	// checkWindow is for how long after its answer a write counts as lately written.
	checkWindow = 10 * time.Second
)

// EndpointAnswered asks a node how long ago it answered a write.
const EndpointAnswered = "kv.answered"

// readUnlessSame reads what a replica holds of a key, without the object if it is the known one.
func (c *Coordinator) readUnlessSame(ctx context.Context, r *ring.Ring, k replica.Key, known vclock.Digest, id ring.NodeID) (answer, error) {
	if id == c.deps.Self {
		got, err := c.localCopy(r, k)
		return answerOf(got), err
	}
	m := readMessage{epoch: r.Epoch(), bucket: k.Bucket, key: k.Key, mode: readUnless, digest: known}
	b, err := c.peers.Call(ctx, id, EndpointRead, m.encode())
	if err != nil {
		return answer{}, err
	}
	return decodeAnswer(b)
}

// finishedRead is a read whose client has its answer.
type finishedRead struct {
	req    GetRequest
	merged vclock.Object
	began  time.Time
}

// checkSome compares now and then a read with all replicas, in the background.
func (c *Coordinator) checkSome(req GetRequest, res GetResult, began time.Time) {
	more := len(req.Seen) > 0 || req.Hears > session.One // than R replicas may have been heard
	if more || res.N < 2 || res.Degraded || c.opt.CheckEvery < 0 || !c.samples.due(&c.samples.nextCheck, c.opt.CheckEvery) {
		return
	}
	read := finishedRead{req, res.Object, began}
	c.work.Go(func() {
		ctx, cancel := context.WithTimeout(c.closing, checkTimeout)
		defer cancel()
		if check, ok := c.check(ctx, read); ok {
			c.metrics.checks.WithLabelValues(string(check.Outcome)).Inc()
			c.samples.mu.Lock()
			defer c.samples.mu.Unlock()
			c.samples.checks.add(check, maxChecks)
		}
	})
}

// check compares a read with the replicas that are alive. It is not ok if nobody can tell about the newest write.
func (c *Coordinator) check(ctx context.Context, read finishedRead) (out staleness.Check, ok bool) {
	e := c.deps.View.Epochs()
	if e == nil {
		return out, false
	}
	r := e.Reading()
	k := replica.Key{Partition: r.Partition(read.req.Bucket, read.req.Key), Bucket: read.req.Bucket, Key: read.req.Key}
	out.R = c.originOf(e, c.deps.Self).Read(r, k.Partition, read.req.R, 0).R
	var known vclock.Digest
	if !read.merged.IsZero() {
		known = read.merged.Digest(k.Bucket, k.Key)
	}
	var missed []vclock.Sibling
	for _, id := range c.peers.Nearest(e, r.Primaries(k.Partition)) {
		if !c.peers.Up(e, id) {
			continue
		}
		asked := time.Now()
		a, err := c.readUnlessSame(ctx, r, k, known, id)
		if err != nil {
			return out, false
		}
		out.Took = append(out.Took, time.Since(asked))
		for _, s := range a.object.Siblings {
			if !read.merged.Context.Covers(s.Dot) && !slices.ContainsFunc(missed, func(m vclock.Sibling) bool { return m.Dot == s.Dot }) {
				missed = append(missed, s)
			}
		}
	}
	if len(missed) == 0 {
		return c.checkFresh(ctx, r, k, read, out)
	}
	out.Outcome = staleness.Fresh
	for _, s := range missed {
		at, known, err := c.answered(ctx, r, k, s)
		switch {
		case err == nil && !known, known && at.early.After(read.began): // it was never answered, or only since
		case known && !at.late.After(read.began):
			out.Outcome, out.W, out.Since = staleness.Stale, at.w, max(out.Since, read.began.Sub(at.late))
		case out.Outcome == staleness.Fresh:
			out.Outcome = staleness.Undecided
		}
	}
	return out, true
}

// checkFresh says how long before the read its newest write was answered.
func (c *Coordinator) checkFresh(ctx context.Context, r *ring.Ring, k replica.Key, read finishedRead, out staleness.Check) (staleness.Check, bool) {
	out.Outcome = staleness.Fresh
	var newest vclock.Sibling
	for _, s := range read.merged.Siblings {
		if s.Stamp > newest.Stamp {
			newest = s
		}
	}
	if c.now().Sub(newest.Stamp.Time()) > 2*checkWindow { // clocks differ
		return out, true
	}
	if at, known, _ := c.answered(ctx, r, k, newest); known && at.late.Before(read.began) {
		if since := read.began.Sub(at.late); since < checkWindow {
			out.W, out.Since = at.w, since
		}
	}
	return out, true
}

// moment is when a write was answered, by the clock of the node that asks.
type moment struct {
	early, late time.Time
	w           int
}

// answered asks when the client of a write had its answer. The write's dot names the node that answered it; that of a request with an
// Idempotency-Key names none, so all primaries are asked. err says that it is not known because somebody did not tell.
func (c *Coordinator) answered(ctx context.Context, r *ring.Ring, k replica.Key, s vclock.Sibling) (at moment, known bool, err error) {
	ask := []ring.NodeID{ring.NodeID(s.Dot.Actor.Node)}
	if _, member := r.Member(ask[0]); !member {
		ask = r.Primaries(k.Partition)
	}
	for _, id := range ask {
		sent := time.Now()
		a := answeredReply{}
		if id == c.deps.Self {
			a.age, a.w, a.known = c.samples.age(s.Dot, s.Stamp, c.now())
		} else if b, failed := c.peers.Call(ctx, id, EndpointAnswered, encodeAnswered(s.Dot, s.Stamp)); failed != nil {
			err = failed
		} else if failed := a.decode(b); failed != nil {
			err = failed
		}
		if a.known {
			return moment{sent.Add(-a.age), time.Now().Add(-a.age), a.w}, true, nil
		}
	}
	return moment{}, false, err
}

// answeredReply is how long ago a node answered a write.
type answeredReply struct {
	age   time.Duration
	w     int
	known bool
}

const answeredVersion = 1

func (a *answeredReply) fields() []any {
	return []any{answeredVersion, &a.age, wire.Max(ring.MaxN, &a.w), &a.known}
}

func (a *answeredReply) encode() []byte { return wire.Marshal(a.fields()...) }

func (a *answeredReply) decode(b []byte) error { return wire.Unmarshal(b, a.fields()...) }

func encodeAnswered(dot vclock.Dot, stamp vclock.Stamp) []byte {
	actor := dot.Actor
	return wire.Marshal(answeredVersion, &actor.Node, &actor.Birth.Millis, &actor.Birth.Rand, &dot.Counter, &stamp)
}

func decodeAnswered(b []byte) (dot vclock.Dot, stamp vclock.Stamp, err error) {
	err = wire.Unmarshal(b, answeredVersion, &dot.Actor.Node, &dot.Actor.Birth.Millis, &dot.Actor.Birth.Rand, &dot.Counter, &stamp)
	return dot, stamp, err
}

func (c *Coordinator) serveAnswered(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	dot, stamp, err := decodeAnswered(body)
	if err != nil {
		return nil, badRequest(err)
	}
	var a answeredReply
	a.age, a.w, a.known = c.samples.age(dot, stamp, c.now())
	return a.encode(), nil
}
