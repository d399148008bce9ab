package lifecycle

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

const (
	// pingsAtOnce is how many members a starting node calls at one time, in its own region and in all others.
	pingsAtOnce = 16
	// The first call to a member also opens the connection, which takes several round trips.
	pingLimit    = 500 * time.Millisecond
	farPingLimit = 2 * time.Second // for a member of another region
)

// meeting makes the members of a ring accept this node's start.
type meeting struct {
	self  ring.NodeID
	ring  *ring.Ring
	ping  func(context.Context, ring.NodeID) error
	alive func(ring.NodeID) bool
}

// run returns when most members and all live ones have answered, verifyRest after most have answered, or when ctx ends.
func (m meeting) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var calls sync.WaitGroup
	defer calls.Wait()
	defer cancel()
	members := m.ring.Members()
	answered := make(chan ring.NodeID, len(members))
	near, far := make(chan struct{}, pingsAtOnce), make(chan struct{}, pingsAtOnce) // a region that is away delays no near member
	for _, member := range members {
		if member.ID == m.self {
			continue
		}
		places, limit := near, pingLimit
		if member.RegionName() != m.ring.RegionOf(m.self) {
			places, limit = far, farPingLimit
		}
		calls.Go(func() {
			if m.reach(ctx, member.ID, places, limit) {
				answered <- member.ID
			}
		})
	}
	met := map[ring.NodeID]bool{m.self: true}
	awaited := func(member ring.Member) bool { return !met[member.ID] && m.alive(member.ID) }
	var rest <-chan time.Time
	tick := time.NewTicker(verifyPause) // a member may stop being alive
	defer tick.Stop()
	for {
		if len(met) > len(members)/2 {
			if !slices.ContainsFunc(members, awaited) {
				return
			}
			if rest == nil {
				rest = time.After(verifyRest)
			}
		}
		select {
		case id := <-answered:
			met[id] = true
		case <-tick.C:
		case <-rest:
			return
		case <-ctx.Done():
			return
		}
	}
}

// reach calls a member until it answers, and returns false if ctx ends first. Each call takes one of places.
func (m meeting) reach(ctx context.Context, id ring.NodeID, places chan struct{}, limit time.Duration) bool {
	for {
		select {
		case places <- struct{}{}:
		case <-ctx.Done():
			return false
		}
		call, cancel := context.WithTimeout(ctx, limit)
		err := m.ping(call, id)
		cancel()
		<-places
		// Gossip must show the member alive, too. Otherwise the first requests would find too few replicas.
		if err == nil && m.alive(id) {
			return true
		}
		select {
		case <-time.After(verifyPause):
		case <-ctx.Done():
			return false
		}
	}
}
