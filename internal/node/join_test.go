package node

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/storage"
)

// records counts what a node's disk holds.
func (n *Node) records(t *testing.T) (count int) {
	t.Helper()
	for p := range n.cluster.Ring().Partitions() {
		keys, _, _, err := n.store.Keys(t.Context(), p, -1, replica.Cursor{}, storage.MaxList)
		switch {
		case errors.Is(err, storage.ErrDropping):
			count++ // or more
		case err != nil:
			t.Fatal(err)
		}
		count += len(keys)
	}
	return count
}

// A node that joins is sent its fair share, each key once, and the others let go of it.
func TestJoinMovesTheFairShare(t *testing.T) {
	t.Parallel()
	cfg := settings(t, 4)
	var nodes []*Node
	for i := range cfg {
		cfg[i].N, cfg[i].Partitions, cfg[i].Seeds = 2, 64, cfg[i].Seeds[:3]
	}
	for _, c := range cfg[:3] {
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	const keys, size = 600, 1000
	for i := range keys {
		url := fmt.Sprintf("http://%s/kv/b/k%d?w=2", nodes[i%3].Addr(), i)
		if status, b := do(t, "PUT", url, bytes.Repeat([]byte{'v'}, size)); status != 204 {
			t.Fatalf("%d %s", status, b)
		}
	}
	joiner := start(t, cfg[3])
	nodes = append(nodes, joiner)
	ready(t, joiner)
	deadline := time.Now().Add(time.Minute)
	for slices.ContainsFunc(nodes, func(n *Node) bool {
		e := n.cluster.Epochs()
		return e == nil || e.Changing() || len(e.Newest().Members()) != 4
	}) {
		if time.Now().After(deadline) {
			t.Fatalf("the change does not end: %v", nodes[0].cluster.Progress())
		}
		<-time.After(20 * time.Millisecond)
	}
	moved, held := membership{joiner}.Transfers(), joiner.records(t)
	if moved.Objects != int64(held) || held == 0 {
		t.Errorf("%d objects were sent, and the joiner holds %d keys", moved.Objects, held)
	}
	if per := float64(moved.Bytes) / float64(max(held, 1)); per < size || per > 1.25*size {
		t.Errorf("%.0f bytes were sent for each key of %d", per, size)
	}
	ring := joiner.cluster.Ring()
	if fair := float64(ring.Partitions()*ring.N()) / 4; float64(ring.Owns(joiner.self())) > 1.25*fair {
		t.Errorf("it owns %d partitions, a fair share are %.0f", ring.Owns(joiner.self()), fair)
	}
	for {
		all := 0
		for _, n := range nodes {
			all += n.records(t)
		}
		if all == 2*keys {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d copies are on the disks, want %d", all, 2*keys)
		}
		<-time.After(50 * time.Millisecond)
	}
}

// The only primary of a key is down, and a fallback acknowledges a write. A node joins that is to own the key, and is given up before it ever was
// read from. It has acknowledged nothing to a client, and all that have are alive.
func TestAJoinerThatIsRemovedTakesNoHintWithIt(t *testing.T) {
	tier.Heavy(t)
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
		poll.Eventually(t, time.Minute, "it is down", func() error {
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
	poll.Eventually(t, time.Minute, "the joiner is removed", func() error {
		status, b := do(t, "POST", fmt.Sprintf("http://%s/cluster/remove/n4", nodes[0].Addr()), nil)
		if status/100 != 2 {
			return fmt.Errorf("%d %s", status, b)
		}
		return nil
	})
	poll.Eventually(t, time.Minute, "all is quiet", func() error {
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
