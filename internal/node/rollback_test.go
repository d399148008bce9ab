package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/dircopy"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/storage"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// The directory of a node is copied while the node runs, and put back after all its keys were replaced. The node stays out of service, also when it is
// started again, and the others serve without it.
func TestACopyOfARunningDirectoryStaysOut(t *testing.T) {
	tier.Heavy(t)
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
	tier.Heavy(t)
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
			poll.Eventually(t, time.Minute, "it does not serve", func() error {
				if err := restored.cluster.Ready(); err == nil || !strings.Contains(err.Error(), cluster.RolledBack) {
					return fmt.Errorf("ready: %w", err)
				}
				return nil
			})
			c := settings(t, 1)[0]
			c.Name, c.Partitions, c.Seeds = "n4", 64, []config.Seed{{Addr: cfg.Seeds[0].Addr}}
			nodes[2] = start(t, c)
			poll.Eventually(t, time.Minute, "the new node has copied its part", func() error {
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
		poll.Eventually(t, time.Minute, "the tombstone is confirmed", func() error {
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
	poll.Eventually(t, time.Minute, "the others know the last frame", func() error {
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

// A copy that stays out of service is alive, and so a primary of keys. The others refuse what it has read in an earlier reap round, so that it
// must not conduct the writes which they forward.
func TestACopyThatStaysOutConductsNoWrite(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	var nodes []*Node
	for i, c := range settings(t, 4) {
		c.Partitions, c.Zone = 64, []string{"a", "b"}[i%2]
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	from, owner := nodes[1], nodes[3] // of one zone, so that it is asked first
	key, r := 0, from.cluster.Ring()
	for p := keyOf(from, key).Partition; r.IsPrimary(p, from.self()) || !r.IsPrimary(p, owner.self()); p = keyOf(from, key).Partition {
		key++
	}
	cfg := owner.cfg
	backup := duplicate(t, cfg.Data)
	for _, n := range nodes { // as a round does, in which another key was removed
		if err := n.reaper.CatchUp(t.Context(), keyOf(from, key).Partition, 1); err != nil {
			t.Fatal(err)
		}
	}
	awaitTold(t, nodes[:3], owner)
	if err := owner.Stop(); err != nil {
		t.Fatal(err)
	}
	cfg.Data = backup
	owner = start(t, cfg)
	awaitRolledBack(t, owner)
	poll.Eventually(t, time.Minute, "it is alive", func() error {
		if !from.cluster.Alive(owner.self()) {
			return errors.New("it is not")
		}
		return nil
	})
	for range 5 {
		if status, b := do(t, "PUT", fmt.Sprintf("http://%s/kv/b/k%d?w=2", from.Addr(), key), []byte("new")); status != 204 {
			t.Fatalf("PUT: %d %s", status, b)
		}
	}
}

// A copy has an old value of a key that was removed for good. Its small files were copied later than the value, and name the reap round that
// the node had begun to remove the key. If the node went on with that round at once, no peer would be in a later one, and the value would come back.
func TestACopyDoesNotGoOnWithAReapRound(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	cfg, nodes, backup := copiedWhileRunning(t, config.DurabilityFsync)
	removeKey(t, nodes, 0)
	awaitTold(t, nodes[:2], nodes[2])
	p, epoch := keyOf(nodes[0], 0).Partition, nodes[0].cluster.Epochs().Newest().Epoch()
	if err := nodes[2].Stop(); err != nil {
		t.Fatal(err)
	}
	cfg.Data = backup
	round, entering := nodes[0].store.Round(p), 1
	saveState(t, cfg, "reaper-0", wire.Marshal(1, epoch, p, round, entering, []string{}, []string{}))
	nodes[2] = start(t, cfg)
	awaitRolledBack(t, nodes[2])
}

// awaitRolledBack waits until a node says that it stays out of service.
func awaitRolledBack(t *testing.T, n *Node) {
	t.Helper()
	poll.Eventually(t, time.Minute, "it stays out of service", func() error {
		err := n.view().Ready()
		if err == nil {
			t.Fatalf("%s serves", n.cfg.Name)
		}
		if !strings.Contains(err.Error(), cluster.RolledBack) {
			return err
		}
		return nil
	})
}

// duplicate copies a data directory. Of a node that runs, that is what kill -9 leaves.
func duplicate(t *testing.T, dir string) string {
	t.Helper()
	out := filepath.Join(t.TempDir(), "copy")
	if err := dircopy.Dir(dir, out); err != nil {
		t.Fatal(err)
	}
	return out
}

// saveState puts a small file into a node's directory.
func saveState(t *testing.T, c config.Config, name string, content []byte) {
	t.Helper()
	dir, err := storage.OpenDir(c.Data, c.Cluster)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(dir.Save(name, content), dir.Close()); err != nil {
		t.Fatal(err)
	}
}

// removeKey deletes a key, and removes it for good.
func removeKey(t *testing.T, nodes []*Node, i int) {
	t.Helper()
	if status, b := do(t, "DELETE", fmt.Sprintf("http://%s/kv/b/k%d?w=3", nodes[0].Addr(), i), nil); status != 204 {
		t.Fatalf("DELETE: %d %s", status, b)
	}
	reap(t, nodes, keyOf(nodes[0], i))
}

// One member has refused a copy that was put back, and is down later. Another one was down when the copy was outdated, and still sends it writes. The
// copy has to be replaced by an empty directory, with all that it stores until then. So it must not count as one of the replicas that a client waits for.
func TestACopyThatIsRefusedAcknowledgesNoWrite(t *testing.T) {
	t.Parallel()
	var nodes []*Node
	for _, c := range settings(t, 3) {
		c.Partitions = 64
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	nodes[2].cluster.Refused(nodes[1].self(), cluster.RolledBack)
	if err := nodes[1].Stop(); err != nil {
		t.Fatal(err)
	}
	for i := range 5 {
		if status, b := do(t, "PUT", fmt.Sprintf("http://%s/kv/b/new%d?w=2&timeout=2s", nodes[0].Addr(), i), []byte("new")); status == 204 {
			t.Errorf("one replica and the copy are two: %d %s", status, b)
		}
	}
}

// A cluster is restored as the manual says: from copies that were made one after the other, without what they know of each other. Later the disk of one node
// is lost, and its copy is put back once more, as it is. The others refuse it. It remembers later frames of theirs than they have, and refuses them, too. That
// must not take them out of service.
func TestACopyThatIsPutBackTwiceStopsNobodyElse(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	var nodes []*Node
	for _, c := range settings(t, 3) {
		c.Partitions = 8
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	put(t, nodes[0], 0, "old")
	var backups []string
	for i, n := range nodes {
		if i == 2 {
			for range 20 {
				put(t, nodes[0], 1, "new")
			}
			awaitTold(t, nodes[2:], nodes[0])
			awaitTold(t, nodes[2:], nodes[1])
		}
		backups = append(backups, duplicate(t, n.cfg.Data))
	}
	for _, n := range nodes {
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
	}
	for i, n := range nodes {
		c := n.cfg
		c.Data = duplicate(t, backups[i])
		for _, name := range []string{"seen", "frames"} {
			if err := os.Remove(filepath.Join(c.Data, "state", name)); err != nil && !errors.Is(err, os.ErrNotExist) {
				t.Fatal(err)
			}
		}
		nodes[i] = start(t, c)
	}
	ready(t, nodes...)
	put(t, nodes[0], 2, "later")
	poll.Eventually(t, time.Minute, "the members know each other", func() error {
		return errors.Join(nodes[0].cluster.KnownToAll(), nodes[1].cluster.KnownToAll())
	})

	c := nodes[2].cfg
	if err := nodes[2].Stop(); err != nil {
		t.Fatal(err)
	}
	c.Data = backups[2]
	nodes[2] = start(t, c)
	awaitRolledBack(t, nodes[2])
	for _, n := range nodes[:2] {
		if _, err := n.transport.Call(t.Context(), nodes[2].self(), coordinator.EndpointPing, nil); err == nil {
			t.Errorf("%s and the copy accept each other", n.cfg.Name)
		}
		if err := n.view().Ready(); err != nil {
			t.Errorf("%s: %v", n.cfg.Name, err)
		}
	}
	if status, b := do(t, "GET", fmt.Sprintf("http://%s/kv/b/k2?r=2", nodes[0].Addr()), nil); status != 200 {
		t.Errorf("GET: %d %s", status, b)
	}
}

// The directory of the first node is copied while that is the only member. Others join, a key is removed for good, and the copy is put back while the
// others run. It serves alone until it meets them, and never again.
func TestACopyFromBeforeTheOthersJoinedStaysOut(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	cfgs := settings(t, 3)
	for i := range cfgs {
		cfgs[i].Partitions, cfgs[i].Seeds = 8, []config.Seed{{Name: cfgs[0].Name, Addr: cfgs[0].Gossip}}
	}
	nodes := []*Node{start(t, cfgs[0])}
	ready(t, nodes...)
	if status, b := do(t, "PUT", fmt.Sprintf("http://%s/kv/b/k0", nodes[0].Addr()), []byte("deleted")); status != 204 {
		t.Fatalf("PUT: %d %s", status, b)
	}
	cfg := nodes[0].cfg
	backup := duplicate(t, cfg.Data)
	for _, c := range cfgs[1:] {
		nodes = append(nodes, start(t, c))
		ready(t, nodes...)
		poll.Eventually(t, time.Minute, "the join is through", func() error {
			for _, n := range nodes {
				if e := n.cluster.Epochs(); e == nil || e.Changing() || len(e.Newest().Members()) != len(nodes) {
					return fmt.Errorf("%s: epochs %v", n.cfg.Name, n.cluster.Progress().Live)
				}
			}
			return nil
		})
	}
	removeKey(t, nodes, 0)
	awaitTold(t, nodes[1:], nodes[0])
	if err := nodes[0].Stop(); err != nil {
		t.Fatal(err)
	}
	cfg.Data = backup
	for range 2 {
		restored := start(t, cfg)
		poll.Eventually(t, time.Minute, "the others have refused it", func() error {
			if !restored.cluster.Stopped() {
				return fmt.Errorf("epochs %v", restored.cluster.Progress().Live)
			}
			return nil
		})
		awaitRolledBack(t, restored)
		if status, b := do(t, "GET", fmt.Sprintf("http://%s/kv/b/k0", nodes[1].Addr()), nil); status != 404 {
			t.Errorf("a key that was removed for good: %d %s", status, b)
		}
		if err := restored.Stop(); err != nil {
			t.Fatal(err)
		}
	}
}

// A directory is copied while its node runs, and is put back after the layout has changed several times. No key was written meanwhile. The
// node must notice, also if the others have lost what they knew of its journal.
func TestACopyFromBeforeChangesWithoutWritesStaysOut(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	for _, known := range []bool{true, false} {
		t.Run(fmt.Sprintf("known=%v", known), func(t *testing.T) {
			t.Parallel()
			last, nodes, backup := copiedWhileRunning(t, config.DurabilityFsync)
			change := func(weight int) {
				t.Helper()
				url := fmt.Sprintf("http://%s/cluster/update/n1?weight=%d", nodes[0].Addr(), weight)
				if status, b := do(t, "POST", url, nil); status != 202 {
					t.Fatalf("weight %d: %d %s", weight, status, b)
				}
				poll.Eventually(t, time.Minute, "the change is through", func() error {
					for _, n := range nodes {
						e := n.cluster.Epochs()
						if m, _ := e.Newest().Layout().Member(nodes[0].self()); e.Changing() || m.Weight != weight {
							return fmt.Errorf("%s: epochs %v", n.cfg.Name, n.cluster.Progress().Live)
						}
					}
					return nil
				})
			}
			change(2)
			change(3)
			change(4)
			awaitTold(t, nodes[:2], nodes[2])
			last.Data = backup
			cfgs := []config.Config{nodes[0].cfg, nodes[1].cfg, last}
			for i := len(nodes) - 1; i >= 0 && (i == 2 || !known); i-- {
				if err := nodes[i].Stop(); err != nil {
					t.Fatal(err)
				}
			}
			for i, c := range cfgs {
				if i < 2 && known {
					continue
				}
				if err := os.RemoveAll(filepath.Join(c.Data, "state", "frames")); err != nil {
					t.Fatal(err)
				}
				nodes[i] = start(t, c)
			}
			awaitRolledBack(t, nodes[2])
		})
	}
}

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
	poll.Eventually(t, time.Minute, "n3 is alive, and has met the others", func() error {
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
