package coordinator

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// atLeast returns how many of n replicas a read should hear, if the client asks for r and its session asks for h.
func atLeast(h session.Hears, r, n int) int {
	switch h {
	case session.One:
		return max(r, 1)
	case session.Majority:
		return max(r, quorum.Count(quorum.Majority, n))
	case session.All:
		return n
	}
	return r
}

// unseen returns the session's writes that no answer so far includes.
func (s *getShell) unseen() (out []session.Name) {
	if len(s.seen) == 0 {
		return nil
	}
	merged, _ := s.core.merged()
	for _, n := range s.seen {
		if !n.KnownTo(merged.Context) {
			out = append(out, n)
		}
	}
	return out
}

// ensureSession asks the remaining replicas, and then the fallbacks, until the result includes the session's writes. lacking is
// true if the result may still miss such a write, which a node that did not answer may hold.
func (s *getShell) ensureSession(ctx context.Context, req *GetRequest) (lacking bool, err error) {
	if len(s.unseen()) > 0 {
		s.trace.Add("session", s.c.deps.Self, "the client has seen more")
		err = s.widen(ctx)
		if s.region != "" && !req.nearOnly && ctx.Err() == nil && len(s.unseen()) > 0 {
			s.addFarPrimaries()
			err = s.widen(ctx)
		}
	}
	primaries, _, _ := s.core.count()
	// For writes that the session does not name, req.Hears says how many primaries must answer so that one of them holds each write. A
	// hint does not count: it holds only the writes that came while its target was down.
	lacking = primaries < atLeast(req.Hears, 0, s.ring.NOf(s.key.Partition))
	for _, n := range s.unseen() {
		// Among any n.Late+1 primaries, one has held the write. If that many answered and none knows it, its history was reaped.
		if primaries <= n.Late {
			lacking = true
		}
	}
	// A replica with a newer layout may have the write. An error makes get read again with that layout.
	refused := slices.ContainsFunc(s.failures(), func(f failure) bool { return f.word == peer.WordEpoch })
	mayAnswerDegraded := func() bool { return req.Sloppy && s.mayDegrade && s.found() }
	switch {
	case !lacking:
		return false, nil
	case (req.AllowSessionGaps || req.Anyway) && !refused:
		return true, nil
	case err == nil && (!mayAnswerDegraded() || refused):
		err = s.fail(peer.CauseUnavailable, "no replica that answers knows a write that this session has seen")
	}
	return true, err
}

// lowerOptionalQuorum lowers the read's quorum until the remaining replicas can meet it, but not below what the client asked for.
// It reports whether it lowered the quorum.
func (s *getShell) lowerOptionalQuorum() (lowered bool) {
	for s.core.r > s.least && s.core.impossible() {
		s.core.r, lowered = s.core.r-1, true
	}
	return lowered
}

// noHints reports whether all primaries were heard, and every other node that may have a hint for the key has said that it has none.
func (s *getShell) noHints() bool {
	if primaries, _, _ := s.core.count(); primaries < s.ring.NOf(s.key.Partition) {
		return false
	}
	for _, id := range fallbacks(s.epochs, s.ring, s.key.Partition) { // one that is down was not asked
		if !slices.ContainsFunc(s.core.replicas, func(r getReplica) bool { return r.fallback && r.node == id }) {
			return false
		}
	}
	return !slices.ContainsFunc(s.core.replicas, func(r getReplica) bool { return r.fallback && r.failure.word != wordNoHint })
}

// noLaterEpoch reports whether all members of e say that they know of no later epoch. Otherwise a node may have joined that has a hint.
func (c *Coordinator) noLaterEpoch(ctx context.Context, e *ring.Epochs) bool {
	ctx, cancel := context.WithTimeout(ctx, patienceOf(ctx))
	defer cancel()
	var asking sync.WaitGroup
	var doubt atomic.Bool
	for _, m := range e.Members() {
		if e.Removed(m.ID) {
			continue
		}
		asking.Go(func() {
			if epoch, err := c.deps.View.HeardBy(ctx, m.ID); err != nil || epoch > e.Newest().Epoch() {
				doubt.Store(true)
			}
		})
	}
	asking.Wait()
	return !doubt.Load()
}

// deliveredSince adapts the session's writes for another read, after all nodes have said that they hold no hint. By then, a write
// that only hints held has reached one of the n primaries, or was reaped.
func deliveredSince(seen []session.Name, n int) []session.Name {
	seen = slices.Clone(seen)
	for i := range seen {
		seen[i].Late = min(seen[i].Late, n-1)
	}
	return seen
}

// addFarPrimaries lifts a local read's limit to its region.
func (s *getShell) addFarPrimaries() {
	s.trace.Add("session", s.c.deps.Self, aboutRegion(s.region, "no node that answers has it"))
	first := len(s.core.replicas)
	for _, id := range s.c.peers.Nearest(s.epochs, s.ring.Primaries(s.key.Partition)) {
		if s.epochs.RegionOf(id) != s.region {
			s.core.replicas = append(s.core.replicas, getReplica{node: id})
		}
	}
	s.leaveOutDown(first)
	s.region, s.n = "", s.ring.NOf(s.key.Partition)
}

// widen asks all primaries of the read's region, and then the fallbacks, until the result includes the session's writes.
func (s *getShell) widen(ctx context.Context) error {
	asked := s.core.r
	s.core.r, s.widened = s.n, true
	defer func() { s.core.r = asked }()
	err := s.run(ctx)
	if s.c.deps.Hints != nil && len(s.unseen()) > 0 {
		ids := s.fallbacks()
		for _, r := range s.core.replicas {
			if !r.fallback && r.state == acked { // it may have been a fallback until the members changed, and have hints, too
				ids = append(ids, r.node)
			}
		}
		s.askFallbacks(ids)
		err = s.run(ctx)
	}
	return err
}

// mayLack counts the primaries that are not known to hold a sibling of o. It returns the largest count over all siblings and live
// rings.
func (s *getShell) mayLack(o vclock.Object) (late int) {
	if len(o.Siblings) > 0 && s.c.fence.MovedOn(s.epochs) { // new primaries may have been filled before a sibling came
		return session.OnlyHints
	}
	p := s.key.Partition
	for _, ring := range peer.QuorumRings(s.epochs, p) {
		for _, x := range o.Siblings {
			n := ring.NOf(p)
			for i := range s.core.replicas {
				r := &s.core.replicas[i]
				completePrimary := !r.fallback && r.state == acked && !r.answer.incomplete
				if completePrimary && ring.IsPrimary(p, r.node) && s.core.contextOf(r).Covers(x.Dot) {
					if n--; r.answer.everywhere {
						n = 0
						break
					}
				}
			}
			late = max(late, lateOf(n, ring.NOf(p)))
		}
	}
	return late
}

// everywhere reports whether all primaries hold the copy that this node has read from its store, or have replaced it.
func (c *Coordinator) everywhere(k replica.Key, got replica.Copy) bool {
	return c.deps.Everywhere != nil && c.deps.Everywhere(k, got.Digest)
}

// lateOf converts a count of late primaries to the form that a session stores: session.OnlyHints if all n are late.
func lateOf(late, n int) int {
	if late == n {
		return session.OnlyHints
	}
	return late
}
