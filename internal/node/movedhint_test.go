package node

import (
	"fmt"
	"testing"
	"time"
)

// The only primary of a key is down, and a fallback acknowledges a write. A node joins that is to own the key, and is given up before it ever was
// read from. It has acknowledged nothing to a client, and all that have are alive.
func TestAJoinerThatIsRemovedTakesNoHintWithIt(t *testing.T) {
	t.Parallel()
	const keys = 60
	cfgs := settings(t, 4)
	var nodes []*Node
	for i := range cfgs {
		cfgs[i].Partitions, cfgs[i].N, cfgs[i].Seeds = 16, 1, cfgs[i].Seeds[:3]
		if i < 3 {
			nodes = append(nodes, start(t, cfgs[i]))
		}
	}
	ready(t, nodes...)
	down := func(n *Node) {
		t.Helper()
		id := n.self()
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
		wait(t, "it is down", func() error {
			if nodes[0].cluster.Alive(id) || nodes[1].cluster.Alive(id) {
				return fmt.Errorf("%s is not", n.cfg.Name)
			}
			return nil
		})
	}
	down(nodes[2])
	url := func(i int) string { return fmt.Sprintf("http://%s/kv/b/k%d", nodes[0].Addr(), i) }
	for i := range keys {
		if status, b := do(t, "PUT", url(i), []byte("v")); status != 204 {
			t.Fatalf("PUT: %d %s", status, b)
		}
	}
	hints := nodes[0].handoff.Pending()
	joiner := start(t, cfgs[3])
	ready(t, joiner)
	for i := 0; i < 25 && nodes[0].handoff.Pending() == hints; i++ { // the hints would go to the joiner
		<-time.After(200 * time.Millisecond)
	}
	down(joiner)
	nodes[2] = start(t, cfgs[2])
	ready(t, nodes[2])
	wait(t, "the joiner is removed", func() error {
		status, b := do(t, "POST", fmt.Sprintf("http://%s/cluster/remove/n4", nodes[0].Addr()), nil)
		if status/100 != 2 {
			return fmt.Errorf("%d %s", status, b)
		}
		return nil
	})
	wait(t, "all is quiet", func() error {
		for _, n := range nodes {
			if e := n.cluster.Epochs(); e.Changing() || e.Newest().Epoch() < 3 || n.handoff.Pending() > 0 {
				return fmt.Errorf("%s: %v, %d hints", n.cfg.Name, n.cluster.Progress().Waiting, n.handoff.Pending())
			}
		}
		return nil
	})
	lost := 0
	for i := range keys {
		if status, _ := do(t, "GET", url(i), nil); status == 404 {
			lost++
		}
	}
	if lost > 0 {
		t.Errorf("%d of %d acknowledged writes are lost", lost, keys)
	}
}
