package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/replica"

	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// The directory of a node is copied while the node runs, and put back after all its keys were replaced. The node stays out of service, also when it is
// started again, and the others serve without it.
func TestACopyOfARunningDirectoryStaysOut(t *testing.T) {
	t.Parallel()
	cfg, nodes, backup := copiedWhileRunning(t, config.DurabilityFsync)
	for i := range 50 {
		put(t, nodes[0], i, "new")
	}
	awaitTold(t, nodes[:2], nodes[2])
	if err := nodes[2].Stop(); err != nil {
		t.Fatal(err)
	}
	cfg.Data = backup
	for range 2 {
		restored := start(t, cfg)
		awaitRolledBack(t, restored)
		for i := range 50 {
			if status, _ := do(t, "GET", fmt.Sprintf("http://%s/kv/b/k%d?r=1", restored.Addr(), i), nil); status != 503 {
				t.Errorf("k%d: %d", i, status)
			}
			if status, b := do(t, "GET", fmt.Sprintf("http://%s/kv/b/k%d?r=2", nodes[i%2].Addr(), i), nil); status != 200 || string(b) != "new" {
				t.Errorf("k%d: %d %s", i, status, b)
			}
		}
		if err := restored.Stop(); err != nil {
			t.Fatal(err)
		}
	}
}

// As above, with values in the copy of keys that were removed for good. Neither a read nor a node that joins may take them from it,
// also when the copy's journal is damaged.
func TestNothingComesBackOutOfACopy(t *testing.T) {
	t.Parallel()
	for name, durability := range map[string]string{"fsync": config.DurabilityFsync, "os": config.DurabilityOS, "damaged": config.DurabilityFsync} {
		t.Run(name, func(t *testing.T) {
			cfg, nodes, backup := copiedWhileRunning(t, durability)
			if name == "damaged" {
				if err := damage(backup, []byte("old")); err != nil {
					t.Fatal(err)
				}
			}
			const removed = 10
			for i := range removed {
				if status, b := do(t, "DELETE", fmt.Sprintf("http://%s/kv/b/k%d?w=3", nodes[0].Addr(), i), nil); status != 204 {
					t.Fatalf("DELETE: %d %s", status, b)
				}
			}
			for i := range removed {
				reap(t, nodes, keyOf(nodes[0], i))
			}
			awaitTold(t, nodes[:2], nodes[2])
			if err := nodes[2].Stop(); err != nil {
				t.Fatal(err)
			}
			cfg.Data = backup
			restored := start(t, cfg)
			wait(t, "it does not serve", func() error {
				if err := restored.cluster.Ready(); err == nil || !strings.Contains(err.Error(), cluster.RolledBack) {
					return fmt.Errorf("ready: %w", err)
				}
				return nil
			})
			c := settings(t, 1)[0]
			c.Name, c.Partitions, c.Seeds = "n4", 64, []config.Seed{{Addr: cfg.Seeds[0].Addr}}
			nodes[2] = start(t, c)
			wait(t, "the new node has copied its part", func() error {
				if s := nodes[2].syncer.Transfers(); s.Total == 0 || s.Copied < s.Total {
					return fmt.Errorf("%+v", s)
				}
				return nil
			})
			for i := range removed {
				if status, b := do(t, "GET", fmt.Sprintf("http://%s/kv/b/k%d", nodes[0].Addr(), i), nil); status != 404 {
					t.Errorf("k%d: %d %s", i, status, b)
				}
				for _, n := range nodes {
					if got, err := n.store.Get(keyOf(nodes[0], i)); err != nil || !got.Record.IsZero() {
						t.Errorf("%s holds k%d again: %v", n.cfg.Name, i, err)
					}
				}
			}
		})
	}
}

func keyOf(n *Node, i int) replica.Key {
	k := replica.Key{Bucket: "b", Key: fmt.Sprintf("k%d", i)}
	k.Partition = n.cluster.Ring().Partition(k.Bucket, k.Key)
	return k
}

// reap removes a deleted key for good, as a round does in which all nodes take part.
func reap(t *testing.T, nodes []*Node, k replica.Key) {
	t.Helper()
	got, err := nodes[0].store.Get(k)
	if err != nil {
		t.Fatal(err)
	}
	tombstone := []replica.Statement{{Key: k, Digest: got.Digest}}
	round := nodes[0].store.Round(k.Partition) + 1
	for _, n := range nodes {
		wait(t, "the tombstone is confirmed", func() error {
			if ok, err := n.store.Confirm(t.Context(), k.Partition, true, tombstone); err != nil || !ok[0] {
				return fmt.Errorf("%v: %w", ok, err)
			}
			return nil
		})
	}
	for _, n := range nodes {
		if ok, err := n.store.EnterRound(t.Context(), k.Partition, round, true, tombstone); err != nil || !ok[0] {
			t.Fatal(ok, err)
		}
	}
	for _, n := range nodes {
		if removed, err := n.store.Remove(t.Context(), k.Partition, round, tombstone); err != nil || removed != 1 {
			t.Fatal(removed, err)
		}
	}
}

// copiedWhileRunning starts three nodes with some keys, and copies the directory of the last one, whose settings it returns.
func copiedWhileRunning(t *testing.T, durability string) (last config.Config, nodes []*Node, backup string) {
	t.Helper()
	cfg := settings(t, 3)
	for i := range cfg {
		cfg[i].Durability = durability
	}
	for _, c := range cfg {
		c.Partitions = 64
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	for i := range 50 {
		put(t, nodes[0], i, "old")
	}
	backup = duplicate(t, cfg[2].Data)
	last = cfg[2]
	last.Partitions = 64
	return last, nodes, backup
}

func put(t *testing.T, n *Node, i int, value string) {
	t.Helper()
	url := fmt.Sprintf("http://%s/kv/b/k%d", n.Addr(), i)
	if status, b := do(t, "DELETE", url+"?w=3", nil); status != 204 {
		t.Fatalf("DELETE: %d %s", status, b)
	}
	if status, b := do(t, "PUT", url+"?w=3", []byte(value)); status != 204 {
		t.Fatalf("PUT: %d %s", status, b)
	}
}

// awaitTold waits until the disks of nodes say that another one has all the frames that it has now.
func awaitTold(t *testing.T, nodes []*Node, of *Node) {
	t.Helper()
	frame := of.store.SyncedFrame()
	wait(t, "the others know the last frame", func() error {
		for _, n := range nodes {
			b, err := n.dir.Load("frames")
			if err != nil || b == nil {
				return fmt.Errorf("none is stored: %w", err)
			}
			d := wire.NewDecoder(b)
			d.ArrayOf(2)
			d.Uint()
			known := map[ring.NodeID]uint64{}
			for range d.Array(6) / 2 {
				var id ring.NodeID
				d.Fixed(id[:])
				known[id] = d.Uint()
			}
			if err := d.Done(); err != nil {
				t.Fatal(err)
			}
			if known[of.self()] < frame {
				return fmt.Errorf("%s knows frame %d of %d", n.cfg.Name, known[of.self()], frame)
			}
		}
		return nil
	})
}

// A directory that was put back knows less than the others, and one of them has told its node so. Another one does not know, and still asks the node
// for objects. The copy must count in no read, and must not enter later reap rounds with what it holds: neither its own nor those of others.
func TestACopyThatIsRefusedCountsInNoRead(t *testing.T) {
	t.Parallel()
	var nodes []*Node
	for _, c := range settings(t, 3) {
		c.Partitions = 64
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	put(t, nodes[0], 1, "old")
	url := fmt.Sprintf("http://%s/kv/b/k1?r=3&sloppy=false&timeout=1s", nodes[0].Addr())
	if status, b := do(t, "GET", url, nil); status != 200 {
		t.Fatalf("%d %s", status, b)
	}
	nodes[2].cluster.Refused(nodes[1].self(), cluster.RolledBack)
	if status, b := do(t, "GET", url, nil); status != 503 {
		t.Errorf("%d %s", status, b)
	}
	if err := nodes[2].life.CatchUp(t.Context(), 7, 1); err == nil {
		t.Error("it has entered a later round")
	}
	if (reaperView{nodes[2].cluster, nodes[2].gate}).Ring() != nil {
		t.Error("it has keys removed for good, and enters later rounds for that")
	}
}
