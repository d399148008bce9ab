package node

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/antientropy"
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
	wait(t, "healed", func() error {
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
		wait(t, "repaired", func() error {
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
	wait(t, "no partition counts as damaged", func() error {
		if mark, _ := n.store.Marks(n.cluster.Epochs().Partition("b", "k")); mark != 0 {
			return fmt.Errorf("mark %v", mark)
		}
		return nil
	})
	for range 2 { // the first read has the record healed, if that is possible
		if status, b := do(t, "GET", url+"k", nil); status != 503 || !bytes.Contains(b, []byte("the value is damaged")) {
			t.Errorf("GET: %d %s", status, b)
		}
		wait(t, "nothing is being healed", func() error {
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
	wait(t, "the change is through", func() error {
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
		wait(t, "the key is found", func() error {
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
