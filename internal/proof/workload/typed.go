package workload

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// Typed clients use counters, sets and documents as sets of names, each of which is added once. So the checker judges them by the
// rules of siblings. A set holds the names, and a document has them as fields of a few inner objects. The n-th name of a counter is
// an increment of 4^n, so a digit of the count tells how often that increment was counted.
const (
	typedKeys     = 3  // of each type, at a time
	namesOfKey    = 26 // then a new key takes its place: 4^26 is within a counter's range
	typedAttempts = 3  // of one request, so that a digit cannot overflow
)

var typeNames = []string{"counter", "set", "document"}

// Buckets returns the JSON properties of the buckets that must have some before the workload starts, by bucket.
func (o Options) Buckets() map[string]string {
	out := map[string]string{}
	if o.LWW != "" {
		out[o.LWW] = `{"conflict":"lww"}`
	}
	if o.StrongClients > 0 {
		out[o.StrongBucket()] = `{"consistency":"strong"}`
	}
	if o.TypedClients > 0 {
		for _, t := range typeNames {
			out[o.Bucket+"-"+t] = `{"type":"` + t + `"}`
		}
	}
	o.addChanges(out)
	return out
}

// typeOf returns the type of a bucket's values, or "".
func (o Options) typeOf(bucket string) string {
	if t, ok := strings.CutPrefix(bucket, o.Bucket+"-"); ok && slices.Contains(typeNames, t) {
		return t
	}
	return ""
}

// typedSlot returns the present key of a slot, and how many names it has given out. With add, that includes a new one.
func (c *Workload) typedSlot(t string, i int, add bool) (key string, names int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.typed[slices.Index(typeNames, t)*typedKeys+i]
	if add {
		if s.uses == namesOfKey {
			s.generation, s.uses = s.generation+1, 0
		}
		s.uses++
	}
	return keyName(i, s.generation), s.uses
}

// typedPlaces names the typed keys that were used. The caller holds c.mu.
func (c *Workload) typedPlaces() (out [][2]string) {
	for i, s := range c.typed {
		for generation := range s.generation + 1 {
			out = append(out, [2]string{c.opt.Bucket + "-" + typeNames[i/typedKeys], keyName(i%typedKeys, generation)})
		}
	}
	return out
}

// typedStep is one operation of a typed client.
func (c *client) typedStep() {
	t, i, x := typeNames[c.rnd.IntN(len(typeNames))], c.rnd.IntN(typedKeys), c.rnd.IntN(100)
	adds := x < 45
	key, names := c.typedSlot(t, i, adds)
	p := place{bucket: c.opt.Bucket + "-" + t, key: key, strict: c.rnd.IntN(2) == 0}
	switch {
	case adds:
		p.everywhere = p.strict && c.region == "" && x < 12
		o := c.addName(p, t, names-1)
		if p.everywhere = false; len(o.Tries) > 1 && t != "counter" { // while an attempt may still be stranded
			c.removeName(p, t, names-1)
		} else if len(o.Tries) > 1 && i == 0 {
			c.removeAll(p, t)
		}
	case x < 60 && t != "counter" && names > 0:
		c.removeName(p, t, c.rnd.IntN(names))
	case x >= 60 && x < 68 && i == 0: // few keys, since a delete excuses much
		c.removeAll(p, t)
	case x >= 68 && x < 76 && len(c.late) > 0:
		if l := c.late[c.rnd.IntN(len(c.late))]; c.Since()-l.at < lateFor {
			c.again(l)
		}
	case x >= 97 && c.opt.Callers > 0:
		c.touchTyped(p, t)
	default:
		c.get(p)
	}
}

// addName adds a key's n-th name, mostly with an Idempotency-Key.
func (c *client) addName(p place, t string, n int) *checker.Operation {
	q := changeOf(t, n, true)
	if !c.opt.NoRetries && c.rnd.IntN(3) > 0 {
		q.idempotency, q.twice, q.hasty = p.name()+"/"+nameOf(n), c.rnd.IntN(4) == 0, c.rnd.IntN(2) == 0
	}
	return c.add(p, t, n, q)
}

// add sends the request q, which adds the n-th name.
func (c *client) add(p place, t string, n int, q request) *checker.Operation {
	o := &checker.Operation{Kind: checker.Put, Value: nameOf(n), Increment: t == "counter"}
	q = c.change(p, o, q)
	if q.idempotency != "" && o.Outcome == checker.Acked && p.strict { // only then must a repetition find the receipt
		q.twice = false
		if c.late = append(c.late, late{request: q, at: c.Since(), of: o}); len(c.late) > maxLate {
			c.late = slices.Delete(c.late, 0, maxLate/4)
		}
	}
	time.Sleep(time.Millisecond) // in virtual time, the client's next request could otherwise seem concurrent with this one
	return o
}

// change sends a typed write, whose path holds only further parameters, and returns it as it was sent.
func (c *client) change(p place, o *checker.Operation, q request) request {
	query, w := c.query(p, "w")
	q.path, q.attempts = p.path()+query+q.path, typedAttempts
	if q.twice {
		q.attempts = 1
	}
	if q.idempotency != "" {
		q.path += "&trace=true" // for noteAttempt
	}
	o.W, o.Typed, o.Hedged = w, true, q.twice
	o.Everywhere = p.strict && c.region == "" && (p.everywhere || c.opt.StrictW == c.opt.N)
	q = c.imitate(p, q)
	c.write(p, o, q)
	return q
}

func nameOf(n int) string { return "n" + strconv.Itoa(n) }

// changeOf returns the request that adds or removes the n-th name.
func changeOf(t string, n int, add bool) request {
	switch {
	case t == "counter":
		return request{method: "POST", path: fmt.Sprintf("&add=%d", int64(1)<<(2*n))}
	case t == "set" && add:
		return request{method: "POST", body: fmt.Sprintf(`{"add":[%q]}`, nameOf(n))}
	case t == "set":
		return request{method: "POST", body: fmt.Sprintf(`{"remove":[%q]}`, nameOf(n))}
	case add && isObject(n):
		return request{method: "PATCH", body: fieldPatch(n, "{}")}
	case add:
		return request{method: "PATCH", body: fieldPatch(n, "true")}
	}
	return request{method: "PATCH", body: fieldPatch(n, "null")}
}

// isObject reports whether a document holds the n-th name as an object. The others are true. A field that is false is no name.
func isObject(n int) bool { return n%2 == 0 }

// fieldPatch returns the patch that sets the field of the n-th name.
func fieldPatch(n int, value string) string {
	return fmt.Sprintf(`{"group%d":{%q:%s}}`, n%3, nameOf(n), value)
}

// names returns the names in the answer to a read of a typed key. A name that a counter has counted twice is there twice.
func (a answer) names(t string) (names []string, err error) {
	switch {
	case a.status == http.StatusNotFound:
		return nil, nil
	case a.status != http.StatusOK:
		return nil, fmt.Errorf("a %s has siblings: %s", t, a.body)
	case t == "set":
		err = json.Unmarshal([]byte(a.body), &names)
	case t == "counter":
		var count uint64
		err = json.Unmarshal([]byte(a.body), &count)
		for n := 0; count > 0; n, count = n+1, count/4 {
			names = append(names, slices.Repeat([]string{nameOf(n)}, int(count%4))...)
		}
	default:
		var groups map[string]map[string]any
		err = json.Unmarshal([]byte(a.body), &groups)
		for _, group := range slices.Sorted(maps.Keys(groups)) {
			maps.DeleteFunc(groups[group], func(_ string, value any) bool { return value == false })
			names = append(names, slices.Sorted(maps.Keys(groups[group]))...)
		}
	}
	return names, err
}
