package main

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// patience is how long a test waits for what must come.
const patience = 30 * time.Second

// process is a dunlin command under test.
type process struct {
	*exec.Cmd
	in   io.WriteCloser
	done chan struct{}
	mu   sync.Mutex
	text bytes.Buffer // stdout and stderr
}

func (p *process) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.Write(b)
}

func (p *process) output() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.String()
}

// launch starts dunlin; it is killed when the test ends.
func launch(t *testing.T, env []string, args ...string) *process {
	t.Helper()
	p := &process{Cmd: exec.Command("dunlin", args...), done: make(chan struct{})}
	p.Env = append(os.Environ(), env...)
	p.Stdout, p.Stderr = p, p
	var err error
	if p.in, err = p.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = p.Wait()
		close(p.done)
	}()
	t.Cleanup(func() {
		_ = p.Process.Kill()
		<-p.done
	})
	return p
}

// says waits for a text in the output.
func (p *process) says(t *testing.T, text string) {
	t.Helper()
	poll.Eventually(t, patience, fmt.Sprintf("%q", text), func() bool {
		select {
		case <-p.done:
			if !strings.Contains(p.output(), text) {
				t.Fatalf("ended without saying %q:\n%s", text, p.output())
			}
		default:
		}
		return strings.Contains(p.output(), text)
	})
}

func (p *process) exits(t *testing.T, code int) {
	t.Helper()
	select {
	case <-p.done:
	case <-time.After(patience):
		poll.TimedOut(t, "does not end:\n%s", p.output())
	}
	if got := p.ProcessState.ExitCode(); got != code {
		t.Fatalf("exit code %d, want %d:\n%s", got, code, p.output())
	}
}

func freeBase(t *testing.T) string {
	t.Helper()
	for range 100 {
		base := 20000 + rand.IntN(1200)*10
		free := true
		for i := 1; i <= 4; i++ {
			free = free && portIsFree(base+i) && portIsFree(base+100+i) && portIsFree(base+200+i)
		}
		if free {
			return strconv.Itoa(base)
		}
	}
	t.Fatal("no free ports")
	return ""
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func portIsFree(port int) bool {
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	l, err := net.Listen("tcp", address)
	if err != nil {
		return false
	}
	defer l.Close()
	u, err := net.ListenPacket("udp", address)
	return err == nil && u.Close() == nil
}
