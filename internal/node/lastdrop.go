package node

import (
	"maps"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/lastdrop"
	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/internal/peer"
)

// joinLastDrop loads the times at which buckets were dropped, and the properties that drops have reset.
func (n *Node) joinLastDrop(now func() time.Time) (err error) {
	d := spread.Deps{Self: n.self(), Store: n.meta(), Peers: n.toAllMembers(), Alive: n.livePeers, Older: peer.Older, Log: n.log}
	if n.drops, err = lastdrop.New(d, now); err != nil {
		return err
	}
	if n.resets, err = lastdrop.NewResets(d); err != nil {
		return err
	}
	handlers := n.drops.Handlers()
	maps.Copy(handlers, n.resets.Handlers())
	for endpoint, h := range handlers {
		n.transport.Handle(endpoint, n.gate.IfCurrent(h))
	}
	return nil
}
