package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// pidOf reads the pid of a node from dev's table.
func pidOf(t *testing.T, p *process, name string) int {
	t.Helper()
	m := regexp.MustCompile(`(?m)^` + name + ` +http\S+ +(\d+) `).FindStringSubmatch(p.output())
	if m == nil {
		t.Fatalf("no pid of %s in:\n%s", name, p.output())
	}
	pid, _ := strconv.Atoi(m[1])
	return pid
}

func TestDevRunsRestartsAndStopsNodes(t *testing.T) {
	dir, base := filepath.Join(t.TempDir(), "flock"), freeBase(t)
	p := launch(t, []string{"DUNLIN_NAME=leaked", "DUNLIN_ODD=leaked"}, "dev", "--dir", dir, "--port-base", base)
	p.says(t, "Ctrl-C stops all")
	for i := 1; i <= 3; i++ {
		started := readFile(t, filepath.Join(dir, fmt.Sprintf("n%d", i), "starts"))
		if !strings.Contains(started, "variables []") || strings.Count(started, "@127.0.0.1:") != 3 {
			t.Errorf("n%d was started with: %s", i, started)
		}
	}
	first := "http://127.0.0.1:" + base[:len(base)-1] + "1"
	for _, want := range []string{"curl -i -X PUT -d 'hello' '" + first + "/kv/demo/greeting?w=3'", "greeting?r=1'", "greeting?r=2'"} {
		if !strings.Contains(p.output(), want) {
			t.Errorf("no %q in:\n%s", want, p.output())
		}
	}

	second := launch(t, nil, "dev", "--dir", dir, "--port-base", base)
	second.exits(t, 1)
	if out := second.output(); !strings.Contains(out, "a dunlin dev (pid "+strconv.Itoa(p.Process.Pid)+") runs in") || strings.Count(out, "\n") != 1 {
		t.Errorf("a second dev says: %s", out)
	}

	_ = syscall.Kill(pidOf(t, p, "n2"), syscall.SIGKILL)
	p.says(t, "n2 ended: signal: killed. Type n2 and Enter")
	fmt.Fprintln(p.in, "n2")
	p.says(t, "n2 is ready again")
	fmt.Fprintln(p.in, "n1")
	p.says(t, "n1 is running, pid")
	fmt.Fprintln(p.in, "n4")
	p.says(t, `no node is named "n4"; there are n1 to n3`)
	if n := strings.Count(readFile(t, filepath.Join(dir, "n2", "starts")), "\n"); n != 2 {
		t.Errorf("n2 was started %d times", n)
	}

	_ = p.Process.Signal(syscall.SIGINT)
	p.exits(t, 0)
	for i := 1; i <= 3; i++ {
		if !exists(filepath.Join(dir, fmt.Sprintf("n%d", i), "stopped")) {
			t.Errorf("n%d did not stop by itself", i)
		}
	}

	p = launch(t, nil, "dev", "--dir", dir, "--port-base", base, "--nodes", "2")
	p.exits(t, 1)
	if !strings.Contains(p.output(), "--nodes: the cluster in "+dir+" has 3 nodes") {
		t.Errorf("with other --nodes it says: %s", p.output())
	}
	for _, args := range [][]string{{"--nodes", "4"}, nil} { // one more joins, and stays
		p = launch(t, nil, append([]string{"dev", "--dir", dir, "--port-base", base}, args...)...)
		p.says(t, "Ctrl-C stops all")
		_ = p.Process.Signal(syscall.SIGINT)
		p.exits(t, 0)
	}
	if started := readFile(t, filepath.Join(dir, "n4", "starts")); strings.Count(started, "\n") != 2 || strings.Count(started, "@") != 6 || strings.Contains(started, "n4@") {
		t.Errorf("n4 was started with: %s", started)
	}
	p = launch(t, nil, "dev", "--dir", dir, "--port-base", base, "--nodes", "2", "--fresh")
	p.says(t, "Ctrl-C stops all")
	if exists(filepath.Join(dir, "n3")) || strings.Count(readFile(t, filepath.Join(dir, "n2", "starts")), "\n") != 1 {
		t.Error("--fresh left the old data")
	}
	_ = p.Process.Signal(syscall.SIGTERM)
	p.exits(t, 0)
}

func TestNodesEndWhenDevIsKilled(t *testing.T) {
	dir, base := t.TempDir(), freeBase(t)
	p := launch(t, nil, "dev", "--dir", dir, "--port-base", base, "--nodes", "2")
	p.says(t, "Ctrl-C stops all")
	_ = p.Process.Kill()
	<-p.done
	for _, n := range []string{"n1", "n2"} {
		poll.Eventually(t, patience, n+" to stop", func() bool { return exists(filepath.Join(dir, n, "stopped")) })
	}
	p = launch(t, nil, "dev", "--dir", dir, "--port-base", base, "--nodes", "2")
	p.says(t, "Ctrl-C stops all")
	_ = p.Process.Signal(syscall.SIGINT)
	p.exits(t, 0)
}

func TestDevRefusesABusyPortAndHarmsNothing(t *testing.T) {
	dir, base := t.TempDir(), freeBase(t)
	p := launch(t, nil, "dev", "--dir", dir, "--port-base", base, "--nodes", "2")
	p.says(t, "Ctrl-C stops all")
	_ = p.Process.Signal(syscall.SIGINT)
	p.exits(t, 0)

	n, _ := strconv.Atoi(base)
	l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(n+102)))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	p = launch(t, nil, "dev", "--dir", dir, "--port-base", base, "--nodes", "2", "--fresh")
	p.exits(t, 1)
	if out := p.output(); !strings.Contains(out, "(RPC of n2) cannot be used: address already in use; stop what listens there or give another --port-base") || strings.Count(out, "\n") != 1 {
		t.Errorf("it says: %s", out)
	}
	if !exists(filepath.Join(dir, "n1", "starts")) {
		t.Error("the data is gone")
	}
}

func TestDevTellsWhyANodeDoesNotStartAndLeavesNone(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "dunlin-dev.json"), []byte(`{"format":1,"nodes":2}`), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(dir, "n2"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "n2", "fail"), []byte("of another cluster"), 0o644); err != nil {
		t.Fatal(err)
	}
	p := launch(t, nil, "dev", "--dir", dir, "--nodes", "2", "--port-base", freeBase(t))
	p.exits(t, 1)
	if !strings.Contains(p.output(), "n2 ended at its start: exit status 1: dunlin: --data (DUNLIN_DATA): of another cluster (log: "+dir) {
		t.Errorf("it says: %s", p.output())
	}
	if !strings.Contains(p.output(), "all nodes have stopped") {
		t.Errorf("n1 was not stopped: %s", p.output())
	}
}
