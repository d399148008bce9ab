package strong

import (
	"context"
	"time"

	"github.com/dunlindb/dunlin/internal/model/register"
)

// ownCopy is this node's copy of a key, and when it was read. It is zero if the node holds none that it can read, or if its disk is sick.
type ownCopy struct {
	Copy
	at time.Time
}

func (s *Service) own(at *place) ownCopy {
	if !at.epochs.Holds(at.key.Partition, s.deps.Self) || s.peers.Sick(s.deps.Self) {
		return ownCopy{}
	}
	began := time.Now()
	held, err := s.deps.Local.Get(at.key)
	if err != nil {
		return ownCopy{}
	}
	return ownCopy{held, began}
}

// peek answers a request in one round trip, if a majority votes for one state and the request would not change it. The own copy
// was read for this request, and is the first vote.
func (s *Service) peek(ctx context.Context, at *place, req *Request, own ownCopy) (Result, bool) {
	p := s.newPhase(at, req, call{phase: register.Reading, known: own.Digest}, s.peers.Nearest(at.epochs, at.holders()))
	if p.known = own.Object; !own.at.IsZero() && p.seats[0].node == s.deps.Self && p.seats[0].word == wordNotAsked {
		p.began = own.at
		p.traceSent(s.deps.Self)
		r, err := s.report(&p.call, at.key, own.Copy)
		p.hear(answer{0, r, err})
	}
	if p.askMajority(); !p.wait(ctx) {
		p.awaitEpochs(ctx)
		return Result{}, false
	}
	found, err := p.tally.Found()
	if err != nil {
		return Result{}, false
	}
	a, unchanged := (&register.Proposer{Op: req.Op}).Peek(found)
	if !unchanged {
		return Result{}, false
	}
	res, failure := at.result(a, p.tally.Votes())
	return res, failure == nil
}
