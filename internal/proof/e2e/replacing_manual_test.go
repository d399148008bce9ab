package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/dev/fleet"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// TestManualOfReplacing follows docs/replacing.md. The new machine has other addresses, while the seeds still name the old one.
func TestManualOfReplacing(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	const page, keys = "docs/replacing.md", 50
	transcript, _, _ := strings.Cut(readPage(t, page), "\n## Rehearse it\n")
	steps := stepsOf(page, transcript)
	if len(steps) != 4 {
		t.Fatalf("the page has %d commands, want one for each of its four steps", len(steps))
	}
	f := newFlock(t, 3)
	n1, n3 := f.nodes[0], f.nodes[2]
	f.start(f.nodes...)
	f.ready(f.nodes...)
	for i := range keys {
		expect(t, 204, "PUT", n1.url(fmt.Sprintf("/kv/b/k%d?w=3", i)), "v")
	}
	dunlin := commandsAt(t, n1)
	f.signal(n3, syscall.SIGKILL)
	followReplacement(t, steps[:1], dunlin)

	host := fleet.Loopback()
	ports, err := fleet.FreePorts(host, 3)
	if err != nil {
		t.Fatal(err)
	}
	n3.http, n3.dir = fmt.Sprintf("%s:%d", host, ports[0]), filepath.Join(t.TempDir(), "n3")
	n3.env = append(n3.env, "DUNLIN_DATA="+n3.dir, "DUNLIN_HTTP="+n3.http,
		fmt.Sprintf("DUNLIN_RPC=%s:%d", host, ports[1]), fmt.Sprintf("DUNLIN_GOSSIP=%s:%d", host, ports[2]))
	f.start(n3)
	followReplacement(t, steps[1:], dunlin)

	f.signal(n1, syscall.SIGKILL)
	f.signal(f.nodes[1], syscall.SIGKILL)
	for i := range keys {
		expect(t, 200, "GET", n3.url(fmt.Sprintf("/kv/b/k%d?r=1", i)), "")
	}
}

// commandsAt returns a function that runs a command with the URL of p, and returns what the command prints.
func commandsAt(t *testing.T, p *process) func(args []string) (string, error) {
	return func(args []string) (string, error) {
		code, out, errs := run(t, []string{"DUNLIN_URL=" + p.url("")}, args...)
		if code != 0 {
			return "", fmt.Errorf("exit code %d: %s%s", code, out, errs)
		}
		return out, nil
	}
}

// followReplacement compares what each command prints with the page. It repeats a status until that is as the page shows.
func followReplacement(t *testing.T, steps []step, dunlin func(args []string) (string, error)) {
	t.Helper()
	for _, s := range steps {
		var limit time.Duration
		if s.command == "dunlin status" {
			limit = time.Minute
		}
		poll.Eventually(t, limit, "as "+s.where+" says", func() error {
			got, err := dunlin(strings.Fields(s.command)[1:])
			if err == nil {
				err = differs(s.answer, got)
			}
			return err
		})
	}
}
