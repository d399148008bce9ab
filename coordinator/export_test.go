package coordinator

import (
	"testing"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// World is a world for tests that put the HTTP interface before it.
type World struct{ w *world }

func NewWorld(t testing.TB, n int) World { return World{newWorld(t, n)} }

func (w World) Close()                          { w.w.close() }
func (w World) Node(i int) *Coordinator         { return w.w.nodes[i].c }
func (w World) ID(i int) ring.NodeID            { return w.w.nodes[i].id }
func (w World) Epochs() *ring.Epochs            { return w.w.first }
func (w World) Alive(id ring.NodeID) bool       { return w.w.nodes[0].Alive(id) }
func (w World) SetDown(i int, down bool)        { w.w.setDown(w.w.nodes[i], down) }
func (w World) SetAhead(i int, d time.Duration) { w.w.nodes[i].ahead = d }

// LoseMergesTo loses the replica writes to a node; -1: none.
func (w World) LoseMergesTo(i int) {
	w.w.setFault(func(_, to int, endpoint string) *fault {
		if to == i && endpoint == EndpointMerge {
			return &fault{Lost: true}
		}
		return nil
	})
}

// Fault is what happens to a call.
type Fault = fault

// SetFault chooses the fault of each call from now on.
func (w World) SetFault(f func(from, to int, endpoint string) *Fault) { w.w.setFault(f) }

// Value returns the place where a node holds the first value of a key.
func (w World) Value(node int, key string) *[]byte {
	n := w.w.nodes[node]
	c, _ := n.Get(n.key(key))
	return &c.Object.Siblings[0].Value
}

// Reap removes a key everywhere, as the reaper does with a tombstone.
func (w World) Reap(key string) {
	for _, n := range w.w.nodes {
		n.mu.Lock()
		delete(n.records, n.key(key))
		n.mu.Unlock()
	}
}
