package node

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/replica"
)

// With one replica, a hint that has replaced a damaged value moves with its partition like any other write.
func TestAHintOnADamagedValueSurvivesALeave(t *testing.T) {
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
			wait(t, "down", func() error {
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
			wait(t, "delivered", func() error {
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
				wait(t, "down", func() error {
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
				wait(t, "whole", func() error {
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
