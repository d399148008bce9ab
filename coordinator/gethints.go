package coordinator

import (
	"context"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// A read that finds too few primaries asks the fallbacks for hints. Hints hold only writes that came while their targets were
// away. An earlier write may be on any live primary, so from then on the read waits for every live primary and fallback, and
// merges all that they hold.

// addFallbacks lets the live fallbacks be asked for hints, once too few primaries are left.
func (s *getShell) addFallbacks() {
	if !s.sloppy || s.askedFallbacks || s.c.deps.Hints == nil || !s.core.impossible() {
		return
	}
	if ids := s.fallbacks(); len(ids) > 0 {
		s.askFallbacks(ids)
	}
}

// fallbacks returns the fallbacks in the read's region, in a slice of the caller's own.
func (s *getShell) fallbacks() []ring.NodeID {
	return slices.DeleteFunc(slices.Clone(fallbacks(s.epochs, s.ring, s.key.Partition)), func(id ring.NodeID) bool {
		return s.region != "" && s.epochs.RegionOf(id) != s.region
	})
}

// askFallbacks asks the given nodes for hints, except those that are down or were asked for hints before.
func (s *getShell) askFallbacks(ids []ring.NodeID) {
	var live []ring.NodeID
	for _, id := range ids {
		asked := slices.ContainsFunc(s.core.replicas, func(r getReplica) bool { return r.fallback && r.node == id })
		if !asked && s.c.peers.Up(s.epochs, id) {
			live = append(live, id)
		}
	}
	s.askedFallbacks = true
	s.core.addFallbacks(live)
	for i := range s.core.replicas {
		if r := &s.core.replicas[i]; r.fallback && !r.asked && r.node == s.c.deps.Self {
			s.readHints(i)
		}
	}
}

// degraded reports whether the read may answer with less than R replicas: the request allows fallbacks, all primaries
// that were not heard are down or damaged, and nobody is left to be asked.
func (s *getShell) degraded() bool {
	return s.askedFallbacks && s.mayDegrade && s.core.nobodyKnowsMore() && s.settled()
}

// settled reports whether nobody is left to ask, nor asked and unheard.
func (s *getShell) settled() bool {
	waiting, _ := s.core.waiting()
	return s.core.spare() < 0 && waiting == 0 && !s.core.awaitsAnyone()
}

// readHints reads what this node holds for others, as a fallback of the key.
func (s *getShell) readHints(i int) {
	s.core.replicas[i].asked = true
	got, found, err := s.c.deps.Hints.Get(s.key)
	if err == nil && !found { // once the read's epoch has ended here, a hint may have gone to newer primaries alone
		err = s.c.fence.StillLive(s.ring.Epoch())
	}
	switch {
	case err != nil:
		s.core.addFailure(i, classify(err))
	case !found:
		s.core.addFailure(i, failure{word: wordNoHint})
	default:
		s.core.addAnswer(i, answerOf(got))
	}
}

// maxPatience is longer than it takes to judge a silent node down, for which nobody waits.
const maxPatience = 2 * time.Second

// patienceOf is how long a read waits for nodes that it could do without. One that answers pings and cannot read its disk then
// leaves time for an answer.
func patienceOf(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(maxPatience, time.Until(deadline)*9/10)
	}
	return maxPatience
}

// wishes reports whether the read waits only for replicas that its client has not asked for.
func (s *getShell) wishes() bool {
	primaries, _, _ := s.core.count()
	return s.core.r > s.least && primaries >= s.least
}

// giveUp counts as failed the fallbacks that have not answered, and the primaries whose answer or object is awaited, if the read could do without them.
func (s *getShell) giveUp() {
	wished := s.wishes()
	for i := range s.core.replicas {
		r := &s.core.replicas[i]
		awaited := r.asked && r.state == pending || r.state == acked && !s.core.known(r)
		if r.fallback && r.state == pending || awaited && wished {
			s.failed(i, failure{word: wordTimeout, detail: "no answer in the time that the read had for it"})
		}
	}
}

// found reports whether what was heard holds a value to show. That there is none, too few replicas cannot say.
func (s *getShell) found() bool {
	merged, _ := s.core.merged()
	return merged.Answer(s.c.now().UnixMilli(), s.lastWriteWins).Found()
}
