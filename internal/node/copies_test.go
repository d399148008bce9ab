package node

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/proof/dircopy"
	"github.com/dunlindb/dunlin/internal/storage"
	"github.com/dunlindb/dunlin/internal/wire"
)

// A copy that stays out of service is alive, and so a primary of keys. The others refuse what it has read in an earlier reap round, so that it
// must not conduct the writes which they forward.
func TestACopyThatStaysOutConductsNoWrite(t *testing.T) {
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
	wait(t, "it is alive", func() error {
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
	wait(t, "it stays out of service", func() error {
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
