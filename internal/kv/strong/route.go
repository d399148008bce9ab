package strong

import (
	"context"
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// route brings a request to the first primary that can conduct it. A write that may have taken effect goes to the next
// primary only as a retry, so only with an Idempotency-Key (rule 7).
func (s *Service) route(ctx context.Context, req *Request) (Result, *peer.QuorumError) {
	at, failure := s.place(s.deps.View.Epochs(), req)
	if failure != nil {
		return Result{}, failure
	}
	inDoubt := false
	var ofFirst *peer.QuorumError // the failure after which a first attempt went on as a retry
	for _, id := range s.peers.ByRank(at.groups[0]) {
		var res Result
		switch {
		case !s.peers.Up(at.epochs, id):
			continue
		case id == s.deps.Self:
			res, failure = s.conduct(ctx, req)
		default:
			res, failure = s.forward(ctx, at, id, req)
		}
		if failure == nil {
			return res, nil
		}
		inDoubt = inDoubt || failure.Outcome == peer.Indeterminate
		anotherMayHelp := failure.Cause == peer.CauseUnavailable || failure.Cause == peer.CauseNotReady
		if !anotherMayHelp || inDoubt && !req.Keyed() || ctx.Err() != nil {
			break
		}
		if inDoubt {
			if !req.Retry {
				ofFirst = failure
			}
			req.Op = req.AsRetry()
		}
	}
	if failure == nil { // all went down since place has looked
		failure = at.tooFew(func(ring.NodeID) bool { return false }, peer.CauseUnavailable, peer.WordDown, "no primary of the key is up")
	}
	if failure.Cause == peer.CauseForgotten && ofFirst != nil { // the client may know a later since, so it should retry
		failure = ofFirst
	}
	failure.Outcome = outcomeOf(inDoubt)
	return Result{}, failure
}

// forward hands a request to its coordinator, and waits while that node seems to live.
func (s *Service) forward(ctx context.Context, at *place, to ring.NodeID, req *Request) (Result, *peer.QuorumError) {
	s.metrics.forwards.Inc()
	left := register.VoteLife
	if deadline, ok := ctx.Deadline(); ok {
		left = time.Until(deadline)
	}
	m := forwarded{Request: *req, newest: at.epochs.Newest().Epoch(), budget: left - left/20 - 2*time.Millisecond}
	sent := req.Trace.Now()
	req.Trace.Add("forward", to, "")
	b, err := s.peers.CallWhileAlive(ctx, to, EndpointConduct, m.encode())
	var reply conducted
	if err == nil {
		if reply, err = decodeConducted(b); err == nil {
			req.Trace.Join(sent, reply.trace)
			return reply.result, reply.failure
		}
		err = coded(err)
	}
	word, nothing := classify(err)
	nothing = nothing || word == peer.WordEpoch // a coordinator gives this code only before it begins
	req.Trace.Add("refusal", to, "forward: "+word+", "+err.Error())
	member, _ := at.epochs.Member(to)
	others := func(id ring.NodeID) bool { return id != to }
	failure := at.tooFew(others, peer.CauseUnavailable, word, fmt.Sprintf("the coordinator %s did not answer: %v", member.Name, err))
	if word == peer.WordTimeout { // a node that is stopping says that it is overloaded, so that, too, is left to the next primary
		failure.Cause = peer.CauseOfEnd(ctx)
	}
	failure.Outcome = outcomeOf(!nothing && req.Kind != register.Read)
	return Result{}, failure
}

func (s *Service) serveConduct(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	m, err := decodeForwarded(body)
	if err != nil {
		return nil, peer.WithCode(codeMalformed, err)
	}
	ctx, cancel := context.WithTimeout(ctx, m.budget)
	defer cancel()
	if _, err := s.fence.Known(ctx, from, m.newest); err != nil {
		return nil, err
	}
	var reply conducted
	reply.result, reply.failure = s.conduct(ctx, &m.Request)
	reply.trace = m.Trace.Events()
	return reply.encode(), nil
}
