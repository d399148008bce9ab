package coordinator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// A read that finds too few primaries asks the fallbacks for hints. Hints hold only writes that came while their targets were
// away. An earlier write may be on any live primary, so from then on the read waits for every live primary and fallback, and
// merges all that they hold.

// addFallbacks makes a sloppy read ask the live fallbacks for hints, once too few primaries are left.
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

// degraded reports whether the read may answer with fewer than R replicas. The request must allow that, every primary without an
// answer must be down or damaged, and no replica may be left to ask.
func (s *getShell) degraded() bool {
	return s.askedFallbacks && s.mayDegrade && s.core.othersDownOrDamaged() && s.settled()
}

// hearsEveryone reports whether the read goes on to ask all live replicas when its quorum is out of reach.
func (s *getShell) hearsEveryone() bool { return s.askedFallbacks || s.partial }

// unlessPartial drops the error of a partial read that has only found too few replicas.
func (s *getShell) unlessPartial(err error) error {
	q, ok := errors.AsType[*peer.QuorumError](err)
	if _, outdated := refuser(err); s.partial && ok && q.Cause == peer.CauseUnavailable && !q.Damaged && !outdated {
		return nil
	}
	return err
}

// settled reports whether the read has no replica left to ask or to wait for.
func (s *getShell) settled() bool {
	waiting, _ := s.core.waiting()
	return s.core.spare() < 0 && waiting == 0 && !s.core.awaitsAnyone()
}

// readHints reads the hints for the key that this node holds as a fallback.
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

// maxPatience is longer than it takes to judge a silent node down. A read does not wait for a node that is judged down.
const maxPatience = 2 * time.Second

// patienceOf returns how long a read waits for nodes that it can do without. The limit leaves time to answer the client when such
// a node answers pings but cannot read its disk.
func patienceOf(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(maxPatience, time.Until(deadline)*9/10)
	}
	return maxPatience
}

// waitsForOptionalReplicas reports whether the read has the answers that the client asked for, and waits for more only for the
// sake of the session.
func (s *getShell) waitsForOptionalReplicas() bool {
	primaries, _, _ := s.core.count()
	return s.core.r > s.least && primaries >= s.least
}

// stopWaitingForOptional marks the pending fallbacks as failed. If the read can do without the replicas whose answer or object is
// still to come, it marks those too.
func (s *getShell) stopWaitingForOptional() {
	optional := s.waitsForOptionalReplicas()
	for i := range s.core.replicas {
		r := &s.core.replicas[i]
		awaited := r.asked && r.state == pending || r.state == acked && !s.core.known(r)
		pendingFallback := r.fallback && r.state == pending
		if pendingFallback || awaited && optional {
			s.markFailed(i, failure{word: peer.WordTimeout, detail: "no answer in the time that the read had for it"})
		}
	}
}

// found reports whether the answers hold a value to show. A degraded read needs one, because too few replicas cannot prove that a
// key is absent.
func (s *getShell) found() bool {
	merged, _ := s.core.merged()
	return merged.Answer(s.c.now().UnixMilli(), s.lastWriteWins).Found()
}
