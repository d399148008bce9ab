package register

import (
	"cmp"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// VoteLife is how long after the start of a phase its votes count, and HealAfter how long a lost copy stays damaged (rule 11).
// Healing could otherwise miss an accept that a vote of the lost copy still completes.
const (
	VoteLife  = 10 * time.Second
	HealAfter = 15 * time.Second
)

// maxSkew is how far the clocks of a majority may differ, in milliseconds, before a better majority is worth waiting for.
const maxSkew = 1000

// maxOwnSkew is how far a clock may be from those of a majority, in milliseconds, and still date notes alone.
const maxOwnSkew = 60_000

// Phase is one round trip to the primaries.
type Phase uint8

// The phases. Their numbers travel between nodes: append only.
const (
	Reading Phase = iota
	Preparing
	Accepting
)

func (p Phase) String() string { return [...]string{"read", "prepare", "accept"}[p] }

// Groups has the primaries of each live epoch.
type Groups [][]ring.NodeID

// Majority reports whether the nodes of a set are a majority of every group (rule 12).
func (g Groups) Majority(in func(ring.NodeID) bool) bool {
	for _, primaries := range g {
		n := 0
		for _, id := range primaries {
			if in(id) {
				n++
			}
		}
		if 2*n <= len(primaries) {
			return false
		}
	}
	return true
}

// Report is what a whole, synced copy holds after a phase.
type Report struct {
	Object vclock.Object // after an accept, its context is enough
	Before uint64        // the promise before a prepare
	Clock  int64         // the node's wall clock, in Unix milliseconds
}

// Clocks are the earliest and the latest clock of a majority, in Unix milliseconds.
type Clocks struct{ Earliest, Latest int64 }

// Found is a state that a coordinator has learnt, with the clocks that decide its expiry.
type Found struct {
	state   state
	foreign vclock.VersionVector
	clocks  Clocks
}

// Own reads a single copy. Its result is only a guess at what a majority holds.
func Own(o vclock.Object, now int64) (Found, error) {
	s, err := stateOf(o)
	return Found{s, foreignOf(o), Clocks{now, now}}, err
}

// Tally counts the votes of one phase.
type Tally struct {
	phase  Phase
	ballot uint64 // of a prepare or an accept
	groups Groups
	votes  []vote
}

type vote struct {
	node   ring.NodeID
	ballot uint64
	Report
}

// NewTally begins a phase. A read has no ballot.
func NewTally(phase Phase, ballot uint64, groups Groups) *Tally {
	return &Tally{phase: phase, ballot: ballot, groups: groups, votes: make([]vote, 0, len(groups[0]))}
}

// Add takes the one report of a primary, and returns whether it is a vote.
func (t *Tally) Add(node ring.NodeID, r Report) bool {
	promise, ballot := Promise(r.Object.Context), Ballot(r.Object.Context)
	var votes bool
	switch t.phase {
	case Preparing: // rule 1
		votes = r.Before < t.ballot && promise == t.ballot
	case Accepting: // rule 2
		votes = ballot == t.ballot && promise <= ballot
	case Reading: // rule 2
		votes = promise <= ballot
	}
	if votes {
		t.votes = append(t.votes, vote{node, ballot, r})
	}
	return votes
}

// Won reports whether a majority has voted.
func (t *Tally) Won() bool { return t.winners() != nil }

// Votes returns the number of votes that agree, or of all votes while the phase is not won.
func (t *Tally) Votes() int { return cmp.Or(len(t.winners()), len(t.votes)) }

// winners returns votes that make a majority, or nil. Those of a read are all for one ballot (rule 3).
func (t *Tally) winners() []vote {
	if !t.majority(t.votes) {
		return nil
	}
	if t.phase != Reading || !slices.ContainsFunc(t.votes, func(v vote) bool { return v.ballot != t.votes[0].ballot }) {
		return t.votes
	}
	for _, one := range t.votes {
		same := slices.DeleteFunc(slices.Clone(t.votes), func(v vote) bool { return v.ballot != one.ballot })
		if t.majority(same) {
			return same
		}
	}
	return nil
}

func (t *Tally) majority(votes []vote) bool {
	return t.groups.Majority(func(id ring.NodeID) bool {
		for i := range votes {
			if votes[i].node == id {
				return true
			}
		}
		return false
	})
}

// Found returns the state with the highest ballot, after a read or a prepare was won.
func (t *Tally) Found() (Found, error) {
	votes := t.winners()
	s, err := stateOf(highest(votes).Object)
	f := Found{state: s, clocks: t.clocks(votes)}
	for i := range votes {
		if dots := foreignOf(votes[i].Object); len(dots) > 0 {
			f.foreign = f.foreign.Merge(dots)
		}
	}
	return f, err
}

func highest(votes []vote) vote {
	return slices.MaxFunc(votes, func(a, b vote) int { return cmp.Compare(a.ballot, b.ballot) })
}

// Skewed reports whether a won read or prepare should hear more primaries: an expiry is at stake, and the clocks disagree.
func (t *Tally) Skewed(op *Op) bool {
	votes := t.winners()
	if !op.expires() && !slices.ContainsFunc(highest(votes).Object.Siblings, func(s vclock.Sibling) bool { return s.Expiry != 0 }) {
		return false
	}
	c := t.clocks(votes)
	return c.Latest-c.Earliest > maxSkew
}

// Confirms reports whether the clocks of a majority are near now. Otherwise the coordinator's next write must not skip its
// prepare: it would drop the notes of other writes too early, or date its own so that other nodes do.
func (t *Tally) Confirms(now int64) bool {
	return t.groups.Majority(func(id ring.NodeID) bool {
		return slices.ContainsFunc(t.votes, func(v vote) bool { return v.node == id && max(v.Clock-now, now-v.Clock) <= maxOwnSkew })
	})
}

// clocks returns the clocks of the majority that agrees best. It sorts the votes.
func (t *Tally) clocks(votes []vote) Clocks {
	slices.SortFunc(votes, func(a, b vote) int { return cmp.Compare(a.Clock, b.Clock) })
	best := Clocks{votes[0].Clock, votes[len(votes)-1].Clock}
	for i := range votes {
		for j := i; j < len(votes) && votes[j].Clock-votes[i].Clock < best.Latest-best.Earliest; j++ {
			if t.majority(votes[i : j+1]) {
				best = Clocks{votes[i].Clock, votes[j].Clock}
			}
		}
	}
	return best
}
