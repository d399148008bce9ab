package peer

import (
	"sync"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// FullPause is how long a node without room counts as full before one write tries it again.
const FullPause = time.Second

// FullDisks holds the nodes that lately answered that their disk is full. With it, a coordinator refuses a write that cannot
// reach its quorum before any replica stores it. It is safe for concurrent use.
type FullDisks struct {
	mu    sync.Mutex
	until map[ring.NodeID]time.Time
}

// Add records that a node had no room for a value.
func (f *FullDisks) Add(id ring.NodeID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.until == nil {
		f.until = make(map[ring.NodeID]time.Time)
	}
	f.until[id] = time.Now().Add(FullPause)
}

// Remove records that a node stored a value.
func (f *FullDisks) Remove(id ring.NodeID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.until, id)
}

// Has reports whether a node counts as full. Once in each FullPause it returns false, so that the caller tries the node.
func (f *FullDisks) Has(id ring.NodeID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	until, ok := f.until[id]
	if !ok {
		return false
	}
	if now := time.Now(); !now.Before(until) {
		f.until[id] = now.Add(FullPause)
		return false
	}
	return true
}

// None reports whether no node is full.
func (f *FullDisks) None() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.until) == 0
}
