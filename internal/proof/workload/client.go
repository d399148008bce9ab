package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// client is one of the workload.
type client struct {
	*Workload
	id      int
	rnd     *rand.Rand
	http    *http.Client
	memory  map[string]seen // what it keeps from earlier answers, by bucket and key
	late    []late          // acknowledged writes that it may send again, the latest at the end
	once    []place         // keys that it wrote once, and may delete
	done    []calls         // the latest requests of a caller
	n       int
	only    *Node // that it asks; nil: any
	retryAt *Node // takes the place of only after the first attempt of a write; may be nil
	reads   int

	imitations int // writes that imitate has considered

	region   string // of the nodes that it asks now; empty: there are no regions
	renewals int    // of its session

	versions map[string]uint64 // of strong keys: the last that it was told

	contest string // in which it takes part
	session string // what it has seen, as the latest answer has it; empty: it has none
}

// number is that of the client's session, 0 if it has none.
func (c *client) number() int {
	if c.session == "" {
		return 0
	}
	return c.id + 1 + 1000*c.renewals
}

// learn takes the session of an answer.
func (c *client) learn(answers ...answer) {
	var texts []string
	for _, a := range answers {
		if text := a.header.Get("Dunlin-Session"); text != "" {
			texts = append(texts, text)
		}
	}
	if len(texts) > 0 {
		c.session = strings.Join(texts, " ")
	}
}

// late is a write that was acknowledged some time ago.
type late struct {
	request
	key   string // by bucket and key
	keyed int    // the key's writes with an Idempotency-Key, when this one began
	at    time.Duration
	of    *checker.Operation // that it was

	mayMiss bool // the write was sloppy, so a strict read may reach only replicas that lack its note
}

const (
	maxLate = 200              // of a client
	lateFor = 30 * time.Minute // a key remembers a replaced write for an hour
)

// seen is a context, and what it covers (see checker.Operation).
type seen struct {
	token, etag string
	sure, maybe []string
	dots        []string // of what was read
}

// place is a key and how it is used.
type place struct {
	bucket, key string
	strict      bool
	everywhere  bool // a strict write asks for all primaries
	least       bool // a sloppy request asks for as few replicas as it may
	noHints     bool // a sloppy read is strict, too, unless its answer is degraded
}

func (p place) name() string { return checker.KeyName(p.bucket, p.key) }
func (p place) path() string { return "/kv/" + p.bucket + "/" + p.key }

func (c *client) rest(ctx context.Context) {
	if c.opt.Pause == 0 {
		return
	}
	t := time.NewTimer(time.Duration((0.1 + 1.8*c.rnd.Float64()) * float64(c.opt.Pause)))
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// single writes a key that nobody else writes, or reads or deletes one that it has written.
func (c *client) single() {
	i := c.rnd.IntN(len(c.once) + 1)
	if what := c.rnd.IntN(4); what > 1 && i < len(c.once) {
		p := c.once[i]
		s, ok := c.get(p)
		if ok && s.token != "" && what == 3 {
			c.once = slices.Delete(c.once, i, i+1)
			c.delete(p, s)
		}
		return
	}
	if p, ok := c.newOnce(c.rnd.IntN(2) == 0); ok {
		c.once = append(c.once, p)
		c.put(p, seen{}, false)
		if c.opt.Churn == 0 || c.rnd.IntN(100) >= c.opt.Churn {
			return
		}
		if s, ok := c.get(p); ok && s.token != "" {
			c.once = c.once[:len(c.once)-1]
			c.delete(p, s)
		}
	}
}

func (c *client) step() {
	if c.rnd.IntN(100) < c.opt.Once {
		c.single()
		return
	}
	i := c.rnd.IntN(c.opt.Keys)
	p := place{bucket: c.opt.Bucket, key: c.use(i), strict: c.rnd.IntN(3) == 0}
	if c.opt.LWW != "" && c.rnd.IntN(4) == 0 {
		p.bucket = c.opt.LWW
	}
	switch x := c.rnd.IntN(100); {
	case x < 30:
		c.get(p)
	case x < 60:
		if s, ok := c.get(p); ok {
			c.put(p, s, false)
		}
	case x < 67:
		c.put(p, c.memory[p.name()], false) // a context of some earlier answer, or none
	case x < 75:
		c.put(p, seen{}, false)
	case x < 84:
		if s, ok := c.get(p); ok && s.token != "" {
			c.delete(p, s)
		}
	case x < 87 && i%8 == 0: // few keys, since such a delete excuses much
		c.delete(p, seen{})
	case x < 97:
		if s, ok := c.get(p); ok && c.mayRetry(p.name()) {
			c.put(p, s, true)
		}
	case len(c.late) > 0:
		if l := c.late[c.rnd.IntN(len(c.late))]; c.Since()-l.at < lateFor {
			// A replica may lack the note of a request that a short context left out. It recognises such a retry only
			// if R replicas answer, so the retry is strict. A context names four; one may have begun before this request.
			if c.keyedWrites(l.key)-l.keyed >= 3 && !strings.Contains(l.path, "sloppy=false") {
				l.path += "&sloppy=false"
				// If the first attempt was sloppy, all R replicas may lack the note, and the retry is then a new write.
				// The story sim/testdata/cases/retry_short_context.txt reproduces that.
				l.mayMiss = !l.of.Strict
			}
			c.again(l)
		}
	}
}

// query draws the parameters of a request. least is how many replicas they ask for, at least.
func (c *client) query(p place, letter string) (q string, least int) {
	if c.region != "" {
		return c.regionalQuery(p, letter)
	}
	n := c.opt.N/2 + 1
	switch {
	case p.strict && letter == "r":
		n = c.opt.StrictR
	case p.everywhere:
		n = c.opt.N
	case p.strict:
		n = c.opt.StrictW
	case p.least, c.opt.Least && c.rnd.IntN(2) == 0:
		n = 1
	}
	if letter == "w" {
		n = max(n, c.opt.LeastW)
	}
	q = fmt.Sprintf("?%s=%s&timeout=%s", letter, c.quorum(p, n), c.opt.Timeout)
	if p.strict {
		q += "&sloppy=false"
	}
	if p.strict && letter == "w" { // a delete without a context, and a retry, read first
		q += "&r=" + c.quorum(p, c.opt.StrictR)
	}
	if p.least {
		q += "&r=1"
	}
	if p.strict && c.opt.Words {
		n = min(n, max(2, c.opt.LeastW))
	}
	return q, n
}

// byPrimaries turns a strict query into one that allows fallbacks, and asks for as many primaries by pr or pw. That promises the same.
func byPrimaries(query string) string {
	quorum, _, _ := strings.Cut(query[1:], "&")
	return strings.Replace(query, "&sloppy=false", "&p"+quorum, 1)
}

func (c *client) quorum(p place, n int) string {
	switch {
	case c.region != "" && n == c.opt.N:
		return "all"
	case !p.strict || !c.opt.Words:
		return strconv.Itoa(n)
	case n == 1:
		return "one"
	case n == c.opt.N:
		return "all"
	}
	return "quorum"
}

func (c *client) get(p place) (seen, bool) {
	query, _ := c.query(p, "r")
	if c.reads++; c.reads%3 == 0 {
		query = byPrimaries(query)
	}
	return c.read(p, query)
}

// read sends a GET with the query, and records it.
func (c *client) read(p place, query string) (seen, bool) {
	o := &checker.Operation{
		Kind: checker.Get, Client: c.id, Bucket: p.bucket, Key: p.key, Strict: p.strict, Start: c.Since(), Outcome: checker.Unknown,
		Session: c.number(), Region: c.region,
	}
	a, err := c.send(request{method: "GET", path: p.path() + query}, o)
	o.End = c.Since()
	c.noteRead(p, o, a, err)
	o.Strict = o.Strict || p.noHints && !o.Degraded
	c.history.Record(o)
	c.count("get " + string(o.Outcome))
	s := seen{token: o.Answer, etag: a.header.Get("ETag"), sure: o.Got, dots: o.Dots}
	if o.Outcome == checker.Acked {
		c.memory[p.name()] = s
	}
	return s, o.Outcome == checker.Acked
}

// noteRead enters the answer to a read into its record.
func (c *client) noteRead(p place, o *checker.Operation, a answer, err error) {
	if err == nil && (a.status == 200 || a.status == 300 || a.status == 404) {
		o.Outcome, o.Answer, o.Degraded = checker.Acked, a.header.Get("Dunlin-Context"), a.header.Get("Dunlin-Degraded") != ""
		if o.Got, o.Dots, err = a.live(c.opt.typeOf(p.bucket)); err != nil {
			c.history.Breach(p.name(), fmt.Sprintf("an unreadable answer to %v: %v", o, err))
		}
	}
}

// noteWrite enters the answer to an attempt of a write into its record.
func noteWrite(o *checker.Operation, a answer, err error) {
	switch is := a.outcome(err); is {
	case checker.Acked:
		o.Outcome, o.Answer, o.Degraded = is, a.header.Get("Dunlin-Context"), a.header.Get("Dunlin-Degraded") != ""
		o.Primaries = a.primaries(o)
	case checker.Unknown:
		o.Outcome = is
	}
}

func (c *client) put(p place, s seen, idempotent bool) {
	c.n++
	name := fmt.Sprintf("c%d-%d", c.id, c.n)
	if idempotent {
		name += "i"
	}
	query, w := c.query(p, "w")
	if !idempotent && c.n%3 == 0 { // the read before a retry takes no pr
		query = byPrimaries(query)
	}
	if idempotent && !p.strict && w == 1 { // a retry finds the first write only if R + W > N
		query += "&r=" + c.quorum(p, c.opt.N)
	}
	o := &checker.Operation{Kind: checker.Put, Value: name, W: w, Sure: s.sure, Maybe: s.maybe}
	q := request{method: "PUT", path: p.path() + query, body: checker.Value(name, c.opt.ValueSize), token: s.token}
	if idempotent {
		q.idempotency = name
	}
	keyed := c.keyedWrites(p.name())
	if token := c.write(p, o, q); token != "" {
		c.memory[p.name()] = seen{token: token, sure: s.sure, maybe: append(slices.Clone(s.maybe), name)}
	}
	if idempotent && o.Outcome == checker.Acked {
		l := late{request: q, key: p.name(), keyed: keyed, at: c.Since(), of: o}
		c.late = append(c.late, l)
		if len(c.late) > maxLate {
			c.late = slices.Delete(c.late, 0, maxLate/4)
		}
		if c.rnd.IntN(3) == 0 {
			c.again(l)
		}
	}
}

func (c *client) delete(p place, s seen) {
	query, w := c.query(p, "w")
	o := &checker.Operation{Kind: checker.Delete, W: w, Sure: s.sure, Maybe: s.maybe, Blind: s.token == ""}
	c.write(p, o, request{method: "DELETE", path: p.path() + query, token: s.token})
}

// write does a write, with retries where they are safe, and returns the context that the answer gave.
func (c *client) write(p place, o *checker.Operation, q request) string {
	o.Client, o.Bucket, o.Key, o.Strict, o.Context, o.Idempotent = c.id, p.bucket, p.key, p.strict, q.token, q.idempotency
	o.Session, o.Region, o.Each = c.number(), c.region, strings.Contains(q.path, "?w=each")
	o.Start = c.Since()
	o.Outcome = checker.None
	o.Finds = c.finds(o, q)
	if o.Finds > 0 {
		q.path += "&trace=true" // for primaries
	}
	for o.Attempts == 0 || o.Attempts < cmp.Or(q.attempts, 4) && q.idempotency != "" && o.Outcome != checker.Acked {
		attempt := q
		if o.Attempts++; o.Attempts == 1 && q.hasty {
			attempt = q.withR1()
		} else if o.Attempts > 1 && o.Typed { // the pause lets timestamps order the attempts
			time.Sleep(2*time.Millisecond + c.opt.Pause)
		}
		if o.Outcome == checker.Unknown {
			attempt = attempt.asRetry()
		}
		a, err := c.sendWrite(attempt, o)
		c.countImitation(q, a, err)
		c.only = cmp.Or(c.retryAt, c.only)
		noteWrite(o, a, err)
		if err == nil && a.status >= 400 {
			c.count(fmt.Sprintf("status %d", a.status))
		}
		if err == nil && o.Typed && a.blamesClient() && !a.failsConditionOf(q) {
			c.history.Breach(p.name(), fmt.Sprintf("%s %s was refused: %d %s", q.method, q.path, a.status, a.body))
		}
	}
	o.End = c.Since()
	c.history.Record(o)
	what := string(o.Kind)
	if o.Typed {
		what = "typed " + what
	}
	if q.idempotency != "" {
		what += " idempotent"
	}
	c.count(what + " " + string(o.Outcome))
	return o.Answer
}

// again repeats a write that was acknowledged earlier. Whatever happened to the key since, it must do nothing. It may miss a first attempt
// that is in a hint. That has an effect where the last writer wins, and after short contexts. So it is recorded in these cases.
func (c *client) again(l late) {
	q, o := l.asRetry(), *l.of
	o.Again, o.Start, o.Answer, o.Primaries = true, c.Since(), "", 0
	a, err := c.send(q, &o)
	// A recognised retry needs no excuse.
	if l.mayMiss && !a.recognisedBy(o.Node) || c.opt.LWW != "" && o.Bucket == c.opt.LWW {
		o.Outcome, o.End = a.outcome(err), c.Since()
		c.history.Record(&o)
	}
	if err == nil && a.blamesClient() && a.status != http.StatusConflict {
		c.history.Breach("", fmt.Sprintf("a repeated %s %s (%s) was refused: %d %s", q.method, q.path, q.idempotency, a.status, a.body))
	}
	c.count("repeats")
}

// sendWrite sends a write, to two nodes at once if it says so, and waits for both. One success is enough, as for a client that
// takes the first answer.
func (c *client) sendWrite(q request, o *checker.Operation) (answer, error) {
	nodes := c.opt.nodesIn(o.Region)
	start := c.Since()
	if !q.twice || len(nodes) < 2 {
		a, err := c.send(q, o)
		c.noteAttempt(o, start, a, err)
		return a, err
	}
	i := c.rnd.IntN(len(nodes))
	two := []Node{nodes[i], nodes[(i+1+c.rnd.IntN(len(nodes)-1))%len(nodes)]}
	o.Node = two[0].Name + " and " + two[1].Name
	var answers [2]answer
	var errs [2]error
	var both sync.WaitGroup
	for i, n := range two {
		both.Go(func() {
			to := q
			to.path, to.session = n.URL()+q.target(), c.session
			if i == 1 {
				to.path += q.secondCopy
			}
			answers[i], errs[i] = exchange(c.http, to)
		})
	}
	both.Wait()
	c.learn(answers[:]...)
	for i := range answers {
		c.noteAttempt(o, start, answers[i], errs[i])
	}
	better := map[checker.Outcome]int{checker.None: 0, checker.Unknown: 1, checker.Acked: 2}
	if better[answers[1].outcome(errs[1])] > better[answers[0].outcome(errs[0])] {
		return answers[1], errs[1]
	}
	return answers[0], errs[0]
}

// send asks some node, and another where there is nobody to connect to.
func (c *client) send(q request, o *checker.Operation) (a answer, err error) {
	if q.batched != nil {
		return c.sendAsLine(q, o)
	}
	nodes := c.opt.nodesIn(o.Region)
	for range 2 * len(nodes) {
		p := c.pick(nodes)
		o.Node = p.Name
		to := q
		to.path, to.session = p.URL()+q.target(), c.session
		a, err = exchange(c.http, to)
		c.learn(a)
		if dial := (*net.OpError)(nil); !errors.As(err, &dial) || dial.Op != "dial" {
			return a, err
		}
		<-time.After(20 * time.Millisecond)
	}
	return a, err
}
