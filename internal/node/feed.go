package node

import (
	"context"
	"time"

	"github.com/dunlindb/dunlin/internal/kv/feed"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/vclock"
)

// joinFeed builds the service for followers of buckets, and registers its endpoint.
func (n *Node) joinFeed(now func() time.Time) {
	store := n.store
	n.feed = feed.New(feed.Deps{
		Self: n.self(), Keys: n.newKV(), Peers: n.peers.NewClient(nil), Watch: n.watch.Load(), Epochs: n.cluster.Epochs,
		Ready: n.view().Ready, Properties: n.buckets.Get, Now: now,
		Dropped: func(ctx context.Context, bucket string, stamp vclock.Stamp) bool {
			return n.resets.Covers(ctx, bucket, stamp)
		},
		ScanLog: func(ctx context.Context, q replica.LogScan) (replica.LogPage, error) {
			if err := n.gate.Current(); err != nil {
				return replica.LogPage{}, err
			}
			return store.ScanLog(ctx, q)
		},
	})
	for endpoint, h := range n.feed.Handlers() {
		n.transport.Handle(endpoint, h)
	}
}

// logged passes on the store's report of a new entry in a bucket's log.
func (n *Node) logged(bucket, key string) {
	if s := n.watch.Load(); s != nil {
		s.Logged(bucket, key)
	}
}
