package e2e

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// n3 dies, and n4 starts. The operator runs the command that status names. When the command has ended, n4 alone has all keys.
func TestReplaceWithAnotherName(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	for _, c := range []struct {
		name, sign string // status shows the sign when n4 is in the state to test
		env        []string
		restart    bool
	}{
		{name: "admitted", sign: "does not answer: start it, or give it up"},
		{name: "spare", sign: "waits as a spare", env: []string{"DUNLIN_HEAL_AFTER=1h"}},
		{name: "survivor restarted", sign: "the join of n4 waits for n3", restart: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			const command, keys = "replace n3 --with n4", 50
			f := threeFoundersAndN4(t, c.env...)
			n1, n2, n3, n4 := f.nodes[0], f.nodes[1], f.nodes[2], f.nodes[3]
			for i := range keys {
				expect(t, 204, "PUT", n1.url(fmt.Sprintf("/kv/b/k%d?w=3", i)), "v")
			}
			f.signal(n3, syscall.SIGKILL)
			if c.restart {
				f.signal(n2, syscall.SIGKILL)
				f.start(n2)
				f.ready(n2)
			}
			f.start(n4)

			dunlin := commandsAt(t, n1)
			poll.Eventually(t, time.Minute, "the command in the status", func() error {
				out, err := dunlin([]string{"status"})
				if !strings.Contains(out, "not alive: n3\n") || !strings.Contains(out, c.sign) || !strings.Contains(out, command) {
					return fmt.Errorf("%s%v", out, err)
				}
				return nil
			})
			if _, err := dunlin(strings.Fields("replace n3 --yes")); err == nil || !strings.Contains(err.Error(), command) {
				t.Fatalf("without --with: %v", err)
			}
			for _, line := range []string{"plan " + command, command + " --yes"} {
				if _, err := dunlin(strings.Fields(line)); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := dunlin(strings.Fields(command + " --yes")); err == nil || !strings.Contains(err.Error(), "removed already") {
				t.Errorf("the second time: %v", err)
			}
			f.signal(n1, syscall.SIGKILL)
			f.signal(n2, syscall.SIGKILL)
			for i := range keys {
				expect(t, 200, "GET", n4.url(fmt.Sprintf("/kv/b/k%d?r=1", i)), "")
			}
		})
	}
}

// n4 has other partitions, and its only seed is n2. The operator asks n1, which gossip has not told of that setting.
func TestReplaceWithChecksThePartitions(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	f := threeFoundersAndN4(t)
	n4, dunlin := f.nodes[3], commandsAt(t, f.nodes[0])
	shown := func(text string) {
		poll.Eventually(t, time.Minute, text, func() error {
			if out, err := dunlin([]string{"status"}); !strings.Contains(out, text) {
				return fmt.Errorf("%s%v", out, err)
			}
			return nil
		})
	}
	f.signal(f.nodes[2], syscall.SIGKILL)
	shown("not alive: n3")
	for _, v := range f.nodes[1].env {
		if address, found := strings.CutPrefix(v, "DUNLIN_GOSSIP="); found {
			n4.env = append(n4.env, "DUNLIN_SEEDS="+address, "DUNLIN_PARTITIONS=64")
		}
	}
	f.start(n4)
	shown("not ready: n4")
	if _, err := dunlin(strings.Fields("plan replace n3 --with n4")); err == nil || !strings.Contains(err.Error(), "--partitions 1024") {
		t.Errorf("the plan: %v", err)
	}
}

// threeFoundersAndN4 starts n1 to n3, and prepares n4. All nodes get the variables env.
func threeFoundersAndN4(t *testing.T, env ...string) *flock {
	f := newFlock(t, 4)
	for _, p := range f.nodes {
		i := slices.IndexFunc(p.env, func(v string) bool { return strings.HasPrefix(v, "DUNLIN_SEEDS=") })
		p.env[i], _, _ = strings.Cut(p.env[i], ",n4@")
		p.env = append(p.env, env...)
	}
	f.start(f.nodes[:3]...)
	f.ready(f.nodes[:3]...)
	return f
}
