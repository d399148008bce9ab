package strong

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/peer"
)

// The random pause between two tries doubles within these bounds.
const (
	minPause = 2 * time.Millisecond
	maxPause = 250 * time.Millisecond
)

// conduct carries out a request as its key's coordinator. Any node may do so: a rival costs time, not safety.
func (s *Service) conduct(ctx context.Context, req *Request) (Result, *peer.QuorumError) {
	id := s.ballots.idOf(req.Bucket, req.Key)
	t, arrived, ok := s.turns.take(ctx, id)
	if !ok {
		return Result{}, &peer.QuorumError{Cause: peer.CauseOfEnd(ctx), Reason: "earlier requests for the key took all the time"}
	}
	defer s.turns.give(id, t)
	if req.Kind == register.Read && t.answered > arrived && req.Match == nil && req.NoneMatch == nil {
		return t.result, nil
	}
	began := t.begun.Add(1)
	c := conduct{s: s, req: req, id: id, proposer: register.Proposer{Op: req.Op}}
	res, failure := c.run(ctx)
	if failure != nil {
		if c.proposer.InDoubt() {
			failure.Outcome = peer.Indeterminate
		}
		return Result{}, failure
	}
	res.Coordinator = s.deps.Self
	if req.Kind == register.Read && res.Verdict == register.Done {
		t.answered, t.result = began, res
	}
	return res, nil
}

// conduct is a request that has its key's turn.
type conduct struct {
	s        *Service
	req      *Request
	id       keyID
	proposer register.Proposer
}

// try is how one try has ended: with a result, with a failure, or with a lost phase.
type try struct {
	result  Result
	failure *peer.QuorumError
	lost    *phase
}

func (c *conduct) run(ctx context.Context) (Result, *peer.QuorumError) {
	for pause := minPause; ; pause = min(2*pause, maxPause) {
		t := c.try(ctx, pause == minPause)
		p := t.lost
		if p == nil {
			return t.result, t.failure
		}
		c.proposer.Observe(p.promise, p.round)
		if ctx.Err() == nil && (!p.majority(wordVoted, peer.WordPending, wordOutvoted, peer.WordStale, peer.WordEpoch) || !p.awaitEpochs(ctx)) {
			return Result{}, p.at.failure(p.seats, causeOf(p.seats), "no majority of the key's primaries could vote")
		}
		select {
		case <-time.After(rand.N(pause)):
			if ctx.Err() == nil {
				continue
			}
		case <-ctx.Done():
		}
		return Result{}, p.at.failure(p.seats, peer.CauseOfEnd(ctx), "no majority of the key's primaries voted in time")
	}
}

// try goes through the phases once, with one snapshot of the epochs.
func (c *conduct) try(ctx context.Context, first bool) try {
	e, done := c.s.deps.View.Begin()
	sending := &sends{done: done}
	sending.begin()
	defer sending.end()
	at, failure := c.s.place(e, c.req)
	if failure != nil {
		return try{failure: failure}
	}
	if first {
		if t, over := c.shortcut(ctx, at, sending); over {
			return t
		}
	}
	followsClock := !c.s.deps.Outdated() // rule 15
	if followsClock {
		c.proposer.ObserveClock(c.s.deps.Now().UnixMilli())
	}
	ballot, promise := c.proposer.Prepare()
	p := c.send(at, sending, call{phase: register.Preparing, ballot: ballot, object: promise})
	if !p.wait(ctx) {
		return try{lost: p}
	}
	found, err := p.tally.Found()
	if err != nil {
		return try{failure: at.failure(p.seats, peer.CauseUnavailable, "the key's state cannot be read: "+err.Error())}
	}
	if followsClock && c.proposer.Behind(ballot, found) {
		return try{lost: p}
	}
	return c.accept(ctx, at, sending, c.proposer.Propose(ballot, found))
}

// shortcut tries to do without a prepare. This node's own copy suggests how: by a read, or with the remembered ballot.
func (c *conduct) shortcut(ctx context.Context, at *place, sending *sends) (t try, over bool) {
	s, own := c.s, c.s.own(at)
	promise := register.Promise(own.Object.Context)
	c.proposer.Observe(promise, own.Round)
	guess, err := register.Own(own.Object, s.deps.Now().UnixMilli())
	if _, unchanged := c.proposer.Peek(guess); (unchanged || c.req.Kind == register.Read) && !c.req.rewrite {
		if res, ok := s.peek(ctx, at, c.req, own); ok {
			return try{result: res}, true
		}
	}
	if failure := s.noRoom(at, c.req); failure != nil && !c.proposer.Renews(guess) {
		return try{failure: failure}, true
	}
	last := s.ballots.take(c.id) // rule 4
	if last != 0 && promise > last {
		s.ballots.clear()
	}
	if err != nil || c.req.rewrite || last == 0 || promise > last || register.Ballot(own.Object.Context) != last {
		return try{}, false
	}
	proposal, ok := c.proposer.Continue(last, guess)
	if !ok {
		return try{}, false
	}
	if t = c.accept(ctx, at, sending, proposal); t.lost != nil && t.lost.promise > proposal.Ballot {
		s.ballots.clear() // the rival may have written other keys, too
	}
	return t, true
}

func (c *conduct) accept(ctx context.Context, at *place, sending *sends, proposal register.Proposal) try {
	p := c.send(at, sending, call{phase: register.Accepting, ballot: proposal.Ballot, object: proposal.Object, newValue: proposal.NewValue})
	if !p.wait(ctx) {
		if p.untouched() {
			c.proposer.Withdraw(proposal.Ballot)
		}
		return try{lost: p}
	}
	if p.tally.Confirms(c.s.deps.Now().UnixMilli()) {
		c.s.ballots.put(c.id, proposal.Ballot)
	}
	res, failure := at.result(proposal.Answer, p.tally.Votes())
	return try{result: res, failure: failure}
}

func (c *conduct) send(at *place, sending *sends, m call) *phase {
	p := c.s.newPhase(at, c.req, m, at.holders())
	p.sends = sending
	p.askAll()
	return p
}

// sends counts the parts of a try that may still store something. They outlive the answer to the client, and a change of
// members waits for them. A nil value counts nothing.
type sends struct {
	open atomic.Int32
	done func()
}

func (s *sends) begin() {
	if s != nil {
		s.open.Add(1)
	}
}

func (s *sends) end() {
	if s != nil && s.open.Add(-1) == 0 {
		s.done()
	}
}
