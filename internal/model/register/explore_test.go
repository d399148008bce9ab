package register

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/checker"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// The explorer runs real proposers and tallies against three primaries, and leaves every choice to a function: which message
// arrives, whose answer is lost, who gives up, what is copied or reaped. Porcupine judges what the clients were told.

var three = Groups{{{0}, {1}, {2}}}

const (
	maxTries = 3
	tick     = time.Millisecond // of each step
	shortTTL = 8 * tick
)

type primary struct {
	object vclock.Object
	round  uint64
	skew   time.Duration
	doomed vclock.Object // is removed if the primary still holds it
}

// message may arrive long after its phase, or never.
type message struct {
	from   *client
	tally  *Tally
	to     int
	ballot uint64
	object vclock.Object
}

// client coordinates its own requests, at the primary of its number.
type client struct {
	id       int
	script   []request
	version  uint64 // the last that it was told
	last     uint64 // the remembered ballot
	record   *checker.StrongOp
	proposer *Proposer
	tally    *Tally
	heard    int
	proposal Proposal
	tries    int
	inDoubt  bool // of an earlier attempt
}

type request struct {
	checker.StrongOp
	keyed, cas bool
}

type run struct {
	primaries [3]primary
	clients   []*client
	messages  []message
	now       time.Duration
	history   checker.History
	reaps     int
	pace      int64 // how fast the floor of ballots rises: 0, or enough to cross reap rounds
}

func explore(scripts [][]request, skews [3]time.Duration, pace int64, choose func(n int) int) []checker.Violation {
	r := &run{now: time.Hour, pace: pace}
	r.history.Options.Skew = slices.Max(skews[:]) - slices.Min(skews[:])
	for i := range r.primaries {
		r.primaries[i].skew = skews[i]
	}
	for i, script := range scripts {
		r.clients = append(r.clients, &client{id: i, script: script})
	}
	for slices.ContainsFunc(r.clients, func(c *client) bool { return c.record != nil || len(c.script) > 0 }) {
		steps := r.steps()
		r.now += tick
		steps[choose(len(steps))]()
	}
	return r.history.Judge()
}

// steps lists what may happen next. If the first is always chosen, the requests run one after the other, without a fault.
func (r *run) steps() (steps []func()) {
	var faults []func()
	for i, m := range r.messages {
		deliver := func(answered bool) func() {
			return func() {
				r.messages = slices.Delete(r.messages, i, i+1)
				r.deliver(m, answered)
			}
		}
		if m.from.tally == m.tally {
			steps, faults = append(steps, deliver(true)), append(faults, deliver(false))
		} else if m.tally.phase != Reading {
			faults = append(faults, deliver(false))
		}
	}
	for _, c := range r.clients {
		if c.record != nil {
			faults = append(faults, func() { r.prepare(c) })
		} else if len(c.script) > 0 {
			steps = append(steps, func() { r.begin(c) })
		}
	}
	for i := range r.primaries {
		from, to := &r.primaries[i], &r.primaries[(i+1)%3]
		if !to.object.Covers(from.object) {
			faults = append(faults, func() { to.object = vclock.Merge(to.object, from.object) })
		}
		if !from.doomed.IsZero() && from.object.Equal(from.doomed) {
			faults = append(faults, func() { from.object, from.doomed = vclock.Object{}, vclock.Object{} })
		}
	}
	if r.reaps < 6 {
		faults = append(faults, r.reap)
	}
	return append(steps, faults...)
}

// reap has all primaries enter the next round.
func (r *run) reap() {
	r.reaps++
	o, round := r.primaries[0].object, r.primaries[0].round+1
	if r.pace != 0 {
		round = max(round, ReapRound(o.Context))
	}
	gone := Reapable(o.Context, round) && !slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return !s.Deleted || s.ID.Client }) &&
		o.Equal(r.primaries[1].object) && o.Equal(r.primaries[2].object)
	for i := range r.primaries {
		if r.primaries[i].round = round; gone {
			r.primaries[i].doomed = o
		}
	}
}

func (r *run) clock(i int) int64 { return (r.now + r.primaries[i].skew).Milliseconds() }

func (r *run) begin(c *client) {
	q := c.script[0]
	c.script, c.record, c.inDoubt = c.script[1:], &q.StrongOp, false
	q.Key, q.Client, q.Begin = "k", c.id, r.now
	op := Op{Kind: map[checker.Kind]Kind{checker.Put: Put, checker.Delete: Delete, checker.Add: Add}[q.Kind], TTL: q.TTL, Min: q.Min}
	op.Value, op.Delta = strconv.AppendInt(nil, q.Number, 10), q.Number
	if q.cas && c.version != 0 {
		q.IfVersion, op.Match = c.version, &Versions{List: []uint64{c.version}}
	}
	if q.IfAbsent {
		op.NoneMatch = &Versions{Any: true}
	}
	if q.keyed {
		op.Identify(r.now.String())
	}
	r.attempt(c, op)
}

func (r *run) attempt(c *client, op Op) {
	own := &r.primaries[c.id]
	c.proposer, c.tries = &Proposer{Op: op}, 0
	c.proposer.Observe(Promise(own.object.Context), own.round)
	guess, _ := Own(own.object, r.clock(c.id))
	if _, unchanged := c.proposer.Peek(guess); unchanged {
		r.send(c, Reading, 0, vclock.Object{})
		return
	}
	last := c.last
	if c.last = 0; last != 0 && Ballot(own.object.Context) == last {
		if proposal, ok := c.proposer.Continue(last, guess); ok {
			r.accept(c, proposal)
			return
		}
	}
	r.prepare(c)
}

func (r *run) prepare(c *client) {
	if c.tries++; c.tries > maxTries {
		r.fail(c, c.proposer.InDoubt())
		return
	}
	c.last = 0
	c.proposer.ObserveClock(firstClock + (r.clock(c.id)-time.Hour.Milliseconds())*r.pace)
	ballot, o := c.proposer.Prepare()
	r.send(c, Preparing, ballot, o)
}

func (r *run) accept(c *client, p Proposal) {
	c.proposal = p
	r.send(c, Accepting, p.Ballot, p.Object)
}

func (r *run) send(c *client, phase Phase, ballot uint64, o vclock.Object) {
	c.tally, c.heard = NewTally(phase, ballot, three), 0
	for i := range r.primaries {
		r.messages = append(r.messages, message{c, c.tally, (c.id + i) % 3, ballot, o})
	}
}

func (r *run) deliver(m message, answered bool) {
	p, c := &r.primaries[m.to], m.from
	before, stale := Promise(p.object.Context), m.tally.phase != Reading && Round(m.ballot) < p.round
	if !stale {
		p.object = vclock.Merge(p.object, m.object)
	}
	if c.tally != m.tally {
		return
	}
	if answered {
		if c.proposer.Observe(Promise(p.object.Context), p.round); !stale {
			c.tally.Add(ring.NodeID{byte(m.to)}, Report{p.object, before, r.clock(m.to)})
		}
	}
	if c.heard++; c.tally.Won() {
		r.won(c)
	} else if c.heard == 3 {
		r.prepare(c)
	}
}

func (r *run) won(c *client) {
	if c.tally.phase == Accepting {
		c.last = c.proposal.Ballot
		r.answer(c, c.proposal.Answer)
		return
	}
	found, err := c.tally.Found()
	if err != nil {
		r.history.Breach("k", err.Error())
	}
	if c.tally.phase == Preparing {
		r.accept(c, c.proposer.Propose(c.tally.ballot, found))
	} else if a, unchanged := c.proposer.Peek(found); unchanged {
		r.answer(c, a)
	} else {
		r.prepare(c)
	}
}

func (r *run) answer(c *client, a Answer) {
	if a.Verdict == Unknown {
		r.fail(c, true)
		return
	}
	o := c.record
	o.StrongSeen = checker.StrongSeen{Refused: a.Verdict != Done, Found: a.Found, Value: a.Number, Version: a.Version, Fence: a.Fence}
	switch o.Kind {
	case checker.Get:
		o.Value, _ = strconv.ParseInt(string(a.Value), 10, 64)
	case checker.Put:
		o.Value = o.Number
	}
	if a.Found && !o.Refused {
		c.version = a.Version
	}
	r.end(c, true)
}

// fail ends an attempt. A request with a key is sent once more.
func (r *run) fail(c *client, inDoubt bool) {
	c.inDoubt = c.inDoubt || inDoubt
	if op := c.proposer.Op; op.Keyed() && !op.Retry {
		r.attempt(c, op.AsRetry())
		return
	}
	c.record.Unknown = true
	r.end(c, c.inDoubt)
}

func (r *run) end(c *client, record bool) {
	if c.record.End = r.now; record {
		r.history.RecordStrong(c.record)
	}
	c.record, c.tally = nil, nil
}

func ask(kind checker.Kind, number int64) request {
	return request{StrongOp: checker.StrongOp{Kind: kind, Number: number}}
}

func TestEveryRunWithOneFault(t *testing.T) { everyRun(t, 1) }

func TestEveryRunWithTwoFaults(t *testing.T) {
	tier.Heavy(t)
	everyRun(t, 2)
}

// everyRun tries every run that leaves the orderly course at most so often.
func everyRun(t *testing.T, faults int) {
	read, keyed, lock := ask(checker.Get, 0), ask(checker.Add, 10), ask(checker.Put, 7)
	keyed.keyed, lock.IfAbsent, lock.TTL = true, true, shortTTL
	for name, scripts := range map[string][][]request{
		"adds":   {{ask(checker.Add, 1), ask(checker.Add, 100)}, {keyed}, {read, read}},
		"delete": {{ask(checker.Put, 1), ask(checker.Delete, 0)}, {ask(checker.Add, 10)}, {read}},
		"locks":  {{lock, read}, {lock}, {read}},
	} {
		runs := 0
		var search func(prefix []int, faults int)
		search = func(prefix []int, faults int) {
			var widths []int
			runs++
			violations := explore(scripts, [3]time.Duration{0, -5 * tick, 3 * tick}, 0, func(n int) int {
				if widths = append(widths, n); len(widths) <= len(prefix) {
					return prefix[len(widths)-1]
				}
				return 0
			})
			if len(violations) > 0 {
				t.Fatalf("%s, choices %v: %v", name, prefix, violations[0])
			}
			for at := len(prefix); at < len(widths) && faults > 0; at++ {
				for choice := 1; choice < widths[at]; choice++ {
					search(slices.Concat(prefix, make([]int, at-len(prefix)), []int{choice}), faults-1)
				}
			}
		}
		search(nil, faults)
		t.Logf("%s: %d runs", name, runs)
	}
}

func TestRandomRuns(t *testing.T) {
	for seed := range uint64(2000) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		scripts, plain := make([][]request, 3), rnd.IntN(2) == 0 // only keys without notes and expiry are reaped
		for i := range 12 {
			q := ask([]checker.Kind{checker.Get, checker.Get, checker.Put, checker.Add, checker.Add, checker.Delete}[rnd.IntN(6)], 1<<(2*i))
			if q.Kind != checker.Get {
				q.keyed, q.cas, q.IfAbsent = !plain && rnd.IntN(2) == 0, rnd.IntN(4) == 0, q.Kind == checker.Put && rnd.IntN(3) == 0
			}
			if q.Kind == checker.Put && !plain && rnd.IntN(2) == 0 {
				q.TTL = time.Duration(1+rnd.IntN(4)) * shortTTL
			}
			scripts[i%3] = append(scripts[i%3], q)
		}
		skew, calm := func() time.Duration { return time.Duration(rnd.IntN(40)) * tick }, 1+rnd.IntN(4)
		violations := explore(scripts, [3]time.Duration{skew(), skew(), skew()}, int64(seed%2)*1000, func(n int) int {
			if rnd.IntN(calm+1) > 0 {
				n = min(n, 3)
			}
			return rnd.IntN(n)
		})
		if len(violations) > 0 {
			t.Fatalf("seed %d: %v", seed, violations[0])
		}
	}
}
