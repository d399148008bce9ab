package workload

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// emptyValues are the bodies of a PUT that removes all names, by type.
var emptyValues = map[string]string{"counter": "0", "set": "[]", "document": "{}"}

// removeName removes the n-th name of a set or a document. If the name's field is an object, it may overwrite the field instead.
func (c *client) removeName(p place, t string, n int) {
	o, q := &checker.Operation{Kind: checker.Delete, Blind: true, Only: nameOf(n)}, changeOf(t, n, false)
	if t == "document" && isObject(n) && c.rnd.IntN(2) == 0 {
		o.Overwrite, q.body = true, fieldPatch(n, "false") // a concurrent object wins, as an add wins over a removal
		c.change(p, o, q)
		return
	}
	c.change(p, o, c.keyRemoval(q))
}

// removeAll deletes a typed key, or replaces its value by an empty one.
func (c *client) removeAll(p place, t string) {
	o, q := &checker.Operation{Kind: checker.Delete, Blind: true}, request{method: http.MethodDelete}
	if c.rnd.IntN(3) == 0 {
		o.Overwrite, q = true, request{method: http.MethodPut, body: emptyValues[t]}
	}
	c.change(p, o, c.keyRemoval(q))
}

// keyRemoval gives half of the removals an Idempotency-Key, with which they are retried.
func (c *client) keyRemoval(q request) request {
	if !c.opt.NoRetries && c.rnd.IntN(2) == 0 {
		q.idempotency = fmt.Sprintf("removal-%x", c.rnd.Uint64())
	}
	return q
}

// remove takes the n-th name away by any request that can.
func (c *client) remove(p place, t string, n int) {
	if t == "counter" || c.rnd.IntN(2) == 0 {
		c.removeAll(p, t)
	} else {
		c.removeName(p, t, n)
	}
}

// noteAttempt records what an answer says about one attempt of a typed write with an Idempotency-Key.
func (c *client) noteAttempt(o *checker.Operation, start time.Duration, a answer, err error) {
	if is := a.outcome(err); o.Typed && o.Idempotent != "" && is != checker.None {
		o.Tries = append(o.Tries, checker.Attempt{
			Start: start, End: c.Since(), Acked: is == checker.Acked, Repeated: a.header.Get("Dunlin-Repeated") != "",
			Open: err != nil || !a.allForwardsAnswered(),
		})
	}
}

// allForwardsAnswered reports whether the answer has a trace, in which each primary that was sent the write has replied. The steps of a
// primary that replies follow the step "forward". Otherwise the failure follows, as a step "answer".
func (a answer) allForwardsAnswered() bool {
	var doc struct{ Trace []struct{ Kind string } }
	if json.Unmarshal([]byte(a.body), &doc) != nil || len(doc.Trace) == 0 {
		return false
	}
	for i, step := range doc.Trace[1:] {
		if step.Kind == "answer" && doc.Trace[i].Kind == "forward" {
			return false
		}
	}
	return true
}

// TypedKey is a counter, a set or a document that one guest has to itself. It is not safe for concurrent use.
type TypedKey struct {
	c     *client
	place place
	typ   string
}

// TypedKey returns a new key, to which all primaries were asked to add the first name through the node. Successive values of i
// give different types.
func (g Guest) TypedKey(i int, at Node) TypedKey {
	t := typeNames[i%len(typeNames)]
	bucket := g.c.opt.Bucket + "-" + t
	c, _ := g.client(at)
	k := TypedKey{c, place{bucket: bucket, key: g.Key(bucket, func(string) bool { return true }), strict: true}, t}
	c.add(place{bucket: bucket, key: k.place.key, strict: true, everywhere: true}, t, 0, changeOf(t, 0, true))
	return k
}

// AddAndRemove adds a name through one node, which reads only its own copy. It retries through another node, and removes the name there.
func (k TypedKey) AddAndRemove(first, other Node) {
	q := changeOf(k.typ, 1, true)
	q.idempotency, q.hasty = k.place.name(), true
	k.c.only, k.c.retryAt = &first, &other
	k.c.add(k.place, k.typ, 1, q)
	k.c.remove(k.place, k.typ, 1)
}

// RemoveSloppily removes the first name through a node, with the lowest quorum that the workload allows. With addFirst, it adds another
// name before, so that a node without a copy holds a hint.
func (k TypedKey) RemoveSloppily(at Node, addFirst bool) {
	p := place{bucket: k.place.bucket, key: k.place.key, least: true}
	k.c.only = &at
	if addFirst {
		k.c.add(p, k.typ, 1, changeOf(k.typ, 1, true))
	}
	k.c.remove(p, k.typ, 0)
}
