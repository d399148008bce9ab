package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

func TestHellosOfMembersAreAccepted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, n := w.abc()
		w.awaitWhole(time.Minute, n...)
		for _, x := range n {
			for _, y := range n {
				if err := x.Verify(y.cfg.Self, y.Hello()); err != nil {
					t.Fatalf("%s refuses %s: %v", x.cfg.Name, y.cfg.Name, err)
				}
			}
		}
		if err := n[0].Verify(nodeID("b"), n[2].Hello()); err == nil {
			t.Fatal("c passes for b")
		}
		// Ten restarts, only the last of which a sees, are no rollback.
		n[1].Kill()
		for range 10 {
			if _, err := New(cfgs[1]); err != nil {
				t.Fatal(err)
			}
		}
		b := w.start(cfgs[1], addrOf(2))
		w.awaitWhole(time.Minute, n[0], b)
		if err := n[0].Verify(nodeID("b"), b.Hello()); err != nil {
			t.Fatal(err)
		}
	})
}

func TestARestoredDirectoryIsRefusedAndStopsServing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, n := w.abc()
		n[1].Kill()
		backup := cfgs[1].State.(*memState).copy()
		b := w.start(cfgs[1], addrOf(2))
		if err := n[0].Verify(nodeID("b"), b.Hello()); err != nil {
			t.Fatal(err)
		}
		b.Kill()
		n[0].Kill()
		time.Sleep(time.Minute)

		// a restarts too: what it has seen of b is on disk.
		n[0] = w.start(cfgs[0], addrOf(1))
		cfgs[1].State = backup
		restored, err := New(cfgs[1])
		if err != nil {
			t.Fatal(err)
		}
		err = n[0].Verify(nodeID("b"), restored.Hello())
		if !errors.Is(err, ErrRolledBack) || !strings.HasPrefix(err.Error(), RolledBack) {
			t.Fatalf("a restored directory: %v", err)
		}
		restored.Refused(nodeID("a"), "hello refused: "+err.Error())
		if err := restored.Ready(); err == nil || !strings.Contains(err.Error(), RolledBack) {
			t.Fatalf("ready: %v", err)
		}
	})
}

func TestARestoredDirectoryIsSeenByGossipAlone(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, n := w.abc()
		n[1].Kill()
		backup := cfgs[1].State.(*memState).copy()
		b := w.start(cfgs[1], addrOf(2))
		poll.Eventually(w.t, time.Minute, "the others have heard of the later start", func() bool {
			return startHeard(n[0], "b") == b.start && startHeard(n[2], "b") == b.start
		})
		b.Kill()
		cfgs[1].State = backup // restored at once: the others still list the later start
		restored := w.start(cfgs[1], addrOf(2))
		w.awaitText(time.Minute, restored, RolledBack)
		if n[0].Ready() != nil {
			t.Fatal(n[0].Ready())
		}
	})
}

func TestAStartIDIsOnDiskBeforeTheHelloIsAccepted(t *testing.T) {
	w := &world{t: t}
	acfg, bcfg := w.config("a", ""), w.config("b", "")
	a, err := New(acfg)
	if err != nil {
		t.Fatal(err)
	}
	b, err := New(bcfg)
	if err != nil {
		t.Fatal(err)
	}
	disk := acfg.State.(*memState)
	disk.broken = keySeen
	if err := a.Verify(nodeID("b"), b.Hello()); err == nil || !strings.Contains(err.Error(), "disk is full") {
		t.Fatalf("accepted without a record: %v", err)
	}
	disk.broken = ""
	for range 2 {
		if err := a.Verify(nodeID("b"), b.Hello()); err != nil {
			t.Fatal(err)
		}
	}
	if disk.saved(keySeen) != 1 {
		t.Fatalf("%d writes for one start id", disk.saved(keySeen))
	}
	seen, err := decodeSeen(disk.files[keySeen])
	if err != nil || seen[nodeID("b")] != b.start {
		t.Fatalf("on disk: %v, %v", seen, err)
	}
}

func TestStartsKeepTheLastThousand(t *testing.T) {
	w := &world{t: t}
	cfg := w.config("a", "")
	many := make([]uint64, maxStarts)
	for i := range many {
		many[i] = uint64(i + 1)
	}
	cfg.State.(*memState).files[keyStarts] = encodeStarts(many)
	a, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	h, err := decodeHello(a.Hello())
	if err != nil {
		t.Fatal(err)
	}
	if len(h.Starts) != maxStarts || h.Starts[0] != 2 || h.Starts[maxStarts-1] != a.start || len(a.Hello()) > 10_000 {
		t.Fatalf("%d starts from %d, hello of %d bytes", len(h.Starts), h.Starts[0], len(a.Hello()))
	}
	onDisk, err := decodeStarts(cfg.State.(*memState).files[keyStarts])
	if err != nil || !slices.Equal(onDisk, h.Starts) {
		t.Fatalf("disk and hello differ: %v", err)
	}
}

func TestHelloOfAnotherClusterNameIsRefused(t *testing.T) {
	w := &world{t: t}
	a, err := New(w.config("a", ""))
	if err != nil {
		t.Fatal(err)
	}
	h := &hello{ID: nodeID("b"), Cluster: "other", Starts: []uint64{1}}
	if err := a.Verify(nodeID("b"), h.encode()); !errors.Is(err, ErrOtherCluster) {
		t.Fatal(err)
	}
	if err := a.Verify(ring.NodeID{1}, []byte("garbage")); err == nil {
		t.Fatal("garbage accepted")
	}
}

func TestOtherRefusalsDoNotStopANode(t *testing.T) {
	w := &world{t: t}
	a, err := New(w.config("a", ""))
	if err != nil {
		t.Fatal(err)
	}
	a.Refused(nodeID("b"), "overloaded")
	if got := a.Ready(); got == nil || strings.Contains(got.Error(), "overloaded") {
		t.Fatal(got)
	}
}

// startHeard is the start id that a node's view shows for another.
func startHeard(c *Cluster, name string) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.peers[nodeID(name)]; p != nil {
		return p.meta.Start
	}
	return 0
}

// Nodes are stopped and copied one after another, so that the later copies know of later starts. All copies are put back.
func TestCopiesOfDifferentMomentsArePutBackTogether(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.abc()
		copies := make([]*memState, len(nodes))
		for i := range nodes {
			w.awaitVoters(nodes...)
			w.stop(nodes[i])
			w.markDead(nodes[i])
			copies[i] = cfgs[i].State.(*memState).copy()
			cfgs[i].Fresh = false
			nodes[i] = w.start(cfgs[i], addrOf(i+1))
			w.awaitWhole(time.Minute, nodes...)
		}
		w.awaitVoters(nodes...)
		putBack := func(without ...string) {
			for i := range nodes {
				w.kill(nodes[i])
				state := copies[i].copy()
				for _, name := range without {
					delete(state.files, name)
				}
				cfgs[i].State = state
			}
			for i := range nodes {
				nodes[i] = w.start(cfgs[i], addrOf(i+1))
			}
		}
		putBack()
		w.awaitText(time.Minute, nodes[0], RolledBack)
		putBack(keySeen, keyFrames) // as docs/failures.md says
		w.awaitReady(time.Minute, nodes...)
		w.awaitVoters(nodes...)
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 5})
		w.awaitEpoch(time.Minute, 2, nodes...)
	})
}
