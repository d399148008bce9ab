package node

import (
	"fmt"
	"testing"
)

// The others went on without n3 by force. It has stored that, and is started again. It must stay out of service, as before its restart: what it takes is
// never merged back. n1 has not heard of that yet, and counts on it.
func TestANodeThatWasLeftBehindAcknowledgesNoWriteAfterARestart(t *testing.T) {
	t.Parallel()
	cfgs := settings(t, 3)
	var nodes []*Node
	for i := range cfgs {
		cfgs[i].Partitions = 16
		nodes = append(nodes, start(t, cfgs[i]))
	}
	ready(t, nodes...)
	if err := nodes[2].Stop(); err != nil {
		t.Fatal(err)
	}
	saveState(t, cfgs[2], "behind", []byte("left behind: others went on without this node"))
	nodes[2] = start(t, cfgs[2])
	wait(t, "n3 is alive, and has met the others", func() error {
		if !nodes[0].cluster.Alive(nodes[2].self()) || !nodes[2].gate.Opened() {
			return fmt.Errorf("not yet: %w", nodes[2].cluster.Ready())
		}
		return nil
	})
	if nodes[2].cluster.Ready() == nil {
		t.Fatal("n3 serves")
	}
	if err := nodes[1].Stop(); err != nil {
		t.Fatal(err)
	}
	for i := range 5 {
		if status, b := do(t, "PUT", fmt.Sprintf("http://%s/kv/b/new%d?w=2&timeout=2s", nodes[0].Addr(), i), []byte("new")); status == 204 {
			t.Errorf("one replica and a node that is out of service are two: %d %s", status, b)
		}
	}
}
