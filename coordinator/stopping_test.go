package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/peernet"
	"github.com/dunlindb/dunlin/ring"
)

// stopping lets the calls that a node has taken end, and has it refuse all others, pings too, as the transport of a node that stops does.
func (w *world) stopping(id ring.NodeID) {
	w.setFault(func(_, to int, _ string) *fault {
		if w.nodes[to].id == id {
			return &fault{Err: peernet.ErrStopping}
		}
		return nil
	})
}

// A node that stops serves a write to the end that was forwarded to it: who forwarded waits for that, although pings are refused.
func TestForwardOutlastsTheRefusalsOfAStoppingPrimary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 5)
		defer w.close()
		_, other := w.primaries("k")
		first := other.c.peers.Nearest(w.first, w.ring.Primaries(other.key("k").Partition))[0]
		w.nodes[first[0]-1].commit = 10 * time.Millisecond
		w.setFault(func(from, _ int, endpoint string) *fault {
			if w.nodes[from].id == first && endpoint == EndpointMerge {
				return &fault{Delay: time.Second} // the disks of the others are slow
			}
			return nil
		})
		time.AfterFunc(100*time.Millisecond, func() { w.stopping(first) })
		if _, err := w.put(other, PutRequest{Key: "k", Write: value("v")}); err != nil {
			t.Errorf("a write that the stopping node serves to the end: %v", err)
		}
	})
}
