package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/torture"
)

// Clients write with w=1 through a load balancer and read at once with r=1, while nodes are killed and frozen, the network is cut, and
// members come and go. With a session, no answer lacks what its client has written or was shown, unless it says so. Without one, some
// answers do. DUNLIN_TRIES is how often the clients with sessions try, at least.
func TestSessions(t *testing.T) {
	heavy(t)
	tries := 2000 // in one round
	if s := os.Getenv("DUNLIN_TRIES"); s != "" {
		var err error
		if tries, err = strconv.Atoi(s); err != nil {
			t.Fatalf("DUNLIN_TRIES=%s is no number", s)
		}
	}
	seed, began := tortureSeed(t), time.Now()
	s := newStorm(t, seed)
	s.calm = max(600, tries/100)
	clients := newBrowsers(seed, s.balancer.URL, 48, 8)
	defer clients.finish()
	s.tries = &clients.with.tries
	s.let(s.calm, 10*time.Minute)
	// Nodes that doubt every answer would pass, too. Without a fault they doubt none; how many tries meet the faults depends on the machine.
	if doubted := clients.with.others("fresh"); doubted > s.calm/100 {
		t.Errorf("before the first fault, %d answers did not count: %v", doubted, clients.with)
	}
	for s.tries.Load() < int64(tries) {
		s.round()
		t.Logf("%s: %v", clock(), clients.with)
	}
	clients.finish()
	t.Logf("seed %d, %.0f s: %v\nwith sessions: %v\nwithout: %v", seed, time.Since(began).Seconds(), s.done, clients.with, clients.without)
	report(t, seed, slices.Concat(clients.with.misses, torture.Deaths(s.text())))
	if s.done["cut"] > 0 && len(clients.without.misses) == 0 { // whole, the network may be faster than the clients
		t.Error("without sessions, nothing is missed either: the run shows nothing")
	}
	if doubted := clients.with.others("fresh"); int64(doubted) > s.tries.Load()/2 {
		t.Error("most tries had no answer that counts")
	}
}

// With curl and a file for its cookies, a client reads what it has written through any node, also while one is down.
func TestSessionsWithCurl(t *testing.T) {
	t.Parallel()
	need(t, "curl", installed("curl"))
	f := newFlock(t, 3)
	f.start(f.nodes...)
	f.ready(f.nodes...)
	b := newBalancer(t, f.nodes...)
	jar := filepath.Join(t.TempDir(), "jar")
	curl := func(args ...string) string {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), "curl", append([]string{"-sS", "--max-time", "20", "-b", jar, "-c", jar, "-w", " %{http_code}"}, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("curl %q: %v: %s", args, err, out)
		}
		return string(out)
	}
	for i := range 30 {
		if i == 20 {
			f.signal(f.nodes[2], syscall.SIGKILL)
		}
		value := strconv.Itoa(i)
		if got := curl("-X", "PUT", "-d", value, b.URL+"/kv/demo/comment?w=1&r=1&replace=true&session=true"); got != " 204" {
			if i >= 20 && strings.HasSuffix(got, " 503") {
				continue // the first write that meets the dead node
			}
			t.Fatalf("PUT %s: %s", value, got)
		}
		if got := curl(b.URL + "/kv/demo/comment?r=1"); got != value+" 200" {
			t.Fatalf("after PUT %s: %s", value, got)
		}
	}
}
