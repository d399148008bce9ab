package e2e

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// newHerd returns nodes with --heal-after. All are each other's seeds, but only the first ones are founders.
func newHerd(t *testing.T, founders, later int) *flock {
	f := newFlock(t, founders+later)
	for _, p := range f.nodes {
		for i := range p.env {
			for _, other := range f.nodes[founders:] {
				p.env[i] = strings.Replace(p.env[i], ","+other.name+"@", ",", 1)
			}
		}
		p.set("DUNLIN_HEAL_AFTER", "3s")
		p.set("DUNLIN_PARTITIONS", "64")
	}
	return f
}

// An autoscaler kills each machine, starts one with a new name, and waits only for /readyz. Each fill takes several seconds.
func TestAnAutoscalerReplacesAllMachines(t *testing.T) {
	tier.Heavy(t)
	for _, n := range []int{3, 5} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			f := newHerd(t, n, n)
			var urls []string
			for _, p := range f.nodes {
				p.set("DUNLIN_TRANSFER_RATE", "1MiB")
				urls = append(urls, p.url(""))
			}
			f.start(f.nodes[:n]...)
			f.ready(f.nodes[:n]...)
			expect(t, 202, "PUT", f.nodes[0].url("/buckets/locks"), `{"consistency":"strong"}`)
			written, noise := map[string]string{}, rand.NewChaCha8([32]byte{})
			write := func(via *process, keys, size int) {
				for range keys {
					path, value := fmt.Sprint("/kv/b/", len(written)), make([]byte, size)
					_, _ = noise.Read(value) // never fails
					expect(t, 204, "PUT", via.url(path), string(value))
					written[path] = string(value)
				}
			}
			write(f.nodes[0], 320, 32<<10)
			c, err := client.New(urls, client.Options{})
			if err != nil {
				t.Fatal(err)
			}
			lock, err := c.Bucket("locks").Lock(t.Context(), "leader", client.LockOptions{TTL: 15 * time.Second})
			if err != nil {
				t.Fatal(err)
			}
			for i, next := range f.nodes[n:] {
				f.signal(f.nodes[i], syscall.SIGKILL)
				f.start(next)
				f.ready(next)
				write(f.nodes[i+1], 20, 100)
			}
			for path, value := range written {
				if expect(t, 200, "GET", f.nodes[n].url(path+"?r=all"), "") != value {
					t.Errorf("%s has another value", path)
				}
			}
			if lost, err := lock.Context().Err(), lock.Unlock(t.Context()); lost != nil || err != nil {
				t.Errorf("the lock has not outlasted the machines: %v, %v", lost, err)
			}
		})
	}
}

func TestHealingWaitsForTheUpgrade(t *testing.T) {
	tier.Heavy(t)
	f := newHerd(t, 4, 0)
	older, dead := f.nodes[1], f.nodes[3]
	older.program = release(t, fifthRelease)
	f.start(f.nodes...)
	f.ready(f.nodes...)
	expect(t, 204, "PUT", dead.url("/kv/b/k"), "v")
	awaitStatus := func(text string) {
		poll.Eventually(t, time.Minute, text, func() error {
			if _, body, err := try(t.Context(), "GET", f.nodes[0].url("/cluster/healing"), ""); !strings.Contains(body, text) {
				return fmt.Errorf("%s %v", body, err)
			}
			return nil
		})
	}
	f.signal(dead, syscall.SIGKILL)
	awaitStatus("held for n4: --heal-after is not in effect on n2")
	f.signal(older, syscall.SIGTERM)
	older.program = ""
	f.start(older)
	awaitStatus(`"state":"on"`)

	f.signal(older, syscall.SIGTERM) // the record of the healing does not keep the node from going back
	older.program = release(t, fifthRelease)
	f.start(older)
	f.ready(older)
	expect(t, 200, "GET", older.url("/kv/b/k"), "")
}
