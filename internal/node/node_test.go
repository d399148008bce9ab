package node

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/dev/fleet"
	"github.com/dunlindb/dunlin/internal/node/lifecycle"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// settings are those of n nodes on this machine that found a cluster together.
func settings(t *testing.T, n int) []config.Config {
	t.Helper()
	host := fleet.Loopback() // other tests of this machine take ports meanwhile
	ports, err := fleet.FreePorts(host, 3*n)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	var out []config.Config
	var seeds []config.Seed
	for i := range n {
		seeds = append(seeds, config.Seed{Name: fmt.Sprintf("n%d", i+1), Addr: fmt.Sprintf("%s:%d", host, ports[3*i+2])})
	}
	for i := range n {
		c := config.Default()
		c.Name = seeds[i].Name
		c.Data = filepath.Join(dir, c.Name)
		c.HTTP, c.RPC = fmt.Sprintf("%s:%d", host, ports[3*i]), fmt.Sprintf("%s:%d", host, ports[3*i+1])
		c.Gossip = seeds[i].Addr
		c.Seeds, c.Secret = seeds, "sesame"
		c.MinFree = config.Free{Bytes: 1}
		out = append(out, c)
	}
	return out
}

func start(t *testing.T, c config.Config) *Node {
	t.Helper()
	n, err := Start(t.Context(), c, slog.New(slog.NewTextHandler(t.Output(), nil)), Deps{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
	})
	return n
}

func ready(t *testing.T, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		poll.Ready(t, 30*time.Second, n.cfg.Name+" is ready", func() error {
			if status, _ := do(t, "GET", "http://"+n.Addr().String()+"/readyz", nil); status != 200 {
				return fmt.Errorf("status %d: %v", status, n.cluster.Ready())
			}
			return nil
		})
	}
}

func do(t *testing.T, method, url string, body []byte) (int, []byte) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, b
}

func TestThreeNodesServeAndComeBack(t *testing.T) {
	t.Parallel()
	cfg := settings(t, 3)
	var nodes []*Node
	for _, c := range cfg {
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	url := func(i int, path string) string { return "http://" + nodes[i].Addr().String() + path }
	for i := range 30 {
		path := fmt.Sprintf("/kv/b/key%d", i)
		if status, b := do(t, "PUT", url(i%3, path+"?w=3"), []byte("value")); status != 204 {
			t.Fatalf("PUT: %d %s", status, b)
		}
		if status, b := do(t, "GET", url((i+1)%3, path+"?r=1"), nil); status != 200 || string(b) != "value" {
			t.Fatalf("GET: %d %s", status, b)
		}
	}
	for _, n := range nodes {
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
	}
	for i, c := range cfg {
		nodes[i] = start(t, c)
	}
	ready(t, nodes...)
	for i := range 30 {
		if status, b := do(t, "GET", url(i%3, fmt.Sprintf("/kv/b/key%d?r=2", i)), nil); status != 200 || string(b) != "value" {
			t.Fatalf("after a restart: %d %s", status, b)
		}
	}
}

// A directory that is put back from an older copy must not acknowledge anything: its peers know a later start.
func TestRestoredDirectoryServesNothing(t *testing.T) {
	t.Parallel()
	cfg := settings(t, 3)
	var nodes []*Node
	for _, c := range cfg {
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	restart := func() {
		if err := nodes[2].Stop(); err != nil {
			t.Fatal(err)
		}
		nodes[2] = start(t, cfg[2])
		ready(t, nodes[2])
	}
	if err := nodes[2].Stop(); err != nil {
		t.Fatal(err)
	}
	backup := duplicate(t, cfg[2].Data)
	nodes[2] = start(t, cfg[2])
	ready(t, nodes[2])
	restart()
	if err := nodes[2].Stop(); err != nil {
		t.Fatal(err)
	}
	cfg[2].Data = backup
	restored := start(t, cfg[2])
	deadline := time.Now().Add(lifecycle.VerifyLimit + 3*time.Second)
	for time.Now().Before(deadline) {
		if status, b := do(t, "PUT", "http://"+restored.Addr().String()+"/kv/b/k?w=1", []byte("lost")); status != 503 {
			t.Fatalf("a restored directory answered %d %s", status, b)
		}
		_, b := do(t, "GET", "http://"+restored.Addr().String()+"/readyz", nil)
		if strings.Contains(string(b), cluster.RolledBack) {
			// Nor can it leave: nobody would hear it, and it must not wait for that.
			restored.cfg.LeaveOnStop, restored.cfg.LeaveTimeout = true, time.Hour
			if err := restored.leaveOnStop(); err == nil || !strings.Contains(err.Error(), cluster.RolledBack) {
				t.Fatalf("it has left: %v", err)
			}
			shownAsRefused(t, nodes[0], "n3")
			return
		}
		<-time.After(20 * time.Millisecond)
	}
	t.Fatalf("it does not say why it is not ready: %v", restored.cluster.Ready())
}

// shownAsRefused waits until the overview of a node says of another one that it serves nobody, and why.
func shownAsRefused(t *testing.T, n *Node, name string) {
	t.Helper()
	poll.Eventually(t, 30*time.Second, name+" is shown as refused", func() error {
		_, b := do(t, "GET", "http://"+n.Addr().String()+"/cluster/overview", nil)
		var doc struct {
			Members []struct {
				Name, Reason string
				Alive        bool
				Ready        *bool
			}
		}
		if err := json.Unmarshal(b, &doc); err != nil {
			t.Fatalf("%v: %s", err, b)
		}
		for _, m := range doc.Members {
			if m.Name == name && m.Alive && m.Ready != nil && !*m.Ready && strings.Contains(m.Reason, cluster.RolledBack) {
				return nil
			}
		}
		return fmt.Errorf("%s", b)
	})
}
