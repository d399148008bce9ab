package node

import (
	"context"

	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/ring"
)

// startTransport listens for other nodes. A copy does not listen: the host name of its original may lead to both.
func (n *Node) startTransport(ctx context.Context) error {
	if err := n.cluster.FindTwin(ctx); err != nil {
		return listenProblem("gossip", n.cfg.Gossip, err)
	}
	if !n.cluster.Silent() {
		if err := n.transport.Start(ctx); err != nil {
			return listenProblem("rpc", n.cfg.RPC, err)
		}
	}
	n.onStop(func() {
		if err := n.transport.Close(); err != nil {
			n.log.Warn("the connections to other nodes did not close cleanly, and the node stops all the same; no action is needed",
				"err", err)
		}
	})
	return nil
}

func (n *Node) startCluster(ctx context.Context) error {
	n.recordClusterEvents()
	if err := n.cluster.Start(ctx); err != nil {
		return listenProblem("gossip", n.cfg.Gossip, err)
	}
	n.onStop(func() {
		ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
		defer cancel()
		n.cluster.Stop(ctx)
		n.transport.AwaitQuiet() // peers forward writes until gossip has reached them
	})
	n.buckets.Start()
	n.onStop(n.buckets.Close)
	n.access.Start()
	n.onStop(n.access.Close)
	n.backups.Start()
	n.onStop(n.backups.Close)
	n.drops.Start()
	n.onStop(n.drops.Close)
	n.resets.Start()
	n.onStop(n.resets.Close)
	n.handoff.Start()
	n.onStop(n.handoff.Close)
	n.syncer.Start()
	n.onStop(n.syncer.Close)
	n.reaper.Start()
	n.onStop(n.reaper.Close)
	n.cluster.Subscribe(n.heard)
	n.health.Start()
	n.life.Start()
	n.onStop(n.life.Close)
	n.keeper.Start()
	n.onStop(n.keeper.Close)
	done := make(chan struct{})
	n.onStop(func() { close(done) })
	go func() {
		select {
		case err := <-n.cluster.Fatal():
			n.fail(err)
		case <-done:
		}
	}()
	return nil
}

// heard passes on what the cluster tells of a node that came back. It does not block.
func (n *Node) heard(e cluster.Event) {
	switch e.Kind {
	case cluster.EventAlive:
		n.health.Kick(e.Node)
		n.handoff.Kick(e.Node)
		n.syncer.Kick(e.Node)
	case cluster.EventEpoch:
		n.health.Kick(ring.NodeID{})
		n.syncer.Look()
		for _, id := range n.cluster.Removed() {
			n.transport.Disconnect(id)
		}
		n.life.EpochChanged()
	}
}
