package node

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

// A cluster of four is restored to a moment before n1 got a greater share, but the host of n4 is forgotten: it is down. The operator makes the same change
// again, which waits for n4. So n4 is started, with the directory that it has. It refuses the others, so that it is stopped for good, and they are
// started again. What moves to n1 must not be dropped before it has been copied.
//
// The test runs alone. With the race detector, its large values take so long that the nodes of other tests would judge each other down.
func TestTheSameChangeOfARestoredClusterLosesNothing(t *testing.T) {
	cfgs := settings(t, 4)
	var nodes []*Node
	for i := range cfgs {
		cfgs[i].N, cfgs[i].Partitions = 1, 64
		nodes = append(nodes, start(t, cfgs[i]))
	}
	stop := func(nodes ...*Node) {
		t.Helper()
		for _, n := range nodes {
			if err := n.Stop(); err != nil {
				t.Fatal(err)
			}
		}
	}
	ready(t, nodes...)
	value := make([]byte, 1<<20) // what moves takes some seconds
	var keys []int               // of the first three nodes
	for i := range 100 {
		if status, b := do(t, "PUT", fmt.Sprintf("http://%s/kv/b/k%d", nodes[0].Addr(), i), value); status != 204 {
			t.Fatalf("PUT: %d %s", status, b)
		}
		if !nodes[0].cluster.Ring().IsPrimary(keyOf(nodes[0], i).Partition, nodes[3].self()) {
			keys = append(keys, i)
		}
	}
	stop(nodes...)
	backups := make([]string, 3)
	for i := range backups {
		backups[i] = duplicate(t, cfgs[i].Data)
	}
	change := func() {
		t.Helper()
		wait(t, "the change is begun", func() error {
			if status, b := do(t, "POST", fmt.Sprintf("http://%s/cluster/update/n1?weight=5", nodes[0].Addr()), nil); status != 202 {
				return fmt.Errorf("%d %s", status, b)
			}
			return nil
		})
	}
	through := func(nodes ...*Node) error {
		for _, n := range nodes {
			if e := n.cluster.Epochs(); e == nil || e.Changing() || e.Newest().Epoch() != 2 {
				return fmt.Errorf("%s: epochs %v, %v", n.cfg.Name, n.cluster.Progress().Live, n.cluster.Progress().Waiting)
			}
		}
		return nil
	}
	for i := range nodes {
		nodes[i] = start(t, cfgs[i])
	}
	ready(t, nodes...)
	change()
	wait(t, "the change is through", func() error { return through(nodes...) })
	stop(nodes...)

	for i := range backups {
		cfgs[i].Data = backups[i]
		nodes[i] = start(t, cfgs[i])
	}
	ready(t, nodes[:3]...)
	change()
	nodes[3] = start(t, cfgs[3])
	wait(t, "it refuses them, and they have heard what it tells", func() error {
		for _, n := range nodes[:3] {
			if !n.cluster.Stopped() || !n.cluster.Alive(nodes[3].self()) {
				return errors.New("not yet")
			}
		}
		return nil
	})
	stop(nodes...)
	for i := range backups {
		nodes[i] = start(t, cfgs[i])
	}
	ready(t, nodes[:3]...)
	if err := through(nodes[:3]...); err != nil {
		t.Log("the change still waits: ", err)
	}
	lost, gone := 0, 0
	for _, i := range keys {
		if status, _ := do(t, "GET", fmt.Sprintf("http://%s/kv/b/k%d", nodes[0].Addr(), i), nil); status != 200 {
			lost++
		}
		if !slices.ContainsFunc(nodes[:3], func(n *Node) bool {
			got, err := n.store.Get(keyOf(nodes[0], i))
			return err == nil && !got.Record.IsZero()
		}) {
			gone++
		}
	}
	if lost+gone > 0 {
		t.Errorf("of %d acknowledged values, %d cannot be read, and %d are on no disk", len(keys), lost, gone)
	}
}
