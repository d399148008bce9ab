package node

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// The keys of a cluster of four were deleted by mistake, and the time to live of a bucket was changed, so the cluster is restored from copies that were made
// before. The host of n4 is forgotten: it is down. A new node, n5, joins. Then n4 comes up with the directory that it has, and refuses the restored nodes. As
// the manual says, it is stopped for good, and the others are started again. They must still have the restored values.
func TestAForgottenHostDeletesNothingOfARestoredCluster(t *testing.T) {
	t.Parallel()
	forgetHost(t, 3)
}

// As above, but n3 is down for a while when n4 comes up. So n4 refuses two of the four members that it knows, which are not most of them.
func TestAForgottenHostDeletesNothingWhileAnotherOneIsDown(t *testing.T) {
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
	wait(t, "n3 is down", func() error {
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
	wait(t, "n5 is let in", func() error {
		if e := joined.cluster.Epochs(); e == nil {
			return joined.cluster.Ready()
		}
		return nil
	})
	stop(nodes[up:3]...)
	nodes[3] = start(t, cfgs[3])
	wait(t, "n4 has refused the restored ones", func() error {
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
