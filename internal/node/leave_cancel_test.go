package node

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/storage"
	"github.com/dunlindb/dunlin/ring"
)

// A member leaves, and is killed before it hears that the leave has ended. The others remove a deleted key for good. Then a later
// change finishes a cancellation whose proposer had been killed, and the member belongs to the cluster again. Its old copy must not
// bring the key back.
func TestALeaverThatIsTakenBackBringsNothingBack(t *testing.T) {
	t.Parallel()
	nodes, key := fourWithAKey(t)
	stay, leaver := nodes[:3], nodes[3]
	before := leaver.cluster.Ring()

	_, done := nodes[0].cluster.Begin() // which holds up the end of the leave
	if status, b := do(t, "POST", fmt.Sprintf("http://%s/cluster/leave/%s", nodes[0].Addr(), leaver.cfg.Name), nil); status/100 != 2 {
		t.Fatalf("leave: %d %s", status, b)
	}
	poll.Eventually(t, time.Minute, "leaving", func() error {
		if e := leaver.cluster.Epochs(); !e.Changing() {
			return fmt.Errorf("epochs %v", leaver.cluster.Progress().Live)
		}
		return nil
	})
	leaving, err := leaver.dir.Load("epochs")
	if err != nil {
		t.Fatal(err)
	}
	done()
	poll.Eventually(t, time.Minute, "gone", func() error {
		if !leaver.cluster.Gone() {
			return fmt.Errorf("epochs %v", leaver.cluster.Progress().Live)
		}
		return nil
	})
	if err := leaver.Stop(); err != nil {
		t.Fatal(err)
	}
	dir, err := storage.OpenDir(leaver.cfg.Data, leaver.cfg.Cluster)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(dir.Save("epochs", leaving), dir.Close()); err != nil { // as if the leaver had been killed before it heard
		t.Fatal(err)
	}

	standsAlone(t, 2, stay)
	removeKey(t, stay, key)
	cancel := func(newest ring.Layout, _ []ring.Layout) (ring.Layout, error) { return newest.Back(before.Layout()) }
	if _, err := nodes[0].cluster.Change(t.Context(), "cancel", cancel); err != nil {
		t.Fatal(err)
	}
	nodes[3] = start(t, leaver.cfg)
	standsAlone(t, 3, nodes)
	if status, b := do(t, "GET", fmt.Sprintf("http://%s/kv/b/k%d?r=3", nodes[0].Addr(), key), nil); status != 404 {
		t.Errorf("GET: %d %s", status, b)
	}
}

// letLeave asks a node to have a member leave, and waits until that one is gone.
func letLeave(t *testing.T, via, leaver *Node) {
	t.Helper()
	if status, b := do(t, "POST", fmt.Sprintf("http://%s/cluster/leave/%s", via.Addr(), leaver.cfg.Name), nil); status/100 != 2 {
		t.Fatalf("leave: %d %s", status, b)
	}
	poll.Eventually(t, time.Minute, "gone", func() error {
		if !leaver.cluster.Gone() {
			return fmt.Errorf("epochs %v", leaver.cluster.Progress().Live)
		}
		return nil
	})
}

// standsAlone waits until the nodes go by an epoch alone.
func standsAlone(t *testing.T, epoch uint64, nodes []*Node) {
	t.Helper()
	poll.Eventually(t, time.Minute, "the change is through", func() error {
		for _, n := range nodes {
			if e := n.cluster.Epochs(); e == nil || e.Base().Epoch() != epoch {
				return fmt.Errorf("%s: %+v", n.cfg.Name, n.cluster.Progress())
			}
		}
		return nil
	})
}

// A member has left and is stopped. The others remove a deleted key for good. A later change finishes a cancellation of the leave, whose
// proposer had been killed. The operator takes that back with `dunlin cancel`, and starts the node, since the change waits for it. The node
// owns partitions only in the middle one of three live epochs. Its old copy must not bring the key back.
func TestALeaverThatIsTakenBackAndCancelledBringsNothingBack(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	nodes, key := fourWithAKey(t)
	stay, leaver := nodes[:3], nodes[3]
	before := leaver.cluster.Ring()
	letLeave(t, nodes[0], leaver)
	if err := leaver.Stop(); err != nil {
		t.Fatal(err)
	}
	standsAlone(t, 2, stay)
	removeKey(t, stay, key)
	url := fmt.Sprintf("http://%s/kv/b/k%d?r=3&sloppy=false", nodes[0].Addr(), key)
	if status, b := do(t, "GET", url, nil); status != 404 {
		t.Fatalf("GET after the delete: %d %s", status, b)
	}

	late := func(newest ring.Layout, _ []ring.Layout) (ring.Layout, error) { return newest.Back(before.Layout()) }
	if _, err := nodes[0].cluster.Change(t.Context(), "cancel", late); err != nil {
		t.Fatal(err)
	}
	if status, b := do(t, "POST", fmt.Sprintf("http://%s/cluster/cancel", nodes[0].Addr()), nil); status/100 != 2 {
		t.Fatalf("cancel: %d %s", status, b)
	}
	poll.Eventually(t, time.Minute, "all know the last epoch", func() error {
		for _, n := range stay {
			if n.cluster.Epochs().Newest().Epoch() != 4 {
				return fmt.Errorf("%s: %+v", n.cfg.Name, n.cluster.Progress())
			}
		}
		return nil
	})
	start(t, leaver.cfg)
	standsAlone(t, 4, stay)
	if status, b := do(t, "GET", url, nil); status != 404 {
		t.Errorf("GET: %d %s", status, b)
	}
}

// fourWithAKey starts four nodes, and writes a key of which the last node is a primary.
func fourWithAKey(t *testing.T) (nodes []*Node, key int) {
	t.Helper()
	for _, c := range settings(t, 4) {
		c.Partitions = 8
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	for last := nodes[3]; !last.cluster.Ring().IsPrimary(keyOf(last, key).Partition, last.self()); {
		key++
	}
	put(t, nodes[0], key, "was deleted")
	return nodes, key
}

// A member has left, and the others remove a deleted key for good. It is taken back, and drops its old copy. Then it is killed, and one byte of
// the frame with these deletions is damaged. The old copy must not bring the key back.
func TestDamageUndoesNoDropOfALeaverThatIsTakenBack(t *testing.T) {
	tier.Heavy(t)
	for _, damaged := range []bool{false, true} {
		t.Run(fmt.Sprint("damaged ", damaged), func(t *testing.T) {
			t.Parallel()
			nodes, key := fourWithAKey(t)
			stay, leaver := nodes[:3], nodes[3]
			before := leaver.cluster.Ring()
			letLeave(t, nodes[0], leaver)
			if err := leaver.Stop(); err != nil {
				t.Fatal(err)
			}
			standsAlone(t, 2, stay)
			removeKey(t, stay, key)
			late := func(newest ring.Layout, _ []ring.Layout) (ring.Layout, error) { return newest.Back(before.Layout()) }
			if _, err := nodes[0].cluster.Change(t.Context(), "cancel", late); err != nil {
				t.Fatal(err)
			}
			cfg := leaver.cfg
			nodes[3] = start(t, cfg)
			standsAlone(t, 3, nodes)
			url := fmt.Sprintf("http://%s/kv/b/k%d?r=3&sloppy=false", nodes[0].Addr(), key)
			if status, b := do(t, "GET", url, nil); status != 404 {
				t.Fatalf("GET before the damage: %d %s", status, b)
			}

			image := duplicate(t, cfg.Data) // as kill -9 leaves it
			if err := nodes[3].Stop(); err != nil {
				t.Fatal(err)
			}
			if damaged {
				damageLastMention(t, image, fmt.Appendf(nil, "b\x00k%d", key))
			}
			cfg.Data = image
			nodes[3] = start(t, cfg)
			ready(t, nodes...)
			k := keyOf(nodes[3], key)
			poll.Eventually(t, time.Minute, "the partition is whole", func() error {
				if mark, _ := nodes[3].store.Marks(k.Partition); mark != 0 {
					return fmt.Errorf("mark %v", mark)
				}
				if status, b := do(t, "GET", url, nil); status == 503 {
					return fmt.Errorf("%d %s", status, b)
				}
				return nil
			})
			if status, b := do(t, "GET", url, nil); status != 404 {
				t.Errorf("GET: %d %s", status, b)
			}
		})
	}
}

// A member delivers a hint, leaves, and is killed. One byte of the frame that deleted the hint is damaged. The others remove the key for good. Then
// the member is taken back.
func TestALeaverThatIsTakenBackBringsNoHintBack(t *testing.T) {
	tier.Heavy(t)
	for _, damaged := range []bool{false, true} {
		t.Run(fmt.Sprint("damaged ", damaged), func(t *testing.T) {
			t.Parallel()
			nodes, key := fourWithAKey(t)
			stay, leaver := nodes[:3], nodes[3]
			before, k := leaver.cluster.Ring(), keyOf(leaver, key)
			poll.Eventually(t, time.Minute, "the leaver holds a hint", func() error {
				st, err := leaver.store.Get(k)
				if err != nil || !st.Found {
					return fmt.Errorf("not there: %v", err)
				}
				target := before.Primaries(k.Partition)[0]
				if target == leaver.self() {
					target = before.Primaries(k.Partition)[1]
				}
				_, err = leaver.store.PutHint(t.Context(), target, k, st.Record.Object, st.Round)
				return err
			})
			letLeave(t, nodes[0], leaver)
			if err := leaver.store.AddFrame(); err != nil { // the deletion is not in the last one
				t.Fatal(err)
			}
			cfg := leaver.cfg
			cfg.Data = duplicate(t, cfg.Data) // as kill -9 leaves it
			if err := leaver.Stop(); err != nil {
				t.Fatal(err)
			}
			if damaged {
				damageLastMention(t, cfg.Data, fmt.Appendf(nil, "b\x00k%d", key))
			}
			standsAlone(t, 2, stay)
			removeKey(t, stay, key)
			late := func(newest ring.Layout, _ []ring.Layout) (ring.Layout, error) { return newest.Back(before.Layout()) }
			if _, err := nodes[0].cluster.Change(t.Context(), "cancel", late); err != nil {
				t.Fatal(err)
			}
			nodes[3] = start(t, cfg)
			standsAlone(t, 3, nodes)
			poll.Eventually(t, time.Minute, "no hint is left", func() error {
				if _, found, _, err := nodes[3].store.HintsOf(k); err != nil || found {
					return fmt.Errorf("found %t, %v", found, err)
				}
				return nil
			})
			if status, b := do(t, "GET", fmt.Sprintf("http://%s/kv/b/k%d?r=3&sloppy=false", nodes[0].Addr(), key), nil); status != 404 {
				t.Errorf("GET: %d %s", status, b)
			}
		})
	}
}
