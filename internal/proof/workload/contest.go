package workload

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// Contest is what several clients do with one key that nobody else uses, all at the same time and without long pauses. They
// send most of their writes to two nodes at once, and repeat them later, also with the context of a later read.
type Contest struct {
	Bucket, Key string
	Clients     int
	Steps       int           // of each client
	Pause       time.Duration // between two steps, at most
	Keep        bool          // nobody deletes the key
	Seed        uint64
}

// Compete holds a contest, and returns when it is over.
func (g Guest) Compete(x Contest) {
	var all sync.WaitGroup
	for i := range x.Clients {
		one, n := g.client(Node{})
		one.only, one.contest = nil, fmt.Sprintf("%d.%d", n, i)
		one.rnd = rand.New(rand.NewPCG(x.Seed, uint64(i)))
		one.travel()
		all.Go(func() {
			for range x.Steps {
				one.compete(place{bucket: x.Bucket, key: x.Key, strict: one.rnd.IntN(2) == 0}, x.Keep)
				time.Sleep(time.Duration(one.rnd.Int64N(int64(x.Pause) + 1)))
			}
		})
	}
	all.Wait()
}

// compete is one step of a client in a contest.
func (c *client) compete(p place, keep bool) {
	known := c.memory[p.name()]
	switch x := c.rnd.IntN(100); {
	case x < 20:
		c.get(p)
	case x < 45:
		c.hedge(p, known, keep)
	case x < 60:
		c.hedge(p, seen{}, keep)
	case x < 90 && len(c.late) > 0:
		c.repeat(p, c.late[c.rnd.IntN(len(c.late))], known)
	case !keep && known.token != "":
		c.hedge(p, known, false)
	default:
		c.get(p)
	}
}

// hedge sends a write to two nodes at once: a put or, if keep is false, now and then a delete.
func (c *client) hedge(p place, s seen, keep bool) {
	c.n++
	name := fmt.Sprintf("h%s-%d", c.contest, c.n)
	query, w := c.query(p, "w")
	o := &checker.Operation{Kind: checker.Put, Value: name, W: w, Sure: s.sure, Maybe: s.maybe}
	q := request{method: "PUT", path: p.path() + query, body: checker.Value(name, c.opt.ValueSize), token: s.token, idempotency: name, twice: c.rnd.IntN(4) > 0}
	if !keep && s.token != "" && c.rnd.IntN(3) == 0 {
		o.Kind, o.Value, q.method, q.body = checker.Delete, "", "DELETE", ""
	}
	token := c.write(p, o, q)
	if token != "" && o.Kind == checker.Put {
		c.memory[p.name()] = seen{token: token, sure: s.sure, maybe: append(slices.Clone(s.maybe), name)}
	}
	if o.Outcome == checker.Acked {
		c.late = append(c.late, late{request: q, at: c.Since(), of: o})
	}
}

// repeat sends a write once more that was acknowledged, through any node: as it was or, if the client has read its value
// since, with the context of that read.
func (c *client) repeat(p place, l late, known seen) {
	query, w := c.query(p, "w")
	o := &checker.Operation{Kind: l.of.Kind, Value: l.of.Value, W: w, Sure: l.of.Sure, Maybe: l.of.Maybe, Again: true}
	q := l.request
	q.path, q.twice = p.path()+query, c.rnd.IntN(4) == 0
	if o.Kind == checker.Put && slices.Contains(known.sure, o.Value) && c.rnd.IntN(2) == 0 {
		q.token, o.Sure, o.Maybe = known.token, nil, slices.Concat(known.sure, known.maybe)
	}
	c.write(p, o, q)
}
