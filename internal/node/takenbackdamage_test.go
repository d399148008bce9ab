package node

import (
	"fmt"
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

// A member has left, and the others remove a deleted key for good. It is taken back, and drops its old copy. Then it is killed, and one byte of
// the frame with these deletions is damaged. The old copy must not bring the key back.
func TestDamageUndoesNoDropOfALeaverThatIsTakenBack(t *testing.T) {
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
			wait(t, "the partition is whole", func() error {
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
	for _, damaged := range []bool{false, true} {
		t.Run(fmt.Sprint("damaged ", damaged), func(t *testing.T) {
			t.Parallel()
			nodes, key := fourWithAKey(t)
			stay, leaver := nodes[:3], nodes[3]
			before, k := leaver.cluster.Ring(), keyOf(leaver, key)
			wait(t, "the leaver holds a hint", func() error {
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
			wait(t, "no hint is left", func() error {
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
