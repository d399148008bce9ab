package workload

import (
	"maps"
	"net/http"
	"slices"
)

// shape is a write as Dunlin's clients send it to a bucket of plain values. ../CALLS.md says which call sends which shape.
type shape struct {
	name  string
	share int // how often callers draw it, against the others

	delete   bool
	replace  bool // replace=true
	context  bool // of a read
	ifMatch  bool // with the ETag of a read
	ifAbsent bool
	ttl      bool
}

var replaceShape = shape{name: "replace", share: 16, replace: true}

var shapes = []shape{
	replaceShape,
	{name: "put", share: 2},
	{name: "update", share: 4, context: true},
	{name: "put if absent", share: 1, ifAbsent: true},
	{name: "replace if absent", share: 1, replace: true, ifAbsent: true},
	{name: "update if absent", share: 1, context: true, ifAbsent: true},
	{name: "put if match", share: 1, ifMatch: true},
	{name: "replace if match", share: 1, replace: true, ifMatch: true},
	{name: "touch", share: 1, ifMatch: true, ttl: true},
	{name: "touch with context", share: 1, context: true, ifMatch: true, ttl: true},
	{name: "delete", share: 2, delete: true},
	{name: "delete with context", share: 1, delete: true, context: true},
	{name: "delete if match", share: 1, delete: true, ifMatch: true},
}

// blind reports whether the write replaces values that its client has not read.
func (s shape) blind() bool { return (s.replace || s.delete) && !s.needsRead() && !s.ifAbsent }

func (s shape) needsRead() bool { return s.context || s.ifMatch }

// fitsBatch reports whether a batch with or without replace=true can have the shape as a line.
func (s shape) fitsBatch(replace bool) bool { return !s.ifMatch && (s.delete || s.replace == replace) }

// request returns the request of the shape, without its value and its Idempotency-Key. The path must have a query.
func (s shape) request(path string, read seen) request {
	q := request{method: http.MethodPut, path: path, header: http.Header{}}
	if s.delete {
		q.method = http.MethodDelete
	}
	if s.replace {
		q.path += "&replace=true"
	}
	if s.ttl {
		q.path += "&ttl=10000h" // no value expires during a run
	}
	if s.context {
		q.token = read.token
	}
	if s.ifMatch {
		q.header.Set("If-Match", read.etag)
	}
	if s.ifAbsent {
		q.header.Set("If-None-Match", "*")
	}
	return q
}

// drawShape draws one of the shapes that suit.
func (c *client) drawShape(suits func(shape) bool) shape {
	var lots []shape
	for _, s := range shapes {
		if suits(s) {
			lots = append(lots, slices.Repeat([]shape{s}, s.share)...)
		}
	}
	return lots[c.rnd.IntN(len(lots))]
}

// Sending is one way in which a request of Dunlin's clients was sent. ../CALLS.md has the names of both fields.
type Sending struct{ Shape, Way string }

// Sendings counts the acknowledged requests that were sent as Dunlin's clients send them.
func (c *Workload) Sendings() map[Sending]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.sendings)
}

// countSending counts an acknowledged request under each way that is true.
func (c *Workload) countSending(shape string, ways map[string]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for way, is := range ways {
		if is {
			c.sendings[Sending{shape, way}]++
		}
	}
}
