package workload

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// Strong clients read, write, add to, lock and delete a few keys of a strong bucket. Values are numbers, and no two puts have
// the same one. The search for an order grows fast with the writes of unknown outcome, so keys are replaced early.
const (
	strongKeys     = 3
	strongUses     = 200 // of a key
	unknownUses    = 40  // that a write of unknown outcome counts for
	strongAttempts = 4
	putStep        = 1_000_000 // between the values of two puts; adds are small
)

// StrongBucket returns the name of the strong clients' bucket.
func (o Options) StrongBucket() string { return o.Bucket + "-strong" }

// strongKey names the present key of a slot, and wears it.
func (c *Workload) strongKey(i, uses int) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.strong[i]
	if s.uses += uses; s.uses > strongUses {
		s.generation, s.uses = s.generation+1, 0
	}
	return keyName(i, s.generation)
}

// strongStep is one operation of a strong client.
func (c *client) strongStep() {
	i := c.rnd.IntN(strongKeys)
	key, o := c.strongKey(i, 1), &checker.StrongOp{}
	c.n++
	switch x := c.rnd.IntN(100); {
	case x < 35:
		o.Kind = checker.Get
	case x < 60:
		o.Kind, o.Number = checker.Put, int64(c.n*(c.opt.StrongClients+1)+c.id+1)*putStep
		if o.IfAbsent = c.rnd.IntN(3) == 0; !c.opt.NoRetries && c.rnd.IntN(2) == 0 {
			o.TTL = time.Duration(1+c.rnd.IntN(4)) * time.Second
		}
	case x < 85:
		if o.Kind, o.Number = checker.Add, int64(c.rnd.IntN(1000)-400); o.Number < 0 {
			o.Min = new(int64)
		}
	default:
		o.Kind = checker.Delete
	}
	if o.Kind != checker.Get && !o.IfAbsent && c.rnd.IntN(3) == 0 {
		o.IfVersion = c.versions[key]
	}
	if c.askStrong(key, o, o.Kind != checker.Get && !c.opt.NoRetries && c.rnd.IntN(3) > 0) == checker.Unknown {
		c.strongKey(i, unknownUses)
	}
}

// askStrong sends a request, with retries if it is keyed, and records it.
func (c *client) askStrong(key string, o *checker.StrongOp, keyed bool) (outcome checker.Outcome) {
	p := place{bucket: c.opt.StrongBucket(), key: key}
	o.Key, o.Client, o.Begin = p.name(), c.id, c.Since()
	q, query := strongRequest(o)
	query.Set("timeout", c.opt.Timeout.String())
	if keyed {
		q.idempotency = fmt.Sprint(c.id, "-", c.n)
	}
	q, outcome = c.imitate(p, q), checker.None
	for range strongAttempts {
		q.path = p.path() + "?" + query.Encode()
		a, err := c.send(q, &checker.Operation{})
		c.countImitation(q, a, err)
		if err == nil && a.status < 500 {
			outcome = checker.Acked
			if o.StrongSeen, err = a.strongSeen(o); err != nil {
				c.history.Breach(o.Key, fmt.Sprintf("%s %s: %v", q.method, q.path, err))
				outcome = checker.None
			}
			break
		}
		if o.Kind != checker.Get && a.outcome(err) == checker.Unknown {
			outcome = checker.Unknown
		}
		if !keyed {
			break
		}
		query.Set("since", strconv.FormatUint(c.versions[key], 10))
		time.Sleep(time.Duration(c.rnd.Int64N(int64(c.opt.Pause) + 1)))
	}
	o.End, o.Unknown = c.Since(), outcome == checker.Unknown
	if o.Found {
		c.versions[key] = o.Version
	}
	if outcome != checker.None {
		c.history.RecordStrong(o)
	}
	c.count(fmt.Sprint("strong ", o.Kind, " ", outcome))
	return outcome
}

func strongRequest(o *checker.StrongOp) (q request, query url.Values) {
	query, q.header = url.Values{"consistency": {"strong"}}, http.Header{}
	switch number := strconv.FormatInt(o.Number, 10); o.Kind {
	case checker.Get:
		q.method = "GET"
	case checker.Put:
		q.method, q.body = "PUT", number
	case checker.Delete:
		q.method = "DELETE"
	default:
		q.method = "POST"
		query.Set("add", number)
	}
	if o.Min != nil {
		query.Set("min", strconv.FormatInt(*o.Min, 10))
	}
	if o.TTL > 0 {
		query.Set("ttl", o.TTL.String())
	}
	if o.IfVersion != 0 {
		q.header.Set("If-Match", fmt.Sprintf(`"%d"`, o.IfVersion))
	}
	if o.IfAbsent {
		q.header.Set("If-None-Match", "*")
	}
	return q, query
}

// strongSeen reads an answer below 500.
func (a answer) strongSeen(o *checker.StrongOp) (s checker.StrongSeen, err error) {
	switch {
	case o.Kind == checker.Get && a.status == http.StatusNotFound, o.Kind == checker.Delete && a.status == http.StatusNoContent:
		return s, nil
	case o.Kind != checker.Get && a.status == http.StatusPreconditionFailed:
		return checker.StrongSeen{Refused: true}, nil
	case a.status >= 300:
		return s, fmt.Errorf("%d %s", a.status, a.body)
	}
	var errs [3]error
	if s.Found, s.Value = true, o.Number; o.Kind != checker.Put {
		s.Value, errs[0] = strconv.ParseInt(strings.TrimSpace(a.body), 10, 64)
	}
	s.Version, errs[1] = strconv.ParseUint(strings.Trim(a.header.Get("ETag"), `"`), 10, 64)
	s.Fence, errs[2] = strconv.ParseUint(a.header.Get("Dunlin-Fence"), 10, 64)
	return s, cmp.Or(errs[:]...)
}

// concludeStrong reads every strong key once more. Then each node must take a write of each present key, because the faults
// have ended.
func (c *Workload) concludeStrong(http *http.Client) {
	last := &client{Workload: c, id: c.opt.StrongClients, rnd: rand.New(rand.NewPCG(c.opt.Seed, 2<<40)), http: http, versions: map[string]uint64{}}
	must := func(key string, o checker.StrongOp) {
		err := c.patiently(func() error {
			if last.n++; last.askStrong(key, new(o), o.Kind != checker.Get) != checker.Acked {
				return fmt.Errorf("%w: no answer to a strong %s after the faults", errUnheard, o.Kind)
			}
			return nil
		})
		if err != nil {
			c.history.Breach(checker.KeyName(c.opt.StrongBucket(), key), err.Error())
		}
	}
	for i, s := range c.strong {
		for generation := range s.generation + 1 {
			must(keyName(i, generation), checker.StrongOp{Kind: checker.Get})
		}
		for _, n := range c.opt.nodes() {
			last.only = &n
			must(keyName(i, s.generation), checker.StrongOp{Kind: checker.Add, Number: 1})
		}
	}
}
