package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// a was alone when its directory was copied, and needed no seeds. Since then b and c have joined. The machine of a is lost, and the copy is started at a new
// address, where b and c do not look for it. d and e join it. Later e is started again with b among its seeds. The copy is refused, and must not take b and
// c out of service by the epochs that it has decided with d and e.
func TestACopyAtAnotherAddressDoesNotStopTheOthers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfg, b, c := w.copiedAlone()
		a := w.startJournaled(cfg, addrOf(9))
		time.Sleep(30 * time.Second)
		d := w.start(w.config("d", "a@"+addrOf(9)), addrOf(4))
		w.awaitEpoch(time.Minute, 2, a, d)
		later := w.config("e", "a@"+addrOf(9))
		e := w.start(later, addrOf(5))
		w.awaitEpoch(time.Minute, 3, a, d, e)
		w.kill(e)
		later.Fresh, later.Seeds = false, seedsOf("a@"+addrOf(9)+",b@"+addrOf(2))
		w.start(later, addrOf(5))
		for range 180 {
			time.Sleep(time.Second)
			for _, n := range []*Cluster{b, c} {
				if err := n.Ready(); err != nil {
					t.Fatalf("%s: %v%s", n.cfg.Name, err, w.dump())
				}
			}
		}
	})
}

// As above, but only d has joined the copy, and is started again with b among its seeds. It is in another epoch 2 than b and c.
func TestANodeThatHasJoinedACopyIsNoFork(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfg, b, c := w.copiedAlone()
		a := w.startJournaled(cfg, addrOf(9))
		time.Sleep(30 * time.Second)
		later := w.config("d", "a@"+addrOf(9))
		d := w.start(later, addrOf(4))
		w.awaitEpoch(time.Minute, 2, a, d)
		w.kill(d)
		later.Fresh, later.Seeds = false, seedsOf("a@"+addrOf(9)+",b@"+addrOf(2))
		w.start(later, addrOf(4))
		time.Sleep(time.Minute)
		for _, n := range []*Cluster{b, c} {
			if err := n.Ready(); err != nil {
				t.Errorf("%s: %v", n.cfg.Name, err)
			}
		}
	})
}

// Something that has to be corrected by hand, such as a full disk, ends each start of c before it meets anybody, and a supervisor tries again every few
// seconds. When that is corrected, the directory of c is still its latest one.
func TestStartsThatMetNobodyAreNoRollback(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.journaled(3)
		w.kill(nodes[2])
		w.awaitDown(nodes[:2], nodes[2])
		for range maxStarts {
			if _, err := New(cfgs[2]); err != nil {
				t.Fatal(err)
			}
		}
		c := w.startJournaled(cfgs[2], addrOf(3))
		time.Sleep(30 * time.Second)
		if err := c.Ready(); err != nil {
			t.Fatal(err)
		}
	})
}

// copiedAlone has b and c join a, whose directory was copied while a was alone. a is down, and cfg starts the copy.
func (w *world) copiedAlone() (cfg Config, b, c *Cluster) {
	w.t.Helper()
	cfg = w.config("a", "")
	a := w.startJournaled(cfg, addrOf(1))
	w.awaitReady(time.Minute, a)
	copied := cfg.State.(*memState).copy()
	b, c = w.start(w.config("b", "a@"+addrOf(1)), addrOf(2)), w.start(w.config("c", "a@"+addrOf(1)), addrOf(3))
	w.awaitEpoch(time.Minute, 2, a, b, c)
	w.awaitVoters(a, b, c)
	time.Sleep(10 * time.Second) // b and c hear how far the journal of a is
	w.kill(a)
	w.awaitDown([]*Cluster{b, c}, a)
	cfg.State, cfg.Fresh = copied, false
	return cfg, b, c
}

// a was alone when its directory was copied. Since then b and c have joined. The copy is put back, and alone until the others look for it: meanwhile it
// decides as many epochs as they have. The others refuse it, and go on.
func TestACopyThatWasAloneDoesNotStopTheOthers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfg, b, c := w.copiedAlone()
		a := w.startJournaled(cfg, addrOf(1))
		apply(t, a, epochs.Request{Action: epochs.ActionUpdate, Node: "a", Weight: 2})
		w.awaitText(time.Minute, a, RolledBack)
		time.Sleep(10 * time.Second) // until they have refused it, others may take it for a fork
		for range 180 {
			time.Sleep(time.Second)
			for _, n := range []*Cluster{b, c} {
				if err := n.Ready(); err != nil {
					t.Fatalf("%s: %v%s", n.cfg.Name, err, w.dump())
				}
			}
		}
	})
}

// As above, but d asks the copy to join, and e a little later. Were they let in, they would have a later epoch, of which b and c are no members.
func TestACopyThatNewNodesAskToJoinDoesNotStopTheOthers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfg, b, c := w.copiedAlone()
		w.startJournaled(cfg, addrOf(1))
		w.start(w.config("d", "a@"+addrOf(1)), addrOf(4))
		time.Sleep(1500 * time.Millisecond)
		w.start(w.config("e", "a@"+addrOf(1)), addrOf(5))
		for range 60 {
			time.Sleep(time.Second)
			for _, n := range []*Cluster{b, c} {
				if err := n.Ready(); err != nil {
					t.Fatalf("%s: %v", n.cfg.Name, err)
				}
			}
		}
	})
}

// b and c cannot connect when both are started again. As long as that is so, b would let a copy of c from before in, and no key may be removed for good.
func TestANodeIsKnownToAllOnceEachMemberKnowsItsJournal(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.journaled(3)
		known := func(c *Cluster) func() bool { return func() bool { return c.KnownToAll() == nil } }
		poll.Eventually(w.t, time.Minute, "all are known", func() bool {
			return known(nodes[0])() && known(nodes[1])() && known(nodes[2])()
		})
		w.kill(nodes[2])
		w.kill(nodes[1])
		b := w.startJournaled(cfgs[1], addrOf(2))
		c := w.startWith(cfgs[2], addrOf(3), func(c *Cluster) {
			w.setJournal(c, *nodes[2].journal.Load())
			w.apart([]*Cluster{c}, []*Cluster{b})
		})
		for range 30 {
			time.Sleep(time.Second)
			if known(c)() {
				t.Fatal("b has not heard of this start")
			}
		}
		w.together()
		poll.Eventually(w.t, time.Minute, "c is known", known(c))
	})
}

// Two of three members are restarted, and a handshake of each one's earlier process is judged only after that. The third member refuses these handshakes.
// It must not conclude that the others were restored without it.
func TestLateHellosOfRestartedMembersStopNobody(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, n := w.abc()
		w.awaitWhole(time.Minute, n...)
		for i := 1; i < 3; i++ {
			id, late := cfgs[i].Self, n[i].Hello()
			n[i].Kill()
			n[i] = w.start(cfgs[i], addrOf(i+1))
			if err := n[0].Verify(id, n[i].Hello()); err != nil {
				t.Fatal(err)
			}
			if err := n[0].Verify(id, late); !errors.Is(err, ErrRolledBack) {
				t.Fatalf("the hello of the earlier process of %s: %v", cfgs[i].Name, err)
			}
		}
		if n[0].Stopped() || n[0].InDoubt() {
			t.Fatalf("stopped: %t, in doubt: %t", n[0].Stopped(), n[0].InDoubt())
		}
	})
}

// Two of three members are started twice in quick succession. The third one hears of their latest starts by gossip, and then judges the handshakes of
// the processes in between, which it had never accepted. Nothing was restored.
func TestLateHellosThatGossipOvertookStopNobody(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, n := w.abc()
		w.awaitWhole(time.Minute, n...)
		late := map[int][]byte{}
		for i := 1; i < 3; i++ {
			w.kill(n[i])
			between, err := New(cfgs[i])
			if err != nil {
				t.Fatal(err)
			}
			late[i] = between.Hello()
			n[i] = w.startWith(cfgs[i], addrOf(i+1), func(c *Cluster) {
				w.mu.Lock()
				defer w.mu.Unlock()
				w.cut[[2]*Cluster{c, n[0]}], w.cut[[2]*Cluster{n[0], c}] = true, true // gossip passes
			})
		}
		w.awaitWhole(time.Minute, n...)
		time.Sleep(5 * time.Second)
		for i := 1; i < 3; i++ {
			if err := n[0].Verify(cfgs[i].Self, late[i]); !errors.Is(err, ErrRolledBack) {
				t.Fatalf("the hello of the earlier process of %s: %v", cfgs[i].Name, err)
			}
		}
		if n[0].Stopped() {
			t.Fatalf("stopped: %v", n[0].Ready())
		}
	})
}

// A late handshake of a healthy member shows no restore. If that member then tells this node that it went back, the node must stop.
func TestALateHelloMakesNobodyDeafToARefusal(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, n := w.abc()
		w.awaitWhole(time.Minute, n...)
		id, late := cfgs[1].Self, n[1].Hello()
		n[1].Kill()
		n[1] = w.start(cfgs[1], addrOf(2))
		w.awaitWhole(time.Minute, n...)
		if err := n[0].Verify(id, n[1].Hello()); err != nil {
			t.Fatal(err)
		}
		if err := n[0].Verify(id, late); !errors.Is(err, ErrRolledBack) {
			t.Fatalf("the hello of the earlier process: %v", err)
		}
		n[0].Refused(id, RolledBack+": this process had told of a later frame")
		if !n[0].Stopped() {
			t.Fatal("a goes on, since it takes b for a copy")
		}
	})
}
