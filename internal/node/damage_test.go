package node

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/antientropy"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/internal/storage"
)

// Nobody need read a damaged value with success, nor write it again: it is enough that somebody looks at it.
func TestADamagedValueIsHealed(t *testing.T) {
	t.Parallel()
	cfg := settings(t, 3)
	var nodes []*Node
	for _, c := range cfg {
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	url := "http://" + nodes[0].Addr().String()
	value := []byte(strings.Repeat("precious ", 100))
	if status, b := do(t, "PUT", url+"/kv/b/k?w=3", value); status != 204 {
		t.Fatalf("PUT: %d %s", status, b)
	}
	if err := damage(cfg[1].Data, value); err != nil {
		t.Fatal(err)
	}
	saw := false
	poll.Eventually(t, time.Minute, "healed", func() error {
		status, b := do(t, "GET", url+"/cluster/explain/b/k", nil)
		damaged := bytes.Contains(b, []byte(`"damaged":true`))
		saw = saw || damaged
		if status != 200 || damaged || !saw {
			return fmt.Errorf("%d %s", status, b)
		}
		return nil
	})
}

// With one replica, nobody can heal a damaged value. Clients are told so, until one writes or deletes the key.
func TestADamagedValueWithoutAnotherCopy(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)[0]
	n := start(t, c)
	ready(t, n)
	url := "http://" + n.Addr().String()
	for i, write := range []struct {
		method, query string
		status        int // of a read after it
	}{{"PUT", "", 200}, {"PUT", "?replace=true", 200}, {"DELETE", "", 404}, {"DELETE", "?session=true", 404}} {
		key := fmt.Sprintf("%s/kv/b/k%d", url, i)
		value := []byte(strings.Repeat(fmt.Sprint("precious", i), 100))
		if status, b := do(t, "PUT", key, value); status != 204 {
			t.Fatalf("PUT: %d %s", status, b)
		}
		if err := damage(c.Data, value); err != nil {
			t.Fatal(err)
		}
		if status, b := do(t, "POST", url+"/cluster/repair", nil); status >= 300 {
			t.Fatalf("repair: %d %s", status, b)
		}
		poll.Eventually(t, time.Minute, "repaired", func() error {
			if p := n.syncer.RepairProgress(); p.State != antientropy.RepairDone || n.syncer.Status().Healing > 0 {
				return fmt.Errorf("%+v", p)
			}
			return nil
		})
		if status, b := do(t, "GET", key, nil); status != 503 || !bytes.Contains(b, []byte("the value is damaged")) {
			t.Errorf("GET: %d %s", status, b)
		}
		if status, b := do(t, "GET", url+"/kv/b", nil); status != 200 || !bytes.Contains(b, fmt.Appendf(nil, "k%d", i)) {
			t.Errorf("the listing: %d %s", status, b)
		}
		if status, b := do(t, write.method, key+write.query, []byte("new")); status != 204 {
			t.Errorf("%s%s: %d %s", write.method, write.query, status, b)
		}
		if status, b := do(t, "GET", key, nil); status != write.status {
			t.Errorf("GET after %s%s: %d %s", write.method, write.query, status, b)
		}
	}
}

// The same holds if the damage is found when the node starts after a crash.
func TestACrashForgetsNoDamagedValue(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)[0]
	n := start(t, c)
	ready(t, n)
	value := []byte(strings.Repeat("precious ", 100))
	for _, key := range []string{"first", "k", "last"} {
		if status, b := do(t, "PUT", "http://"+n.Addr().String()+"/kv/b/"+key, append([]byte(key), value...)); status != 204 {
			t.Fatalf("PUT: %d %s", status, b)
		}
	}
	image := duplicate(t, c.Data) // as kill -9 leaves it
	if err := damage(image, append([]byte("k"), value...)); err != nil {
		t.Fatal(err)
	}
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	c.Data = image
	n = start(t, c)
	ready(t, n)
	url := "http://" + n.Addr().String() + "/kv/b/"
	poll.Eventually(t, time.Minute, "no partition counts as damaged", func() error {
		if mark, _ := n.store.Marks(n.cluster.Epochs().Partition("b", "k")); mark != 0 {
			return fmt.Errorf("mark %v", mark)
		}
		return nil
	})
	for range 2 { // the first read has the record healed, if that is possible
		if status, b := do(t, "GET", url+"k", nil); status != 503 || !bytes.Contains(b, []byte("the value is damaged")) {
			t.Errorf("GET: %d %s", status, b)
		}
		poll.Eventually(t, time.Minute, "nothing is being healed", func() error {
			if left := n.syncer.Status().Healing; left > 0 {
				return fmt.Errorf("%d records", left)
			}
			return nil
		})
	}
	if status, b := do(t, "DELETE", url+"k", nil); status != 204 {
		t.Errorf("DELETE: %d %s", status, b)
	}
	if status, b := do(t, "GET", url+"k", nil); status != 404 {
		t.Errorf("GET after it: %d %s", status, b)
	}
}

// damage changes a byte of a value in the journal of a data directory.
func damage(dir string, value []byte) error {
	segments, err := filepath.Glob(filepath.Join(dir, "journal", "*.seg"))
	if err != nil {
		return err
	}
	for _, path := range segments {
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if at := bytes.Index(b, value); at >= 0 {
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			if err != nil {
				return err
			}
			_, err = f.WriteAt([]byte{'P'}, int64(at))
			return errors.Join(err, f.Close())
		}
	}
	return errors.New("the journal does not have the value")
}

// damageLastMention changes a byte where the newest segment of a journal has some bytes for the last time. undo puts it right again.
func damageLastMention(t *testing.T, dir string, what []byte) (undo func()) {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(dir, "journal", "*.seg"))
	if err != nil || len(segments) == 0 {
		t.Fatal(segments, err)
	}
	path := segments[len(segments)-1]
	b, err := os.ReadFile(path)
	at := bytes.LastIndex(b, what)
	if err != nil || at < 0 {
		t.Fatal(at, err)
	}
	write := func(c byte) {
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteAt([]byte{c}, int64(at))
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	write(b[at] ^ 1)
	return func() { write(b[at]) }
}

// The store knows which buckets have partitions of their own. If damage takes that from it, the node tells it again: else it would look for the
// keys of these buckets in the wrong place.
func TestDamageMovesNoBucket(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)[0]
	c.Partitions = 8
	n := start(t, c)
	ready(t, n)
	bucket := "http://" + n.Addr().String() + "/buckets/b"
	if status, b := do(t, "PUT", bucket, []byte(`{"n":1}`)); status != 202 {
		t.Fatalf("n=1: %d %s", status, b)
	}
	poll.Eventually(t, time.Minute, "the change is through", func() error {
		if e := n.cluster.Epochs(); e.Changing() || e.Newest().Layout().NFor("b") != 1 {
			return fmt.Errorf("epochs %v", n.cluster.Progress().Live)
		}
		return nil
	})
	for i := range 10 {
		if status, b := do(t, "PUT", fmt.Sprintf("http://%s/kv/b/k%d", n.Addr(), i), []byte("precious")); status != 204 {
			t.Fatalf("PUT: %d %s", status, b)
		}
	}
	image := duplicate(t, c.Data)                         // as kill -9 leaves it
	if err := damage(image, []byte("DLGR")); err != nil { // the magic of the buckets' names
		t.Fatal(err)
	}
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	c.Data = image
	n = start(t, c)
	ready(t, n)
	for i := range 10 {
		poll.Eventually(t, time.Minute, "the key is found", func() error {
			if status, b := do(t, "GET", fmt.Sprintf("http://%s/kv/b/k%d", n.Addr(), i), nil); status != 200 || string(b) != "precious" {
				return fmt.Errorf("%d %s", status, b)
			}
			return nil
		})
	}
}

// A node has entered a reap round, and damage takes the commit that says so. The node enters the round again before it serves.
func TestDamageTakesBackNoReapRound(t *testing.T) {
	t.Parallel()
	var nodes []*Node
	cfg := settings(t, 3)
	for i := range cfg {
		cfg[i].Partitions = 64
		nodes = append(nodes, start(t, cfg[i]))
	}
	ready(t, nodes...)
	put(t, nodes[0], 1, "v")
	for _, n := range nodes {
		if err := n.reaper.CatchUp(t.Context(), 7, 1); err != nil {
			t.Fatal(err)
		}
	}
	put(t, nodes[0], 2, "v")
	image := duplicate(t, cfg[2].Data)                    // as kill -9 leaves it
	if err := damage(image, []byte("DLRD")); err != nil { // the magic of a round
		t.Fatal(err)
	}
	if err := nodes[2].Stop(); err != nil {
		t.Fatal(err)
	}
	// A first start ends before it has asked the others.
	dir, err := storage.OpenDir(image, cfg[2].Cluster)
	if err != nil {
		t.Fatal(err)
	}
	store, err := storage.Open(dir, storage.Options{Partitions: 64, MinFree: 1})
	if err != nil || !store.MayHaveLost() {
		t.Fatalf("no damage is found: %v", err)
	}
	if err := errors.Join(store.Close(), dir.Close()); err != nil {
		t.Fatal(err)
	}
	cfg[2].Data = image
	nodes[2] = start(t, cfg[2])
	ready(t, nodes[2])
	if round := nodes[2].store.Round(7); round != 1 || nodes[2].store.MayHaveLostRounds() {
		t.Errorf("it serves in round %d, and would ask again: %t", round, nodes[2].store.MayHaveLostRounds())
	}
}

// With one replica, a hint that has replaced a damaged value moves with its partition like any other write.
func TestAHintOnADamagedValueSurvivesALeave(t *testing.T) {
	tier.Heavy(t)
	for _, fault := range []bool{false, true} {
		t.Run(fmt.Sprint("fault ", fault), func(t *testing.T) {
			t.Parallel()
			cfg := settings(t, 3)
			var nodes []*Node
			for i := range cfg {
				cfg[i].N, cfg[i].Partitions = 1, 64
				nodes = append(nodes, start(t, cfg[i]))
			}
			ready(t, nodes...)
			i := 0
			for !nodes[2].cluster.Ring().IsPrimary(keyOf(nodes[2], i).Partition, nodes[2].self()) {
				i++
			}
			id := nodes[2].self()
			url := fmt.Sprintf("http://%s/kv/b/k%d", nodes[0].Addr(), i)
			old := []byte(strings.Repeat("old ", 200))
			if status, b := do(t, "PUT", url, old); status != 204 {
				t.Fatalf("PUT: %d %s", status, b)
			}
			if err := nodes[2].Stop(); err != nil {
				t.Fatal(err)
			}
			if fault {
				damageLastMention(t, cfg[2].Data, old)
			}
			poll.Eventually(t, time.Minute, "down", func() error {
				if nodes[0].cluster.Alive(id) || nodes[1].cluster.Alive(id) {
					return fmt.Errorf("alive")
				}
				return nil
			})
			if status, b := do(t, "PUT", url, []byte("precious")); status != 204 {
				t.Fatalf("PUT of the hint: %d %s", status, b)
			}
			nodes[2] = start(t, cfg[2])
			ready(t, nodes...)
			poll.Eventually(t, time.Minute, "delivered", func() error {
				for _, n := range nodes {
					for _, h := range n.store.HintTargets() {
						if h.Hints > 0 {
							return fmt.Errorf("%+v", h)
						}
					}
				}
				return nil
			})
			if status, b := do(t, "POST", fmt.Sprintf("http://%s/cluster/leave/%s", nodes[0].Addr(), cfg[2].Name), nil); status/100 != 2 {
				t.Fatalf("leave: %d %s", status, b)
			}
			standsAlone(t, 2, nodes[:2])
			if status, b := do(t, "GET", url, nil); status != 200 && status != 300 || !bytes.Contains(b, []byte("precious")) {
				t.Errorf("GET after the leave: %d %s", status, b)
			}
		})
	}
}

// A write is on two of three replicas. The first finds its value damaged, and stores the next write as an incomplete record. The
// second loses both. Its repair must take the write from the first.
func TestAnIncompleteRecordIsTakenOver(t *testing.T) {
	tier.Heavy(t)
	for _, how := range []string{"damaged frames", "power cut"} {
		for _, fault := range []bool{false, true} {
			t.Run(fmt.Sprint(how, " fault ", fault), func(t *testing.T) {
				t.Parallel()
				cfg := settings(t, 3)
				var nodes []*Node
				for i := range cfg {
					cfg[i].Partitions = 16
					if how == "power cut" {
						cfg[i].Durability = "os"
					}
					nodes = append(nodes, start(t, cfg[i]))
				}
				ready(t, nodes...)
				stop := func(i int) {
					if err := nodes[i].Stop(); err != nil {
						t.Fatal(err)
					}
				}
				url := func(i, key int) string { return fmt.Sprintf("http://%s/kv/b/k%d?sloppy=false", nodes[i].Addr(), key) }
				third := nodes[2].self()
				stop(2)
				k, value := keyOf(nodes[0], 0), []byte(strings.Repeat("precious ", 100))
				poll.Eventually(t, time.Minute, "down", func() error {
					if nodes[1].cluster.Alive(third) {
						return fmt.Errorf("alive")
					}
					return nil
				})
				write := func(key int, v []byte) {
					if status, b := do(t, "PUT", url(1, key), v); status != 204 {
						t.Fatalf("PUT: %d %s", status, b)
					}
				}
				var image string
				if how == "power cut" { // nothing was synced from here on
					image = duplicate(t, cfg[1].Data)
				}
				write(0, value)
				if fault {
					damageLastMention(t, cfg[0].Data, value)
					if _, err := nodes[0].store.Recount(t.Context(), k.Partition); err != nil { // as the hourly check does
						t.Fatal(err)
					}
				}
				write(0, []byte("second"))
				write(1, []byte("later"))
				if st, err := nodes[0].store.Peek(k); err != nil || st.Incomplete != fault || st.Record.Object.IsZero() {
					t.Fatal(st, err)
				}
				if how == "damaged frames" {
					image = duplicate(t, cfg[1].Data) // as kill -9 leaves it
					for range 2 {                     // the frames of both writes, which are neighbours
						damageLastMention(t, image, []byte("b\x00k0"))
					}
				}
				stop(1)
				cfg[1].Data = image
				nodes[2] = start(t, cfg[2])
				ready(t, nodes[2])
				nodes[1] = start(t, cfg[1])
				ready(t, nodes...)
				poll.Eventually(t, time.Minute, "whole", func() error {
					if mark, _ := nodes[1].store.Marks(k.Partition); mark != 0 {
						return fmt.Errorf("mark %v", mark)
					}
					return nil
				})
				if st, err := nodes[1].store.Peek(k); err != nil || !st.Found {
					t.Errorf("the copy counts again, and lacks the write (%v)", err)
				}
				if status, b := do(t, "GET", url(1, 0)+"&r=2", nil); status != 300 {
					t.Errorf("GET with all nodes up: %d %s", status, b)
				}
			})
		}
	}
}

// With one replica, the log names a key whose value a start found lost, if the key moves.
func TestALostValueIsNamedInALeave(t *testing.T) {
	tier.Heavy(t)
	cfg := settings(t, 3)
	var nodes []*Node
	for i := range cfg {
		cfg[i].N, cfg[i].Partitions = 1, 64
		nodes = append(nodes, start(t, cfg[i]))
	}
	ready(t, nodes...)
	var keys []int
	for i := 0; len(keys) < 2; i++ {
		if nodes[2].cluster.Ring().IsPrimary(keyOf(nodes[2], i).Partition, nodes[2].self()) {
			keys = append(keys, i)
		}
	}
	url := func(i int) string { return fmt.Sprintf("http://%s/kv/b/k%d?sloppy=false", nodes[0].Addr(), keys[i]) }
	value := []byte(strings.Repeat("precious ", 100))
	for i, v := range [][]byte{[]byte("first"), value, []byte("later")} { // the first frame has the bucket's name
		if status, b := do(t, "PUT", url(1-i%2), v); status != 204 {
			t.Fatalf("PUT: %d %s", status, b)
		}
	}
	image := duplicate(t, cfg[2].Data)
	damageLastMention(t, image, value)
	if err := nodes[2].Stop(); err != nil {
		t.Fatal(err)
	}
	cfg[2].Data = image
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	if nodes[2], err = Start(t.Context(), cfg[2], slog.New(slog.NewTextHandler(log, nil)), Deps{}); err != nil {
		t.Fatal(err)
	}
	defer nodes[2].Stop()
	ready(t, nodes...)
	lost := keyOf(nodes[2], keys[0])
	listed, _, _, err := nodes[2].store.Keys(t.Context(), lost.Partition, -1, replica.Cursor{}, 0)
	if err != nil || !slices.ContainsFunc(listed, func(l replica.KeyEntry) bool { return l.Key == lost.Key && l.Incomplete }) {
		t.Fatalf("no incomplete record: %+v, %v", listed, err)
	}
	if status, b := do(t, "POST", fmt.Sprintf("http://%s/cluster/leave/%s", nodes[0].Addr(), cfg[2].Name), nil); status/100 != 2 {
		t.Fatalf("leave: %d %s", status, b)
	}
	standsAlone(t, 2, nodes[:2])
	status, b := do(t, "GET", url(0), nil)
	if text, _ := os.ReadFile(log.Name()); !bytes.Contains(text, fmt.Appendf(nil, "key=k%d", keys[0])) {
		t.Errorf("the log does not name the key; GET: %d %s", status, b)
	}
}

// recountMisreading counts a partition anew, as the hourly check does, while the disk gives a wrong byte of a value. Then the disk is well again.
func recountMisreading(t *testing.T, n *Node, p int, value []byte) {
	t.Helper()
	defer damageLastMention(t, n.cfg.Data, value)()
	if _, err := n.store.Recount(t.Context(), p); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, time.Minute, "counted", func() error {
		if _, ready := n.store.Root(p); !ready {
			return fmt.Errorf("partition %d is not ready", p)
		}
		return nil
	})
}

// With one replica, a value that could not be read for a moment moves with its partition like any other.
func TestAPassingReadErrorLosesNoKeyInALeave(t *testing.T) {
	t.Parallel()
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
