package strong

import (
	"sync"
	"time"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// fullDisks has the time at which each node last refused a value for lack of room. It does not ration tries like
// peer.FullDisks: a write needs a majority at once, and the nodes' turns might never coincide.
type fullDisks struct{ refused sync.Map }

func (f *fullDisks) add(id ring.NodeID) { f.refused.Store(id, time.Now()) }

func (f *fullDisks) hasRoom(id ring.NodeID) bool {
	at, ok := f.refused.Load(id)
	return !ok || time.Since(at.(time.Time)) >= peer.FullPause
}

// noRoom refuses a value before its prepare, if too many primaries have lately had no room.
func (s *Service) noRoom(at *place, req *Request) *peer.QuorumError {
	if !req.Stores() || at.groups.Majority(s.full.hasRoom) {
		return nil
	}
	return at.tooFew(s.full.hasRoom, peer.CauseFull, peer.WordFull, "too few primaries have room on their disks")
}
