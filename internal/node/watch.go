package node

import (
	"github.com/dunlindb/dunlin/api/server"
	"github.com/dunlindb/dunlin/internal/kv/watch"
)

// joinWatch builds the service for requests that wait for a change, and registers its endpoints.
func (n *Node) joinWatch() error {
	s, err := watch.New(watch.Deps{
		Self: n.self(), Peers: n.peers.NewClient(nil), Epochs: n.cluster.Epochs, Alive: n.peers.Alive, Registry: n.registry, Now: n.now,
		MaxWaiters: server.MaxConns() / 2, // the other connections stay free for other requests
	})
	if err != nil {
		return err
	}
	for endpoint, h := range s.Handlers() {
		n.transport.Handle(endpoint, h)
	}
	n.watch.Store(s)
	return nil
}

// changed passes on the store's report of a changed key.
func (n *Node) changed(bucket, key string) {
	if s := n.watch.Load(); s != nil {
		s.Changed(watch.Key{Bucket: bucket, Key: key})
	}
}
