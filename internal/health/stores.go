package health

import (
	"context"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// EndpointStores answers once this node's disk has stored a write. The request and the answer are empty.
const EndpointStores = "node.stores"

// Stores reports whether a member's disk stores a write before ctx ends. So it tells a slow disk from one that has stopped.
// Only an avoided member is asked.
func (m *Monitor) Stores(ctx context.Context, id ring.NodeID) bool {
	if !m.Avoids(id) {
		return true
	}
	var err error
	if id == m.deps.Self {
		_, err = m.ServeStores(ctx, id, nil)
	} else {
		_, err = m.deps.Call(ctx, id, EndpointStores, nil)
	}
	return err == nil
}

// ServeStores is the handler of EndpointStores. It writes nothing itself, because the monitor probes an idle disk.
func (m *Monitor) ServeStores(ctx context.Context, _ ring.NodeID, _ []byte) ([]byte, error) {
	before := m.deps.Disk.Activity()
	for {
		select {
		case <-time.After(tick):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if now := m.deps.Disk.Activity(); now.Ended != before.Ended && !now.Failing {
			return nil, nil
		}
	}
}
