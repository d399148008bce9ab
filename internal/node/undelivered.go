package node

import (
	"cmp"
	"context"

	"github.com/dunlindb/dunlin/internal/kv/undelivered"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
)

// joinUndelivered lets this node ask the members for the hints of a range, and answer that question.
func (n *Node) joinUndelivered() {
	store := n.store // Stop clears n.store
	n.undelivered = undelivered.New(undelivered.Deps{
		Self: n.self(), Epochs: n.cluster.Epochs, Up: n.peers.Up, Call: n.peers.NewClient(nil).CallWhileAlive,
		Own: func(ctx context.Context, r replica.KeyRange) ([]ring.NodeID, error) {
			// An older copy of the data directory must not say that it has no hints.
			if err := cmp.Or(n.gate.Current(), n.gate.Writable()); err != nil {
				return nil, err
			}
			return store.LiveHintTargets(ctx, r)
		},
	})
	n.transport.Handle(undelivered.Endpoint, n.undelivered.Serve)
}
