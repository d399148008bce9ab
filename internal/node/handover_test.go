package node

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/internal/buckets"
)

// A node that leaves takes changes of buckets' properties that reach no other node, to the end: the client is told that they learn of them
// later. Then the node is gone, and nobody asks it any more.
func TestALeaverHandsOverWhatItAloneKnows(t *testing.T) {
	t.Parallel()
	var nodes []*Node
	for _, c := range settings(t, 4) {
		c.Partitions = 8
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	stay, leaver := nodes[:3], nodes[3]
	for _, n := range stay {
		n.buckets.Close() // it does not ask the leaver by chance
	}
	if status, b := do(t, "POST", fmt.Sprintf("http://%s/cluster/leave/%s", stay[0].Addr(), leaver.cfg.Name), nil); status/100 != 2 {
		t.Fatalf("leave: %d %s", status, b)
	}
	cut, cancel := context.WithCancel(t.Context())
	cancel()
	policy := buckets.LWW
	var changed []string
	wait(t, "gone", func() error {
		if leaver.cluster.Gone() {
			return nil
		}
		if len(changed) == 100 { // on a slow machine each handover meets a new change, and the node would stay for ever
			return fmt.Errorf("waiting %v", leaver.cluster.Progress().Waiting)
		}
		name := fmt.Sprintf("b%d", len(changed))
		if missing, err := leaver.buckets.Set(cut, name, buckets.Patch{Conflict: &policy}); err != nil || !leaver.cluster.Gone() && len(missing) < len(stay) {
			t.Fatalf("missing %v, %v", missing, err)
		}
		changed = append(changed, name)
		return fmt.Errorf("waiting %v", leaver.cluster.Progress().Waiting)
	})
	for _, name := range changed[:len(changed)-1] { // the last one may come while the node ends
		if !slices.ContainsFunc(stay, func(n *Node) bool { return n.buckets.Get(name).LastWriteWins }) {
			t.Errorf("nobody who is left knows the change of %s, of %d", name, len(changed))
		}
	}
}
