package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// An operator secures a running cluster of the first release, which has no secret, while clients work, as the manual says: three times
// all nodes are restarted one after the other, then clients get a token, and all nodes are restarted once more to require it. No request
// fails, and nothing is lost.
func TestSecuringARunningCluster(t *testing.T) {
	heavy(t)
	const secret = "a secret of the cluster"
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	older := release(t, firstRelease)
	f := newFlock(t, 3)
	settings := map[*process][]string{}
	for _, p := range f.nodes {
		p.program, settings[p] = older, slices.Clone(p.env)
	}
	f.start(f.nodes...)
	f.ready(f.nodes...)
	u := startUpgrade(f, firstRelease, f.nodes...)
	u.work("all nodes run the release")
	for step, more := range [][]string{
		{"DUNLIN_SECRET_ACCEPT=" + secret},
		{"DUNLIN_SECRET=" + secret, "DUNLIN_SECRET_ACCEPT=none"},
		{"DUNLIN_SECRET_FILE=" + file},
	} {
		for i, p := range f.nodes {
			p.env = slices.Concat(settings[p], more)
			u.replace(p, binary)
			if step < 2 { // the nodes that are still one step behind
				u.awaitWeakLinks(p, len(f.nodes)-1-i)
			}
		}
		for _, p := range f.nodes {
			u.awaitWeakLinks(p, 0)
		}
	}
	u.requireTokens(file)
	u.judge()
}

// requireTokens gives all clients a token, sees that nobody comes without one any more, and closes the nodes.
func (u *upgrade) requireTokens(secret string) {
	u.t.Helper()
	command := exec.Command(binary, "user", "add", "clients", "--admin", "--url", u.nodes[0].url(""))
	command.Env = append(os.Environ(), "DUNLIN_SECRET_FILE="+secret)
	token, err := command.Output()
	if err != nil {
		u.t.Fatalf("%v: %v", command, err)
	}
	for _, p := range u.nodes {
		p.user.Store("clients:" + strings.TrimSpace(string(token)) + "@")
	}
	u.work("clients have a token") // the last request without one is over
	before := u.anonymous()
	u.work("clients send their token")
	if now := u.anonymous(); now != before || !strings.Contains(now, u.nodes[2].name) {
		u.t.Errorf("requests without a token: %s, and before: %s", now, before)
	}
	for _, p := range u.nodes {
		p.env = append(p.env, "DUNLIN_ACCESS=required")
		u.replace(p, binary)
		if status, body, err := try(u.t.Context(), "GET", "http://"+p.http+"/kv/workload/k000", ""); err != nil || status != 401 {
			u.t.Errorf("without a token: %d %s, %v", status, body, err)
		}
	}
}

// anonymous is what all nodes have counted of requests without credentials.
func (u *upgrade) anonymous() (counts string) {
	u.t.Helper()
	for _, p := range u.nodes {
		for line := range strings.Lines(expect(u.t, 200, "GET", p.url("/metrics"), "")) {
			if strings.HasPrefix(line, "dunlin_http_anonymous_total") {
				counts += p.name + " " + strings.TrimSpace(line) + "; "
			}
		}
	}
	return counts
}

// awaitWeakLinks waits until a node counts as many others that do not encrypt, or do not use its secret.
func (u *upgrade) awaitWeakLinks(p *process, nodes int) {
	u.t.Helper()
	line := fmt.Sprintf("\ndunlin_cluster_weak_links %d\n", nodes)
	poll.Eventually(u.t, time.Minute, fmt.Sprintf("%s has %d weak links", p.name, nodes), func() error {
		_, metrics, err := try(u.t.Context(), "GET", p.url("/metrics"), "")
		if err == nil && !strings.Contains(metrics, line) {
			err = fmt.Errorf("it does not say%s", line)
		}
		return err
	})
}
