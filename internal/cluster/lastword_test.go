package cluster

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/ring"
)

// misses is a Caller whose calls to some nodes fail at once while on is set.
type misses struct {
	Caller
	on *atomic.Bool
	to []ring.NodeID
}

func (m misses) Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	for _, id := range m.to {
		if id == to && m.on.Load() {
			return nil, errCut
		}
	}
	return m.Caller.Call(ctx, to, endpoint, body)
}

// d leaves, and is started again meanwhile. For a few seconds after that, the others do not reach it, as right after a cut. It reaches them, and says
// its last word: that it reads by the new epoch. Gossip tells of it once.
func TestTheLastWordOfWhoLeavesIsHeardAfterItsRestart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var filled, missed atomic.Bool
		var cfgs []Config
		var nodes []*Cluster
		for i, name := range []string{"a", "b", "c", "d"} {
			cfgs = append(cfgs, w.config(name, abc+",d@"+addrOf(4)))
			if name == "a" {
				slowly(&cfgs[i], 2, &filled)
			}
			nodes = append(nodes, w.startWith(cfgs[i], addrOf(i+1), func(c *Cluster) {
				c.Connect(misses{&caller{w, c}, &missed, []ring.NodeID{nodeID("d")}})
			}))
		}
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		w.awaitVoters(nodes...)
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
		w.awaitFilling(nodes[0], cfgs[0].Self)

		w.kill(nodes[3])
		w.awaitDown(nodes[:3], nodes[3])
		missed.Store(true)
		filled.Store(true)
		cfgs[3].Fresh = false
		nodes[3] = w.start(cfgs[3], addrOf(4))
		w.awaitWhole(time.Minute, nodes...)
		time.Sleep(5 * time.Second)
		missed.Store(false)
		w.awaitEpoch(10*time.Minute, 2, nodes[:3]...)
	})
}

// b leaves a, which is down when b says its last word. When a is back, one message of a to b is lost.
func TestTheLastWordOfWhoLeavesIsHeardThoughAMessageIsLost(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var filled atomic.Bool
		seeds := "a@" + addrOf(1) + ",b@" + addrOf(2)
		one, two := w.config("a", seeds), w.config("b", seeds)
		slowly(&two, 2, &filled)
		a, b := w.start(one, addrOf(1)), w.start(two, addrOf(2))
		w.awaitReady(time.Minute, a, b)
		w.awaitVoters(a, b)
		apply(t, a, epochs.Request{Action: epochs.ActionLeave, Node: "b"})
		w.awaitFilling(b, two.Self)
		w.kill(a)
		filled.Store(true)
		w.await(time.Minute, "b has said all", func() bool { return b.live().Table[two.Self].SyncAck == 2 })
		w.awaitDown([]*Cluster{b}, a)

		w.mu.Lock()
		w.loseCall[b] = EndpointLive
		w.mu.Unlock()
		one.Fresh = false
		a = w.start(one, addrOf(1))
		w.awaitEpoch(10*time.Minute, 2, a)
	})
}
