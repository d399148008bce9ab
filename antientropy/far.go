package antientropy

import (
	"slices"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// answerWithin is the time after which a node adds no further piece to an answer. It is far below the caller's time-out.
const answerWithin = time.Second

// sizes are the limits of an exchange's messages.
type sizes struct {
	partitions int // that differ, and are brought together at once
	gathered   int // differing keys, before their objects move
	objects    int // in a push, and in the first fetch
}

var (
	// Between near nodes a round trip costs little, and a message is one piece of work.
	smallMessages = sizes{partitions: chunkPartitions, gathered: flushKeys, objects: fetchKeys}
	// Between regions round trips set the pace, so messages are as large as the format allows.
	largeMessages = sizes{partitions: maxLeafPartitions, gathered: maxObjects, objects: maxObjects}
)

// isFar reports whether a member is in another region than this node.
func (s *Syncer) isFar(e *ring.Epochs, id ring.NodeID) bool {
	return e.Regional() && e.RegionOf(id) != e.RegionOf(s.deps.Self)
}

// placesFor returns the places for exchanges with a peer. Each region has its own, so a slow or dead one delays no other.
func (s *Syncer) placesFor(id ring.NodeID) chan struct{} {
	region := ""
	if e := s.deps.View.Epochs(); e != nil && s.isFar(e, id) {
		region = e.RegionOf(id)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.places[region] == nil {
		s.places[region] = make(chan struct{}, s.opt.AtOnce)
	}
	return s.places[region]
}

// kickFar asks for an exchange with each far peer, so that the lag is soon known again.
func (s *Syncer) kickFar(e *ring.Epochs, peers []ring.NodeID) {
	for _, id := range peers {
		if s.isFar(e, id) {
			s.Kick(id)
		}
	}
}

// waitsForNear reports whether an exchange with a far peer leaves a gained partition for later, because a live near source is
// about to send the objects. It does not wait for a source whose exchange has ended without them.
func (x *exchange) waitsForNear(pt *part) bool {
	s := x.s
	if !x.far || !pt.want || x.e.Base().IsPrimary(pt.id, s.deps.Self) || s.fills.wasCopied(pt) {
		return false
	}
	return slices.ContainsFunc(s.sources(x.e, pt.id), func(id ring.NodeID) bool {
		return !s.isFar(x.e, id) && s.deps.View.Alive(id) && !s.comparedIn(id, x.epoch())
	})
}

// comparedIn reports whether an exchange with the peer has looked at every shared partition in an epoch.
func (s *Syncer) comparedIn(id ring.NodeID, epoch uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.peerLocked(id).compared == epoch
}
