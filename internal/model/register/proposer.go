package register

import (
	"slices"

	"github.com/dunlindb/dunlin/vclock"
)

// Proposer carries one request through its tries. Set Op, and leave the rest zero.
type Proposer struct {
	Op Op

	promise uint64 // the highest that it has seen or sent
	round   uint64 // the latest reap round of a store
	floor   uint64 // the lowest promise by the clock
	sent    []sent // oldest first
}

// sent is an accept that carried the request's change, or its note.
type sent struct {
	ballot uint64
	answer Answer
}

// Proposal is what an accept sends.
type Proposal struct {
	Ballot uint64
	Object vclock.Object
	// Answer is for the client, once a majority has voted.
	Answer Answer
	// NewValue says that the state has a value which no primary holds yet, and renews no lock. A nearly full disk refuses only such a state.
	NewValue bool
}

// Observe takes note of a primary's promise and reap round.
func (p *Proposer) Observe(promise, round uint64) {
	p.promise, p.round = max(p.promise, promise), max(p.round, round)
}

// ObserveClock takes note of a clock, in Unix milliseconds. It is a lower bound for the next prepare.
func (p *Proposer) ObserveClock(now int64) { p.floor = max(p.floor, floorAt(now)) }

// Behind takes note of the clocks that a prepare has found. It reports whether the prepare's ballot is far below their floor, as when
// the coordinator's clock is slow. The coordinator must then prepare again.
func (p *Proposer) Behind(ballot uint64, f Found) bool {
	p.ObserveClock(f.clocks.Latest)
	return ballot < floorAt(f.clocks.Latest-maxOwnSkew)
}

// Prepare chooses a new ballot, and returns the object that the primaries merge.
func (p *Proposer) Prepare() (ballot uint64, o vclock.Object) {
	p.promise = max(p.promise-p.promise%block+block, p.round<<countBits, p.floor)
	return p.promise, promiseOf(p.promise)
}

// Peek returns the answer to a request that would not change the state. The answer holds if a read has found that state, and
// the request has sent no accept yet.
func (p *Proposer) Peek(f Found) (a Answer, unchanged bool) {
	s := f.state
	if s.expired(f.clocks) || p.Op.Kind == Delete && len(f.foreign) > 0 {
		return Answer{}, false
	}
	if p.Op.Keyed() {
		if a, known := p.byNotes(&s); known {
			return a, true
		}
	}
	a, changed := s.apply(&p.Op, 0, f.clocks)
	return a, !changed && !p.noted(a)
}

// Continue proposes without a prepare. The ballot last is the coordinator's latest of the key, and own is its copy with that
// ballot. Continue fails at the end of the block or the reap round, and if a value expires: that needs a majority's clocks.
func (p *Proposer) Continue(last uint64, own Found) (Proposal, bool) {
	if (last+1)%block == 0 || Round(last) < p.round || own.state.expiry != 0 || p.Op.expires() {
		return Proposal{}, false
	}
	return p.Propose(last+1, own), true
}

// Propose applies the request to the state that a prepare has found.
func (p *Proposer) Propose(ballot uint64, f Found) Proposal {
	s, now := f.state, f.clocks.Latest
	a, known := p.byVersion(s.version, ballot)
	if s.version == 0 || s.expired(f.clocks) {
		s.bury(ballot, now)
	}
	s.dropOldNotes(f.clocks.Earliest)
	if p.Op.Keyed() {
		a, known = p.byNotes(&s)
	}
	changed := false
	if !known {
		a, changed = s.apply(&p.Op, ballot, f.clocks)
		if p.noted(a) {
			s.addNote(&p.Op, a, ballot, now)
		}
		if changed || p.noted(a) {
			p.sent = append(p.sent, sent{ballot, a})
		}
	}
	return Proposal{Ballot: ballot, Object: s.accept(ballot, now, f.foreign), Answer: a, NewValue: changed && s.found && !p.Renews(f)}
}

// maxRenewal is the length of the largest value that counts as a lock, in bytes.
const maxRenewal = 4 << 10

// Renews reports whether the request renews a lock: it names the version of a small value that expires, and writes no larger one.
func (p *Proposer) Renews(f Found) bool {
	op, s := &p.Op, &f.state
	return op.Kind == Put && op.expires() && op.Match != nil && s.expiry != 0 && len(op.Value) <= min(len(s.value), maxRenewal)
}

// noted reports whether an answer gets a note. A refused retry gets one, so that a delayed first attempt does nothing.
func (p *Proposer) noted(a Answer) bool { return p.Op.Keyed() && (a.Verdict == Done || p.Op.Retry) }

// byVersion decides from the version that a prepare has found whether the request must not be applied again (rule 6).
func (p *Proposer) byVersion(version, ballot uint64) (a Answer, known bool) {
	if len(p.sent) == 0 {
		return Answer{}, false
	}
	first := p.sent[0].ballot
	if i := p.sentAs(version); i >= 0 {
		return p.sent[i].answer, true
	}
	earlier := version < first
	if version == 0 { // a later round may have reaped the change, with all that followed it
		earlier = Round(ballot) <= Round(first)+1
	}
	return Answer{Verdict: Unknown}, !earlier
}

// byNotes decides the same for a request with an ID (rule 7).
func (p *Proposer) byNotes(s *state) (a Answer, known bool) {
	n := s.noteOf(p.Op.ID)
	switch {
	case n == nil:
		since, again := p.Op.Since, p.Op.Retry
		if !again && len(p.sent) > 0 {
			since, again = p.sent[0].ballot, true
		}
		return Answer{Verdict: Unknown}, again && s.mayHaveForgotten(since)
	case n.id != p.Op.ID:
		return s.answer(IDReused), true
	}
	if i := p.sentAs(n.ballot); i >= 0 {
		return p.sent[i].answer, true
	}
	a = n.answer()
	a.Repeated = true
	return a, true
}

func (p *Proposer) sentAs(ballot uint64) int {
	return slices.IndexFunc(p.sent, func(s sent) bool { return s.ballot == ballot })
}

// Withdraw says that no primary has stored the accept with this ballot, and none will.
func (p *Proposer) Withdraw(ballot uint64) {
	p.sent = slices.DeleteFunc(p.sent, func(s sent) bool { return s.ballot == ballot })
}

// InDoubt reports whether an accept with the request's change has left.
func (p *Proposer) InDoubt() bool {
	return slices.ContainsFunc(p.sent, func(s sent) bool { return s.answer.Verdict == Done })
}
