package node

import (
	"context"
	"time"
)

// setLogsWithin bounds how long a change of bucket properties waits for the store's logs.
const setLogsWithin = 3 * time.Second

// setLogs gives the buckets that can be followed their logs, before the node confirms their properties.
func (n *Node) setLogs(keep map[string]time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), setLogsWithin)
	defer cancel()
	store, done := n.store, make(chan error, 1)
	set := func() { done <- store.SetLogs(ctx, keep) } // after an error, the store logs the cause and tries again
	if n.stalled() {
		cancel() // the store only records what is wanted
		set()
		return
	}
	go set()
	_, _ = await(done, n.stalled)
}
