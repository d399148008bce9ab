package main

import (
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// A node goes on when the program that reads its log has ended, and when its terminal hangs up.
func TestServeOutlivesItsLogAndItsTerminal(t *testing.T) {
	dir, base := t.TempDir(), freeBase(t)
	port, _ := strconv.Atoi(base)
	addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(port+1))
	reader, log, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	_ = reader.Close()
	defer log.Close()
	node := exec.Command("dunlin", "serve", "--name", "n1", "--data", dir, "--http", addr)
	node.Stderr = log
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- node.Wait() }()
	t.Cleanup(func() { _ = node.Process.Kill() })
	answers := func() bool {
		select {
		case err := <-ended:
			t.Fatalf("the node ended: %v", err)
		default:
		}
		r, err := http.Get("http://" + addr + "/readyz")
		if err == nil {
			_ = r.Body.Close()
		}
		return err == nil
	}
	poll.Ready(t, patience, "the node without a log to answer", answers)
	if err := node.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	poll.Ready(t, patience, "the node without a terminal to answer", answers)
	if err := node.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err != nil || !exists(filepath.Join(dir, "stopped")) {
		t.Errorf("after a hang-up, SIGTERM did not stop the node cleanly: %v", err)
	}
}
