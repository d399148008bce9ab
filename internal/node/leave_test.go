package node

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// running is a node that Run runs, which can be stopped and whose end can be waited for.
type running struct {
	cfg   config.Config
	stop  context.CancelFunc
	ended chan error
}

// leavers are settings of n nodes with N=2 and few partitions that leave when they are stopped.
func leavers(t *testing.T, n int) []config.Config {
	t.Helper()
	cfg := settings(t, n)
	for i := range cfg {
		cfg[i].N, cfg[i].Partitions = 2, 64
		cfg[i].LeaveOnStop, cfg[i].LeaveTimeout = true, time.Minute
	}
	return cfg
}

func runs(t *testing.T, cfg ...config.Config) []*running {
	t.Helper()
	var out []*running
	for _, c := range cfg {
		ctx, stop := context.WithCancel(t.Context())
		r := &running{c, stop, make(chan error, 1)}
		done := make(chan struct{})
		go func() {
			defer close(done)
			r.ended <- RunWith(ctx, c, slog.New(slog.NewTextHandler(t.Output(), nil)), Deps{})
		}()
		t.Cleanup(func() {
			stop()
			<-done
		})
		out = append(out, r)
	}
	for _, r := range out {
		r.await(t)
	}
	return out
}

// await waits until the node is ready.
func (r *running) await(t *testing.T) {
	t.Helper()
	poll.Ready(t, 30*time.Second, r.cfg.Name+" is ready", func() error {
		status, err := statusOf(t, r.url("/readyz"))
		if err == nil && status != 200 {
			err = fmt.Errorf("status %d", status)
		}
		return err
	})
}

func (r *running) url(path string) string { return "http://" + r.cfg.HTTP + path }

func statusOf(t *testing.T, url string) (int, error) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, resp.Body.Close()
}

// A node that is stopped leaves first: the others hold what it held, and go on without it.
func TestLeaveOnStop(t *testing.T) {
	t.Parallel()
	cfg := leavers(t, 3)
	nodes := []*Node{start(t, cfg[0]), start(t, cfg[1])}
	last := runs(t, cfg[2])[0]
	ready(t, nodes...)
	const keys = 60
	for i := range keys {
		if status, b := do(t, "PUT", last.url(fmt.Sprintf("/kv/b/k%d?w=2", i)), []byte("v")); status != 204 {
			t.Fatalf("%d %s", status, b)
		}
	}
	last.stop()
	if err := <-last.ended; err != nil {
		t.Fatalf("it has not left: %v", err)
	}
	for _, n := range nodes {
		if left := len(n.cluster.Ring().Members()); left != 2 || n.cluster.Epochs().Changing() {
			t.Fatalf("%s: %d members, changing: %v", n.cfg.Name, left, n.cluster.Epochs().Changing())
		}
		for i := range keys {
			url := fmt.Sprintf("http://%s/kv/b/k%d?r=2&sloppy=false", n.Addr(), i)
			if status, b := do(t, "GET", url, nil); status != 200 || string(b) != "v" {
				t.Fatalf("k%d at %s: %d %s", i, n.cfg.Name, status, b)
			}
		}
	}
}

// Without a majority nothing can be decided: the node ends as the member that it is, when its time is over.
func TestLeaveOnStopWithoutAMajority(t *testing.T) {
	t.Parallel()
	cfg := leavers(t, 3)
	cfg[2].LeaveTimeout = 2 * time.Second
	nodes := []*Node{start(t, cfg[0]), start(t, cfg[1])}
	last := runs(t, cfg[2])[0]
	ready(t, nodes...)
	for _, n := range nodes {
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
	}
	last.stop()
	err := <-last.ended
	want := "--leave-timeout (DUNLIN_LEAVE_TIMEOUT): this node is still a member after 2s, because its leave could not be decided"
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
		t.Fatalf("%v", err)
	}
	nodes = []*Node{start(t, cfg[0]), start(t, cfg[1]), start(t, cfg[2])}
	ready(t, nodes...)
	for _, n := range nodes {
		if got := len(n.cluster.Ring().Members()); got != 3 {
			t.Fatalf("%d members", got)
		}
	}
}

// Compose stops the other members first, and starts them only when this node has ended.
func TestLeaveOnStopEndsEarlyWithoutOtherMembers(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	cfg := leavers(t, 3)
	cfg[2].LeaveAlone = time.Second
	nodes := []*Node{start(t, cfg[0]), start(t, cfg[1])}
	last := runs(t, cfg[2])[0]
	ready(t, nodes...)
	for _, n := range nodes {
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
	}
	last.stop()
	if err := <-last.ended; err == nil || !strings.Contains(err.Error(), "--leave-alone-timeout") {
		t.Fatal(err)
	}
}

// With less members than N every key would have a replica less, so that a node does not go unasked. A node that never was
// a member just ends.
func TestLeaveOnStopMustStay(t *testing.T) {
	t.Parallel()
	cfg := leavers(t, 3)
	for i := range cfg[:2] {
		cfg[i].Seeds = cfg[i].Seeds[:2]
	}
	node := start(t, cfg[0])
	last := runs(t, cfg[1])[0]
	ready(t, node)
	last.stop()
	if err := <-last.ended; err == nil || !strings.Contains(err.Error(), "--leave-on-stop: this node stays a member: the cluster has 2 members, and n=2") {
		t.Fatalf("%v", err)
	}
	if got := node.cluster.Ring(); len(got.Members()) != 2 || got.Epoch() != 1 {
		t.Fatalf("%d members in epoch %d", len(got.Members()), got.Epoch())
	}
	stopped, stop := context.WithCancel(t.Context())
	stop()
	if err := RunWith(stopped, cfg[2], slog.New(slog.DiscardHandler), Deps{}); err != nil {
		t.Fatalf("a node that waits for founders: %v", err)
	}
}

// While a change is under way, two of three nodes are stopped, and each leaves when it is stopped. Keys have two replicas, so the
// one that gets its turn last stays a member.
func TestOfTwoNodesThatStopDuringAChangeOneStays(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	for i := range 2 { // the order differs
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			cfg := leavers(t, 3)
			for i := range cfg {
				cfg[i].LeaveTimeout = 5 * time.Second
			}
			stays := start(t, cfg[0])
			others := runs(t, cfg[1:]...)
			ready(t, stays)
			if status, b := do(t, "POST", others[0].url("/cluster/update/"+cfg[0].Name+"?weight=2"), nil); status != 202 {
				t.Fatalf("%d %s", status, b)
			}
			for _, n := range others {
				n.stop()
			}
			if a, b := <-others[0].ended, <-others[1].ended; a == nil && b == nil {
				t.Errorf("both have left: %d member is there, and keys have N=%d replicas", len(stays.cluster.Ring().Members()), cfg[0].N)
			}
		})
	}
}

// A node that leaves takes changes of buckets' properties that reach no other node, to the end: the client is told that they learn of them
// later. Then the node is gone, and nobody asks it any more.
func TestALeaverHandsOverWhatItAloneKnows(t *testing.T) {
	t.Parallel()
	var nodes []*Node
	for _, c := range settings(t, 4) {
		c.Partitions = 8
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	stay, leaver := nodes[:3], nodes[3]
	for _, n := range stay {
		n.buckets.Close() // it does not ask the leaver by chance
	}
	if status, b := do(t, "POST", fmt.Sprintf("http://%s/cluster/leave/%s", stay[0].Addr(), leaver.cfg.Name), nil); status/100 != 2 {
		t.Fatalf("leave: %d %s", status, b)
	}
	cut, cancel := context.WithCancel(t.Context())
	cancel()
	policy := buckets.LWW
	var changed []string
	poll.Eventually(t, time.Minute, "gone", func() error {
		if leaver.cluster.Gone() {
			return nil
		}
		if len(changed) == 100 { // on a slow machine each handover meets a new change, and the node would stay for ever
			return fmt.Errorf("waiting %v", leaver.cluster.Progress().Waiting)
		}
		name := fmt.Sprintf("b%d", len(changed))
		if missing, err := leaver.buckets.Set(cut, name, buckets.Patch{Conflict: &policy}); err != nil || !leaver.cluster.Gone() && len(missing) < len(stay) {
			t.Fatalf("missing %v, %v", missing, err)
		}
		changed = append(changed, name)
		return fmt.Errorf("waiting %v", leaver.cluster.Progress().Waiting)
	})
	for _, name := range changed[:len(changed)-1] { // the last one may come while the node ends
		if !slices.ContainsFunc(stay, func(n *Node) bool { return n.buckets.Get(name).LastWriteWins }) {
			t.Errorf("nobody who is left knows the change of %s, of %d", name, len(changed))
		}
	}
}
