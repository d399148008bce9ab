package cluster

import (
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
)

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
		w.await(time.Minute, "all are known", func() bool { return known(nodes[0])() && known(nodes[1])() && known(nodes[2])() })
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
		w.await(time.Minute, "c is known", known(c))
	})
}
