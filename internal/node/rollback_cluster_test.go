package node

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// The keys of a cluster of four were deleted by mistake, and the time to live of a bucket was changed, so the cluster is restored from copies that were made
// before. The host of n4 is forgotten: it is down. A new node, n5, joins. Then n4 comes up with the directory that it has, and refuses the restored nodes. As
// the manual says, it is stopped for good, and the others are started again. They must still have the restored values.
func TestAForgottenHostDeletesNothingOfARestoredCluster(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	forgetHost(t, 3)
}

// As above, but n3 is down for a while when n4 comes up. So n4 refuses two of the four members that it knows, which are not most of them.
func TestAForgottenHostDeletesNothingWhileAnotherOneIsDown(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	forgetHost(t, 2)
}

// forgetHost tells the story. So many of the restored nodes are up when n4 comes up.
func forgetHost(t *testing.T, up int) {
	cfgs := settings(t, 5)
	var nodes []*Node
	for i := range cfgs {
		cfgs[i].Partitions, cfgs[i].Seeds = 64, cfgs[i].Seeds[:4]
		if i < 4 {
			nodes = append(nodes, start(t, cfgs[i]))
		}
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
	const keys = 100
	for i := range keys {
		put(t, nodes[0], i, "restored")
	}
	property := func(ttl string) {
		t.Helper()
		if status, b := do(t, "PUT", fmt.Sprintf("http://%s/buckets/sessions", nodes[0].Addr()), fmt.Appendf(nil, `{"ttl":%q}`, ttl)); status != 200 {
			t.Fatalf("PUT: %d %s", status, b)
		}
	}
	property("24h")
	stop(nodes...)
	backups := make([]string, 3)
	for i := range backups {
		backups[i] = duplicate(t, cfgs[i].Data)
	}
	for i := range nodes {
		nodes[i] = start(t, cfgs[i])
	}
	ready(t, nodes...)
	property("1s")
	away := nodes[2].self()
	stop(nodes[2]) // so n4 has hints for it
	poll.Eventually(t, time.Minute, "n3 is down", func() error {
		if nodes[0].cluster.Alive(away) || nodes[1].cluster.Alive(away) {
			return errors.New("not yet")
		}
		return nil
	})
	for i := range keys {
		if status, b := do(t, "DELETE", fmt.Sprintf("http://%s/kv/b/k%d?w=3", nodes[0].Addr(), i), nil); status != 204 {
			t.Fatalf("DELETE: %d %s", status, b)
		}
	}
	if nodes[3].handoff.Pending() == 0 {
		t.Fatal("n4 has no hints")
	}
	stop(nodes[0], nodes[1], nodes[3])

	for i := range backups {
		cfgs[i].Data = backups[i]
		nodes[i] = start(t, cfgs[i])
	}
	ready(t, nodes[:3]...)
	lost := func(n *Node) (lost int) {
		for i := range keys {
			if status, b := do(t, "GET", fmt.Sprintf("http://%s/kv/b/k%d?r=2", n.Addr(), i), nil); status != 200 || string(b) != "restored" {
				lost++
			}
		}
		return lost
	}
	if n := lost(nodes[0]); n > 0 {
		t.Fatalf("%d values were not restored", n)
	}
	joined := start(t, cfgs[4])
	poll.Eventually(t, time.Minute, "n5 is let in", func() error {
		if e := joined.cluster.Epochs(); e == nil {
			return joined.cluster.Ready()
		}
		return nil
	})
	stop(nodes[up:3]...)
	nodes[3] = start(t, cfgs[3])
	poll.Eventually(t, time.Minute, "n4 has refused the restored ones", func() error {
		for _, n := range nodes[:up] {
			if !n.cluster.Stopped() {
				return errors.New("not yet")
			}
		}
		return nil
	})
	for i := range keys {
		if status, _ := do(t, "PUT", fmt.Sprintf("http://%s/kv/b/other%d?w=2&timeout=1s", joined.Addr(), i), []byte("new")); status == 204 {
			t.Fatal("a write is acknowledged by n5 and by n4, which is to be emptied")
		}
	}
	<-time.After(5 * time.Second) // n4 would hand over its hints
	stop(nodes[:up]...)
	<-time.After(10 * time.Second) // n4 and n5 would exchange keys
	stop(nodes[3], joined)
	if nodes[3].gate.InService() == nil {
		t.Error("n4 was in service again while it stopped")
	}
	for i := range backups {
		nodes[i] = start(t, cfgs[i])
	}
	joined = start(t, cfgs[4])
	ready(t, append(nodes[:3:3], joined)...)
	<-time.After(5 * time.Second)
	if n := lost(nodes[0]); n > 0 {
		t.Errorf("%d of %d restored values are gone", n, keys)
	}
	if got := nodes[0].buckets.Get("sessions").TTL; got != 24*time.Hour {
		t.Errorf("the restored time to live of a bucket is %v", got)
	}
}

// A cluster of three is restored to a moment before n4 joined, and n4 is started once with its old directory. It refuses the others, so it is stopped for
// good, and they are started again. Then one of them gets a greater share. What moves to it must not be dropped before it has been copied.
func TestARestoredClusterKeepsWhatItMoves(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	cfgs := settings(t, 4)
	for i := range cfgs {
		cfgs[i].N, cfgs[i].Partitions, cfgs[i].Seeds = 1, 64, cfgs[i].Seeds[:3]
	}
	run := func(cfgs ...config.Config) (nodes []*Node) {
		for _, c := range cfgs {
			nodes = append(nodes, start(t, c))
		}
		return nodes
	}
	stop := func(nodes ...*Node) {
		for _, n := range nodes {
			if err := n.Stop(); err != nil {
				t.Fatal(err)
			}
		}
	}
	nodes := run(cfgs[:3]...)
	ready(t, nodes...)
	for i := range 100 {
		if status, b := do(t, "PUT", fmt.Sprintf("http://%s/kv/b/k%d", nodes[0].Addr(), i), []byte("v")); status != 204 {
			t.Fatalf("PUT: %d %s", status, b)
		}
	}
	stop(nodes...)
	restored := append([]config.Config(nil), cfgs[:3]...)
	for i := range restored {
		restored[i].Data = duplicate(t, cfgs[i].Data)
	}
	through := func(epoch uint64, nodes ...*Node) {
		t.Helper()
		poll.Eventually(t, time.Minute, "the change is through", func() error {
			for _, n := range nodes {
				if e := n.cluster.Epochs(); e == nil || e.Changing() || e.Newest().Epoch() != epoch {
					return fmt.Errorf("%s: epochs %v", n.cfg.Name, n.cluster.Progress().Live)
				}
			}
			return nil
		})
	}
	nodes = run(cfgs...)
	through(2, nodes...)
	stop(nodes...)

	nodes = run(restored...)
	later := start(t, cfgs[3])
	poll.Eventually(t, time.Minute, "it refuses them", func() error {
		for _, n := range nodes {
			if !n.cluster.Stopped() {
				return errors.New("not yet")
			}
		}
		return nil
	})
	stop(append(nodes, later)...)
	nodes = run(restored...)
	ready(t, nodes...)
	poll.Eventually(t, time.Minute, "the change is begun", func() error {
		if status, b := do(t, "POST", fmt.Sprintf("http://%s/cluster/update/n1?weight=5", nodes[0].Addr()), nil); status != 202 {
			return fmt.Errorf("%d %s", status, b)
		}
		return nil
	})
	through(2, nodes...)
	lost := 0
	for i := range 100 {
		if status, _ := do(t, "GET", fmt.Sprintf("http://%s/kv/b/k%d", nodes[0].Addr(), i), nil); status == 404 {
			lost++
		}
	}
	if lost > 0 {
		t.Errorf("%d of 100 acknowledged values were never written, as a read says", lost)
	}
}

// A cluster of four is restored to a moment before n1 got a greater share, but the host of n4 is forgotten: it is down. The operator makes the same change
// again, which waits for n4. So n4 is started, with the directory that it has. It refuses the others, so that it is stopped for good, and they are
// started again. What moves to n1 must not be dropped before it has been copied.
//
// The test runs alone. With the race detector, its large values take so long that the nodes of other tests would judge each other down.
func TestTheSameChangeOfARestoredClusterLosesNothing(t *testing.T) {
	tier.Heavy(t)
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
		poll.Eventually(t, time.Minute, "the change is begun", func() error {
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
	poll.Eventually(t, time.Minute, "the change is through", func() error { return through(nodes...) })
	stop(nodes...)

	for i := range backups {
		cfgs[i].Data = backups[i]
		nodes[i] = start(t, cfgs[i])
	}
	ready(t, nodes[:3]...)
	change()
	nodes[3] = start(t, cfgs[3])
	poll.Eventually(t, time.Minute, "it refuses them", func() error {
		for _, n := range nodes[:3] {
			if !n.cluster.Stopped() {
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
