package node

import (
	"time"

	"github.com/dunlindb/dunlin/internal/lastdrop"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/spread"
)

// joinLastDrop loads the times at which buckets were dropped.
func (n *Node) joinLastDrop(now func() time.Time) (err error) {
	n.drops, err = lastdrop.New(spread.Deps{
		Self: n.self(), Store: n.meta(), Peers: n.toAllMembers(), Alive: n.livePeers, Older: peer.Older, Log: n.log,
	}, now)
	if err != nil {
		return err
	}
	for endpoint, h := range n.drops.Handlers() {
		n.transport.Handle(endpoint, n.gate.IfCurrent(h))
	}
	return nil
}
