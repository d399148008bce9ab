package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

const (
	// roundsTimeout bounds the time to gather reap rounds.
	roundsTimeout = 2 * time.Second
	// roundsLate is how long a source may take before the next one is asked, too. Writes of the new epoch wait meanwhile, and
	// the source may have been cut off a moment ago.
	roundsLate = 200 * time.Millisecond
)

// roundsOf returns the reap round of each partition. It asks an old owner first, then other members, since all members enter
// each round. A partition without any source is in round 0.
func (m *Manager) roundsOf(ctx context.Context, e *ring.Epochs, ps []int) (map[int]uint64, error) {
	rounds := make(map[int]uint64, len(ps))
	sources := make(map[int][]ring.NodeID, len(ps))
	for _, p := range ps {
		if sources[p] = roundSources(e, m.deps.Self, p); len(sources[p]) == 0 {
			rounds[p] = 0
			delete(sources, p)
		}
	}
	gathered, err := gather(ctx, sources, func(ctx context.Context, id ring.NodeID, some []int) (map[int]uint64, error) {
		// Rounds belong to slices of the hash space. Ask by slice: the peer may still number partitions differently.
		of := map[int]bool{}
		for _, p := range some {
			of[p%e.Q()] = true
		}
		got, err := m.deps.Reaper.Rounds(ctx, id, e.Newest().Epoch(), slices.Sorted(maps.Keys(of)))
		out := make(map[int]uint64, len(some))
		for _, p := range some {
			out[p] = got[p%e.Q()]
		}
		return out, err
	})
	maps.Copy(rounds, gathered)
	return rounds, err
}

// roundSources returns the members that a node asks for the reap round of partition p, in order. The old owners in its own region come
// first, because local writes of the new epoch wait for the answer.
func roundSources(e *ring.Epochs, self ring.NodeID, p int) []ring.NodeID {
	near := e.Base().PrimariesIn(p, e.RegionOf(self))
	others := slices.DeleteFunc(slices.Clone(e.Base().Walk(p)), func(id ring.NodeID) bool { return slices.Contains(near, id) })
	return slices.DeleteFunc(slices.Concat(near, others), func(id ring.NodeID) bool { return id == self || e.Removed(id) })
}

// roundsOfLeaver returns the reap rounds that a leaving node may enter with the data that it holds.
//
// The node may have missed the end of its leave. The others then reap keys without it, and its copy would bring those back.
// Reaping needs a statement from every member that stays, and a member makes none while an epoch with this node is live
// there. So the round of such a member is safe.
func (m *Manager) roundsOfLeaver(ctx context.Context, e *ring.Epochs, ps []int) (map[int]uint64, error) {
	last := e.Base().Epoch() // the newest epoch with this node
	for _, r := range e.Rings() {
		if isMember(r, m.deps.Self) {
			last = r.Epoch()
		}
	}
	rounds := make(map[int]uint64, len(ps))
	for _, member := range e.Newest().Members() {
		if !m.deps.Cluster.Alive(member.ID) {
			continue
		}
		got, err := m.deps.Reaper.Rounds(ctx, member.ID, e.Newest().Epoch(), ps)
		if err != nil {
			continue // another member may answer
		}
		if err := m.deps.Cluster.StillLives(ctx, last, member.ID); err != nil { // must be asked after the rounds
			return nil, fmt.Errorf("this node leaves, and may have left: %w", err)
		}
		for p, round := range got {
			rounds[p] = max(rounds[p], round)
		}
	}
	if len(rounds) == 0 {
		return nil, errors.New("this node leaves, and no remaining member has sent its reap rounds; start the members that are down")
	}
	return rounds, nil
}

// roundsAnswer is the answer of one source.
type roundsAnswer struct {
	id     ring.NodeID
	rounds map[int]uint64
	err    error
}

// gather asks one source of each partition, and the next source if that one fails or is late. The first answer for a
// partition counts.
func gather(ctx context.Context, sources map[int][]ring.NodeID, ask func(context.Context, ring.NodeID, []int) (map[int]uint64, error)) (map[int]uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, roundsTimeout)
	defer cancel()
	g := gathering{rounds: make(map[int]uint64, len(sources)), asked: map[int][]ring.NodeID{}, late: map[ring.NodeID]bool{}, failed: map[ring.NodeID]error{}}
	answers := make(chan roundsAnswer)
	pending := 0 // calls that have not returned
	defer func() {
		cancel()
		for ; pending > 0; pending-- {
			<-answers
		}
	}()
	late := time.NewTimer(roundsLate)
	defer late.Stop()
	for len(g.rounds) < len(sources) {
		to := map[ring.NodeID][]int{}
		for p, ids := range sources {
			if id, some := g.next(p, ids); some {
				g.asked[p] = append(g.asked[p], id)
				to[id] = append(to[id], p)
			}
		}
		for id, some := range to {
			pending++
			go func() {
				got, err := ask(ctx, id, some)
				answers <- roundsAnswer{id, got, err}
			}()
		}
		if len(to) > 0 {
			late.Reset(roundsLate)
		}
		if pending == 0 {
			return nil, fmt.Errorf("no member has sent the reap rounds of %d partitions: %w", len(sources)-len(g.rounds), errors.Join(slices.Collect(maps.Values(g.failed))...))
		}
		select {
		case a := <-answers:
			pending--
			g.record(a)
		case <-late.C:
			g.markLate()
		}
	}
	return g.rounds, nil
}

// gathering is the state of one call of gather.
type gathering struct {
	rounds map[int]uint64
	asked  map[int][]ring.NodeID // by partition, in the order of the calls
	late   map[ring.NodeID]bool
	failed map[ring.NodeID]error
}

// next returns the source to ask for partition p now. It prefers a source that has neither failed nor been late.
func (g *gathering) next(p int, ids []ring.NodeID) (ring.NodeID, bool) {
	_, known := g.rounds[p]
	if asked := g.asked[p]; known || len(asked) > 0 && g.prompt(asked[len(asked)-1]) {
		return ring.NodeID{}, false
	}
	if i := slices.IndexFunc(ids, g.prompt); i >= 0 {
		return ids[i], true
	}
	i := slices.IndexFunc(ids, func(id ring.NodeID) bool { return g.failed[id] == nil && !slices.Contains(g.asked[p], id) })
	if i < 0 {
		return ring.NodeID{}, false
	}
	return ids[i], true
}

func (g *gathering) prompt(id ring.NodeID) bool { return !g.late[id] && g.failed[id] == nil }

func (g *gathering) record(a roundsAnswer) {
	if a.err != nil {
		g.failed[a.id] = fmt.Errorf("%s: %w", a.id, a.err)
		return
	}
	for p, round := range a.rounds {
		if _, known := g.rounds[p]; !known {
			g.rounds[p] = round
		}
	}
}

// markLate marks the sources that have not answered yet. Their answers still count.
func (g *gathering) markLate() {
	for p, ids := range g.asked {
		if _, known := g.rounds[p]; !known {
			g.late[ids[len(ids)-1]] = true
		}
	}
}
