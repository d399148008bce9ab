package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/dircopy"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// setApart gives a node a secret of its own, and deletes some files of its state, as the manual says.
func setApart(t *testing.T, p *process, files ...string) {
	t.Helper()
	p.set("DUNLIN_SECRET", "the secret of the staging system")
	for _, name := range files {
		if err := os.RemoveAll(filepath.Join(p.dir, "state", name)); err != nil {
			t.Fatal(err)
		}
	}
}

// Snapshots of running nodes start with seeds of their own. They stay silent until the operator makes them a cluster of their own.
func TestSnapshotsStartBesideTheirOriginals(t *testing.T) {
	tier.Heavy(t)
	for _, program := range []string{"this", "released"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			originals, copies := newFlock(t, 3), newFlock(t, 3)
			for _, p := range originals.nodes {
				if program == "released" {
					p.program = release(t, released)
				}
			}
			originals.start(originals.nodes...)
			originals.ready(originals.nodes...)
			expect(t, 204, "PUT", originals.nodes[0].url("/kv/b/old?w=3"), "v")
			for i, p := range originals.nodes {
				poll.Eventually(t, time.Minute, "the node has stored its peers", func() error {
					_, err := os.Stat(filepath.Join(p.dir, "state", "capabilities"))
					return err
				})
				if err := dircopy.Dir(p.dir, copies.nodes[i].dir); err != nil {
					t.Fatal(err)
				}
			}
			copies.start(copies.nodes...)
			for _, p := range copies.nodes {
				copies.saysNotReady(p, "stays silent", "state/behind")
				expect(t, 503, "PUT", p.url("/kv/b/k?w=1"), "v")
				copies.signal(p, syscall.SIGTERM)
				setApart(t, p, "seen", "frames", "behind")
			}
			copies.start(copies.nodes...)
			copies.ready(copies.nodes...)
			expect(t, 200, "GET", copies.nodes[0].url("/kv/b/old"), "")
			expect(t, 204, "DELETE", copies.nodes[0].url("/kv/b/old"), "")
			for _, p := range originals.nodes {
				expect(t, 200, "GET", p.url("/kv/b/old?r=3"), "")
			}
		})
	}
}

func TestARemovedNodeStaysOutAndItsDataCanBeRead(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	f := newFlock(t, 3)
	n1, n2, n3 := f.nodes[0], f.nodes[1], f.nodes[2]
	f.start(f.nodes...)
	f.ready(f.nodes...)
	expect(t, 204, "PUT", n1.url("/kv/b/k?w=3"), "v")
	f.signal(n3, syscall.SIGTERM)
	poll.Eventually(t, time.Minute, "n3 is removed", func() error {
		_, err := commandsAt(t, n1)(strings.Fields("remove n3 --yes"))
		return err
	})
	f.start(n3)
	f.saysNotReady(n3, "removed from the cluster")
	for _, p := range []*process{n3, n2, n1} {
		f.signal(p, syscall.SIGTERM)
	}
	f.start(n3)
	f.saysNotReady(n3, "removed from the cluster")
	expect(t, 503, "PUT", n3.url("/kv/b/k?w=1"), "v")

	f.signal(n3, syscall.SIGTERM)
	setApart(t, n3, "behind")
	f.start(f.nodes...)
	poll.Eventually(t, time.Minute, "the former member shows its key", func() bool {
		status, body, _ := try(t.Context(), "GET", n3.url("/kv/b/k?r=1"), "")
		return status == 200 && body == "v"
	})
}

// By default, a command asks the node of its own machine.
func TestLeaveAskedAtTheLeavingNode(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	f := newFlock(t, 4)
	f.start(f.nodes...)
	f.ready(f.nodes...)
	if out, err := commandsAt(t, f.nodes[3])(strings.Fields("leave n4 --yes")); err != nil || !strings.Contains(out, "done: epoch 2") {
		t.Fatal(out, err)
	}
}
