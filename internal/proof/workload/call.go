package workload

import (
	"fmt"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// callAttempts bounds the attempts of a call.
const callAttempts = 4

// retryMark is what Dunlin's clients add to a request after an attempt with an unknown outcome.
const retryMark = "&since=0"

// call is one write of a caller.
type call struct {
	request
	shape  shape
	place  place
	number int // among the writes of its key
	record *checker.Operation
}

// calls are the writes of one request.
type calls struct {
	list       []*call
	batchQuery string // empty: the request is no batch, and has at most one write
}

// callQuery returns the parameters of a caller's request. The quorums are the defaults, unless the run may lose two disks.
func (c *client) callQuery(strict, writes bool) string {
	query := "?timeout=" + c.opt.Timeout.String()
	if strict {
		query += "&sloppy=false"
	}
	if writes && c.opt.LeastW > c.opt.N/2+1 {
		query += fmt.Sprint("&w=", c.opt.LeastW)
	}
	return query
}

// datedKey returns a new Idempotency-Key as Dunlin's clients make it: a UUID of version 7.
func (c *client) datedKey() string {
	ms, random := time.Now().Add(c.opt.ClockOffset).UnixMilli(), c.rnd.Uint64()
	return fmt.Sprintf("%08x-%04x-7000-8%03x-%012x", ms>>16, ms&0xffff, random>>52, random&(1<<48-1))
}

// readCalled reads a key of the callers.
func (c *client) readCalled(p place) (seen, bool) {
	p.noHints = c.opt.NoHints
	return c.read(p, c.callQuery(p.strict, false))
}

// prepare makes a call, and first reads the key if the shape needs that. It returns nil if the read gives nothing to refer to.
func (c *client) prepare(p place, s shape) *call {
	var read seen
	if s.needsRead() {
		var ok bool
		if read, ok = c.readCalled(p); !ok || read.token == "" || s.ifMatch && read.etag == "" {
			return nil
		}
	}
	one := &call{request: s.request(p.path()+c.callQuery(p.strict, true), read), shape: s, place: p, number: c.addKeyedWrite(p.name())}
	one.record = &checker.Operation{
		Kind: checker.Delete, Client: c.id, Bucket: p.bucket, Key: p.key, Region: c.region, Context: one.token, Sure: read.sure,
		Blind: s.blind(), Strict: p.strict || c.opt.NoHints, W: max(c.opt.N/2+1, c.opt.LeastW),
	}
	if !s.delete {
		c.n++
		one.record.Kind, one.record.Value = checker.Put, fmt.Sprintf("a%d-%d", c.id, c.n)
		one.body = checker.Value(one.record.Value, c.opt.ValueSize)
	}
	return one
}

// mayRepeat reports whether a call was acknowledged, and the nodes must still remember it. Beyond the notes of a key, they remember
// a request only until they restart.
func (c *client) mayRepeat(one *call) bool {
	remembered := c.opt.NoRestarts || c.keyedWrites(one.place.name())-one.number < MaxIdempotent
	return remembered && one.record.Outcome == checker.Acked && c.Since()-one.record.Start < lateFor && one.record.Region == c.region
}

// repetition returns the same call with a record of its own.
func (one call) repetition() *call {
	o := *one.record
	o.Again, o.Attempts, o.Answer, o.Degraded = true, 0, "", false
	one.record, one.twice = &o, false
	return &one
}

// sendCalls sends the writes, retries those that fail, and records them. It reports whether all were acknowledged.
func (c *client) sendCalls(x calls) (acked bool) {
	if x.batchQuery != "" { // a batch has no session
		defer func(session string) { c.session = session }(c.session)
		c.session = ""
	}
	for _, one := range x.list {
		o := one.record
		if o.Start = c.Since(); !o.Again {
			one.idempotency = c.datedKey()
		}
		o.Outcome, o.Session, o.Idempotent = checker.None, c.number(), one.idempotency
	}
	acked = true
	for len(x.list) > 0 {
		answers, err := c.attemptCalls(x)
		var failed []*call
		for i, one := range x.list {
			if a := answers[i]; one.note(a, err) {
				c.recordCall(one, a, x.batchQuery != "")
				acked = acked && one.record.Outcome == checker.Acked
			} else {
				failed = append(failed, one)
			}
		}
		x.list = failed
		time.Sleep(time.Millisecond) // in virtual time, the next request could otherwise seem concurrent with this one
	}
	return acked
}

// attemptCalls sends the writes once, and returns an answer for each. It adds since if an earlier attempt may have had an effect.
func (c *client) attemptCalls(x calls) ([]answer, error) {
	since := ""
	for _, one := range x.list {
		if one.record.Again || one.record.Outcome == checker.Unknown {
			since = retryMark
		}
	}
	if x.batchQuery == "" {
		q, o := x.list[0].request, x.list[0].record
		q.path, q.twice = q.path+since, q.twice && o.Attempts == 0
		a, err := c.sendWrite(q, o)
		return []answer{a}, err
	}
	var lines []*line
	for _, one := range x.list {
		lines = append(lines, lineOf(one.place, one.request, one.record))
	}
	return c.sendBatch(x.batchQuery+since, lines)
}

// note enters the answer to an attempt into the call's record, and reports whether the call is over.
func (one *call) note(a answer, err error) (over bool) {
	o := one.record
	o.Resent = o.Outcome == checker.Unknown || one.twice
	o.Attempts++
	noteWrite(o, a, err)
	// No answer tells whether a sloppy attempt of unknown outcome has read R replicas.
	o.Degraded = o.Degraded || !one.place.strict && (o.Resent || o.Outcome == checker.Unknown)
	return err == nil && a.status < 500 || o.Attempts == callAttempts
}

// recordCall records a call whose last answer is a.
func (c *client) recordCall(one *call, a answer, batched bool) {
	o := one.record
	o.End = c.Since()
	if a.blamesClient() && a.status != http.StatusConflict && !a.failsConditionOf(one.request) {
		c.history.Breach(one.place.name(), fmt.Sprintf("%v was refused: %d %s", o, a.status, a.body))
	}
	if o.Outcome == checker.Acked {
		c.countCall(one, a, batched)
	}
	if o.Again {
		o.Strict = o.Strict && !o.Degraded
		if !a.recognisedBy(o.Node) || o.Attempts > 1 { // a recognised repetition needs no excuse
			c.history.Record(o)
		}
		c.count("repeats")
		return
	}
	c.history.Record(o)
	c.recordCondition(one)
	if batched {
		c.count(fmt.Sprint("batch ", o.Kind, " ", o.Outcome))
	} else {
		c.count(fmt.Sprint(o.Kind, " idempotent ", o.Outcome))
	}
}

// recordCondition records a condition that has held as a read: the node has found no value, or the values of the ETag.
func (c *client) recordCondition(one *call) {
	o := one.record
	if o.Outcome != checker.Acked || !o.Strict || o.Degraded || !one.shape.ifMatch && !one.shape.ifAbsent {
		return
	}
	read := &checker.Operation{
		Kind: checker.Get, Client: o.Client, Bucket: o.Bucket, Key: o.Key, Node: o.Node + ", as a condition", Region: o.Region,
		Strict: true, Outcome: checker.Acked, Start: o.Start, End: o.End,
	}
	if one.shape.ifMatch {
		read.Got = o.Sure
	}
	c.history.Record(read)
}

// countCall counts the ways in which an acknowledged call was sent.
func (c *client) countCall(one *call, a answer, batched bool) {
	o, later := one.record, c.keyedWrites(one.place.name())-one.number
	c.countSending(one.shape.name, map[string]bool{
		"alone": !batched, "batch": batched, "retry": o.Again || o.Attempts > 1, "lww": o.Bucket == c.opt.LWW,
		"forwarded": !one.twice && a.header.Get("Dunlin-Node") != o.Node, "session": o.Session > 0,
		"busy": one.number > keptNotes, "retry after 4": o.Again && later > namedNotes, "retry after 64": o.Again && later > keptNotes,
	})
}
