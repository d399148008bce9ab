package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// loadFile writes n records and returns the file's path.
func loadFile(t *testing.T, n int) string {
	t.Helper()
	var b bytes.Buffer
	for i := range n {
		fmt.Fprintf(&b, "{\"key\":\"k%03d\",\"value\":\"v%d\"}\n", i, i)
	}
	path := filepath.Join(t.TempDir(), "data.ndjson")
	if err := os.WriteFile(path, b.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// interruptedLoad starts a load of 1500 records that comes to a stand behind
// the 300th write, ends it with sig, and lets a second one finish.
func interruptedLoad(t *testing.T, sig syscall.Signal) (first, second *process, fake *fakeCluster, path string) {
	t.Helper()
	fake = newFakeCluster()
	fake.stall, fake.stallAt = make(chan struct{}), 300
	server := httptest.NewServer(fake)
	t.Cleanup(server.Close)
	path = loadFile(t, 1500)
	args := []string{"load", path, "--bucket", "b", "--url", server.URL, "--concurrency", "1", "--acked", path + ".acked"}
	first = launch(t, nil, args...)
	poll.Eventually(t, patience, "300 writes", func() bool {
		fake.mu.Lock()
		defer fake.mu.Unlock()
		return fake.writes > 300
	})
	if sig == syscall.SIGKILL { // what is to survive must have been saved
		poll.Eventually(t, patience, "a saved state", func() bool {
			var st struct{ Through int }
			return json.Unmarshal([]byte(readFile(t, path+".dunlin-load")), &st) == nil && st.Through > 0
		})
	}
	_ = first.Process.Signal(sig)
	if sig != syscall.SIGKILL {
		poll.Eventually(t, patience, "the interrupt", func() bool { return strings.Contains(first.output(), "interrupted, waiting") })
		close(fake.stall)
	}
	<-first.done
	fake.mu.Lock()
	fake.stall = nil
	fake.mu.Unlock()
	second = launch(t, nil, args...)
	second.exits(t, 0)
	return first, second, fake, path
}

func TestLoadGoesOnAfterAnInterrupt(t *testing.T) {
	first, second, fake, path := interruptedLoad(t, syscall.SIGINT)
	first.exits(t, 1)
	if out := first.output(); !strings.Contains(out, "interrupted; progress is saved in "+path+".dunlin-load, the same command goes on") {
		t.Errorf("the first says: %s", out)
	}
	if !strings.Contains(second.output(), "going on with an import") {
		t.Errorf("the second says: %s", second.output())
	}
	if fake.writes != 1500 {
		t.Errorf("%d writes for 1500 records: some were written again, or never", fake.writes)
	}
	checkLoaded(t, fake, path, 1500)
}

func TestLoadGoesOnAfterAKill(t *testing.T) {
	_, second, fake, path := interruptedLoad(t, syscall.SIGKILL)
	if !strings.Contains(second.output(), "going on with an import") {
		t.Errorf("the second says: %s", second.output())
	}
	checkLoaded(t, fake, path, 1500)
}

// checkLoaded checks that every record is there once, and acknowledged.
func checkLoaded(t *testing.T, fake *fakeCluster, path string, n int) {
	t.Helper()
	acked := readFile(t, path+".acked")
	for i := range n {
		key := fmt.Sprintf("k%03d", i)
		if got := fake.keys["b/"+key]; len(got) != 1 || got[0].text != fmt.Sprintf("v%d", i) {
			t.Errorf("%s is %v", key, got)
		}
		if !strings.Contains(acked, `{"key":"`+key+`","node":"fake"`) {
			t.Errorf("%s is not in the list of acknowledged keys", key)
		}
	}
}

func TestLoadStopsWhenTheClusterTakesNothing(t *testing.T) {
	fake := newFakeCluster()
	fake.fail = 1 << 30
	server := httptest.NewServer(fake)
	defer server.Close()
	path := loadFile(t, 3)
	p := launch(t, nil, "load", path, "--bucket", "b", "--url", server.URL, "--give-up", "1s")
	p.exits(t, 1)
	if out := p.output(); !strings.Contains(out, "not acknowledged within 1s (--give-up)") || !strings.Contains(out, "no quorum") || !strings.Contains(out, "the same command goes on") {
		t.Errorf("it says: %s", out)
	}
	fake.mu.Lock()
	fake.fail = 0
	fake.mu.Unlock()
	p = launch(t, nil, "load", path, "--bucket", "b", "--url", server.URL)
	p.exits(t, 0)
	if len(fake.keys) != 3 {
		t.Errorf("%d keys", len(fake.keys))
	}
}

// dunlin load keeps a connection for each write under way, also where the environment has the cluster's secret. A client that
// closed and opened connections all the time would use up the ports of the machine.
func TestLoadKeepsItsConnections(t *testing.T) {
	for _, secret := range []string{"", "a secret of some length"} {
		t.Setenv("DUNLIN_SECRET", secret)
		const writes = 160
		var opened atomic.Int64
		arrived, leave := make(chan struct{}), make(chan struct{})
		node := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet {
				fmt.Fprint(w, `{"cluster_id":"c"}`)
				return
			}
			arrived <- struct{}{}
			<-leave
		}))
		node.Config.ConnState = func(_ net.Conn, s http.ConnState) {
			if s == http.StateNew {
				opened.Add(1)
			}
		}
		node.Start()
		l := &loader{cmd: &loadCmd{nodes: nodes{URL: []string{node.URL}}, Concurrency: writes, GiveUp: time.Minute}, s: &streams{err: io.Discard}}
		c, _, err := l.connect(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for range 3 {
			var all sync.WaitGroup
			for i := range writes {
				all.Go(func() {
					if _, err := c.Bucket("b").Put(t.Context(), fmt.Sprint(i), nil, client.Write{}); err != nil {
						t.Error(err)
					}
				})
			}
			for range writes {
				<-arrived
			}
			for range writes {
				leave <- struct{}{}
			}
			all.Wait()
		}
		c.Close()
		node.Close()
		if n := opened.Load(); n > writes+writes/4 {
			t.Errorf("with secret %q: %d connections for %d writes at once", secret, n, writes)
		}
	}
}

// A user of one bucket sees no ring. The progress of its load belongs to the cluster all the same, whichever node it asks next time.
func TestLoadKnowsTheClusterOfAUser(t *testing.T) {
	for answer, want := range map[string]string{`{"cluster_id":"c"}`: "c", `{}`: ""} { // an earlier release does not say it
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/cluster/ring" {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			fmt.Fprint(w, answer)
		}))
		l := &loader{cmd: &loadCmd{nodes: nodes{URL: []string{node.URL}, Token: "dnl_x"}, Bucket: "b", Concurrency: 1, GiveUp: time.Minute}, s: &streams{err: io.Discard}}
		if want == "" {
			want = node.URL
		}
		c, id, err := l.connect(t.Context())
		if err != nil || id != want {
			t.Errorf("%s: cluster %q, %v; want %q", answer, id, err, want)
		}
		c.Close()
		node.Close()
	}
}

func TestLoadWithTheFileBeforeTheBucket(t *testing.T) {
	t.Chdir(t.TempDir())
	const advice = "the bucket comes first"
	if out := expectRun(t, 1, "no such file", "import", "shop.jsonl", "shop"); strings.Contains(out, advice) {
		t.Errorf("neither argument is a file: %s", out)
	}
	if err := os.WriteFile("shop.jsonl", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	expectRun(t, 1, advice, "import", "shop.jsonl", "shop")
}
