package coordinator

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/replica"
	"github.com/dunlindb/dunlin/internal/session"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// atLeast is how many of n replicas a read hears that asks for r.
func atLeast(h session.Hears, r, n int) int {
	switch h {
	case session.One:
		return max(r, 1)
	case session.Majority:
		return max(r, n/2+1)
	case session.All:
		return n
	}
	return r
}

// unseen returns the writes that the client has seen and that nothing heard so far knows.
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

// heed has the answer know what the client has seen: it asks the replicas that are left, and then the fallbacks, until one does.
// lacking: none does, and one that did not answer may.
func (s *getShell) heed(ctx context.Context, req *GetRequest) (lacking bool, err error) {
	if len(s.unseen()) > 0 {
		s.trace.Add("session", s.c.deps.Self, "the client has seen more")
		err = s.widen(ctx)
		if s.region != "" && !req.nearOnly && ctx.Err() == nil && len(s.unseen()) > 0 {
			s.addFarPrimaries()
			err = s.widen(ctx)
		}
	}
	primaries, _, _ := s.core.count()
	// What has no name in the session is with one of so many primaries. A hint does not count: it has only what came while its
	// target was down.
	lacking = primaries < atLeast(req.Hears, 0, s.ring.NOf(s.key.Partition))
	for _, n := range s.unseen() {
		// Of n.Late+1 primaries one has held the write. If none of so many knows it, its history was reaped.
		if primaries <= n.Late {
			lacking = true
		}
	}
	// A replica that goes by a newer layout may know: an error has the read tried again by that.
	refused := slices.ContainsFunc(s.failures(), func(f failure) bool { return f.word == wordEpoch })
	switch {
	case !lacking:
		return false, nil
	case req.Anyway && !refused:
		return true, nil
	case err == nil && (!req.Sloppy || !s.mayDegrade || !s.found() || refused):
		err = s.fail(Unavailable, "no replica that answers knows a write that this session has seen")
	}
	return true, err
}

// doWithFewer has the read hear as many replicas as can still answer, if it wanted to hear more than its client has asked for.
func (s *getShell) doWithFewer() (less bool) {
	for s.core.r > s.least && s.core.impossible() {
		s.core.r, less = s.core.r-1, true
	}
	return less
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

// deliveredSince returns what a session has seen, for another read when no node has a hint any more: of what only hints held, one of the n
// primaries has got it by then, or it was reaped.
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

// widen asks all primaries of the read's region, and then the fallbacks, until the answer knows what the client has seen.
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

// mayLack counts the primaries that are not known to hold a sibling, of the sibling and in the live ring where they are most.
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
				whole := !r.fallback && r.state == acked && !r.answer.incomplete
				if whole && ring.IsPrimary(p, r.node) && s.core.contextOf(r).Covers(x.Dot) {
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

// everywhere reports whether all primaries hold what this node has read of its own copy, or have replaced it.
func (c *Coordinator) everywhere(k replica.Key, got replica.Copy) bool {
	return c.deps.Everywhere != nil && c.deps.Everywhere(k, got.Digest)
}

// lateOf is late of n primaries as a session has it.
func lateOf(late, n int) int {
	if late == n {
		return session.OnlyHints
	}
	return late
}
