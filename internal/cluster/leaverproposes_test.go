package cluster

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/paxos"
	"github.com/dunlindb/dunlin/ring"
)

// losesDecisions loses the first message that tells each acceptor of a decision.
type losesDecisions struct {
	Caller
	lost *sync.Map
}

func (k losesDecisions) Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error) {
	if req, err := paxos.DecodeRequest(body); endpoint == EndpointVote && err == nil && req.Kind == paxos.KindDecide {
		if _, again := k.lost.LoadOrStore(to, true); !again {
			return nil, errCut
		}
	}
	return k.Caller.Call(ctx, to, endpoint, body)
}

// A leave waits for a lost member. The operator removes that one through the node that leaves, and is told that the removal is made. The one
// message that tells of the decision is lost. The proposer lives, so the removal has to take effect.
func TestARemovalThroughALeaverTakesEffect(t *testing.T) {
	for name, proposer := range map[string]int{"a member that stays": 0, "the member that leaves": 3} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				cfgs, n := w.members(4)
				w.kill(n[proposer])
				n[proposer] = w.startWith(cfgs[proposer], addrOf(proposer+1), func(c *Cluster) { c.Connect(losesDecisions{&caller{w, c}, new(sync.Map)}) })
				w.awaitReady(time.Minute, n...)
				w.awaitWhole(time.Minute, n...)
				w.kill(n[2])
				apply(t, n[1], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
				w.awaitDown([]*Cluster{n[0], n[1], n[3]}, n[2])
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				_, err := n[proposer].Apply(ctx, epochs.Request{Action: epochs.ActionRemove, Node: "c"})
				if err != nil && !errors.Is(err, ErrNotPrepared) { // which the HTTP interface reports as success
					t.Fatal(err)
				}
				w.awaitEpoch(10*time.Minute, 3, n[0], n[1])
			})
		})
	}
}
