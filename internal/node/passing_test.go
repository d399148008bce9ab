package node

import (
	"fmt"
	"strings"
	"testing"
)

// recountMisreading counts a partition anew, as the hourly check does, while the disk gives a wrong byte of a value. Then the disk is well again.
func recountMisreading(t *testing.T, n *Node, p int, value []byte) {
	t.Helper()
	defer damageLastMention(t, n.cfg.Data, value)()
	if _, err := n.store.Recount(t.Context(), p); err != nil {
		t.Fatal(err)
	}
	wait(t, "counted", func() error {
		if _, ready := n.store.Root(p); !ready {
			return fmt.Errorf("partition %d is not ready", p)
		}
		return nil
	})
}

// With one replica, a value that could not be read for a moment moves with its partition like any other.
func TestAPassingReadErrorLosesNoKeyInALeave(t *testing.T) {
	for _, fault := range []bool{false, true} {
		t.Run(fmt.Sprint("fault ", fault), func(t *testing.T) {
			t.Parallel()
			cfg := settings(t, 3)
			var nodes []*Node
			for _, c := range cfg {
				c.N, c.Partitions = 1, 64
				nodes = append(nodes, start(t, c))
			}
			ready(t, nodes...)
			leaver, i := nodes[2], 0
			for !leaver.cluster.Ring().IsPrimary(keyOf(leaver, i).Partition, leaver.self()) {
				i++
			}
			url := fmt.Sprintf("http://%s/kv/b/k%d?sloppy=false", nodes[0].Addr(), i)
			value := []byte(strings.Repeat("precious ", 100))
			if status, b := do(t, "PUT", url, value); status != 204 {
				t.Fatalf("PUT: %d %s", status, b)
			}
			if fault {
				recountMisreading(t, leaver, keyOf(leaver, i).Partition, value)
			}
			if status, b := do(t, "GET", url, nil); status != 200 {
				t.Fatalf("GET before the leave: %d %s", status, b)
			}
			if status, b := do(t, "POST", fmt.Sprintf("http://%s/cluster/leave/%s", nodes[0].Addr(), leaver.cfg.Name), nil); status/100 != 2 {
				t.Fatalf("leave: %d %s", status, b)
			}
			standsAlone(t, 2, nodes[:2])
			if status, b := do(t, "GET", url, nil); status != 200 {
				t.Errorf("GET after the leave: %d %s", status, b)
			}
		})
	}
}
