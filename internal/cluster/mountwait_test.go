package cluster

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

// awaitMountWait waits until each node says that it waits, and what to do.
func (w *world) awaitMountWait(nodes ...*Cluster) {
	w.t.Helper()
	for _, c := range nodes {
		w.awaitText(time.Minute, c, "waits ten minutes", "is mounted", "`dunlin replace "+c.cfg.Name+"`")
	}
	w.neverReady(10*time.Second, nodes...)
}

func TestTwoEmptyNodesWait(t *testing.T) {
	for name, then := range map[string]func(w *world, cfgs []Config, nodes []*Cluster){
		"for ten minutes": func(w *world, _ []Config, nodes []*Cluster) {
			w.neverReady(9*time.Minute, nodes[3:]...)
			w.awaitReady(2*time.Minute, nodes...)
		},
		"for the operator's word": func(w *world, _ []Config, nodes []*Cluster) {
			apply(w.t, nodes[0], replacement("d"))
			w.awaitMountWait(nodes[4])
			apply(w.t, nodes[0], replacement("e"))
			w.awaitEpoch(time.Minute, 4, nodes...)
		},
		"for one volume after the other": func(w *world, cfgs []Config, nodes []*Cluster) {
			for i := 3; i < 5; i++ {
				w.kill(nodes[i])
				nodes[i] = w.start(cfgs[i], addrOf(i+1))
				time.Sleep(2 * mountForget)
			}
			w.awaitEpoch(0, 1, nodes...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				cfgs, nodes := w.members(5)
				w.lose(nodes[:3], nodes[3:]...)
				nodes[3], nodes[4] = w.startEmpty("d", true), w.startEmpty("e", true)
				w.awaitMountWait(nodes[3:]...)
				then(w, cfgs, nodes)
			})
		})
	}
}

func TestAnEmptyNodeWaitsWhileAnotherHolderIsDown(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		w.lose(nodes[:3], nodes[3:]...)
		nodes[3] = w.startEmpty("d", true)
		w.awaitMountWait(nodes[3])
		nodes[4] = w.start(cfgs[4], addrOf(5))
		w.awaitEpoch(time.Minute, 2, nodes...)
	})
}

// e dies so late that the members replace d at once. The new d cannot be filled without e.
func TestAnEmptyNodeWaitsWhileAnotherIsNotFilled(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		w.lose(nodes[:3], nodes[3])
		cfgs[4].State.(*memState).breakFile(keyEpochs)
		d := w.startEmpty("d", true)
		poll.Eventually(t, time.Minute, "d is a member", func() bool { return d.Epochs() != nil })
		w.lose(append(nodes[:3:3], d), nodes[4])
		w.awaitMountWait(w.startEmpty("e", true))
	})
}

// The member that d asks gets no such request from e. So it is, too, if the two ask different members.
func TestAnEmptyNodeWaitsOnWhenAnotherVolumeIsMounted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(5)
		w.lose(nodes[:3], nodes[3:]...)
		d, e := w.startEmpty("d", true), w.startEmpty("e", false)
		w.awaitMountWait(d)
		w.kill(e)
		w.start(cfgs[4], addrOf(5))
		w.neverReady(time.Minute, d)
	})
}

func (s *memState) breakFile(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.broken = name
}

func TestTheWaitOfAStoppedEmptyNodeBeginsAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var waits mountWaits
		for range 2 {
			if waits.check(ring.Member{ID: nodeID("d"), Name: "d"}, true, nil) == nil {
				t.Fatal("the node does not wait")
			}
			time.Sleep(mountWait)
		}
	})
}

// d and e have died together, but gossip reports one death before the other.
func TestAnEmptyNodeWaitsForAHolderThatOnlySeemsAlive(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.members(5)
		w.lose(nodes[:3], nodes[3])
		w.markDead(nodes[4]) // it answers no call
		w.awaitMountWait(w.startEmpty("d", true))
	})
}

// Two of four members cannot vote, so the first volume also brings the votes back.
func TestFourMembersMountOneVolumeAfterTheOther(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(4)
		w.lose(nodes[:2], nodes[2:]...)
		for i := 2; i < 4; i++ {
			cfg := w.config(cfgs[i].Name, abc)
			cfg.Self, cfg.Replace = nodeID(cfg.Name+" empty"), true
			nodes[i] = w.start(cfg, addrOf(i+1))
		}
		time.Sleep(time.Minute)
		w.kill(nodes[2])
		w.start(cfgs[2], addrOf(3))
		time.Sleep(time.Minute)
		if nodes[0].isRemoved(cfgs[3].Self) {
			t.Error("the return of c's volume has cost d's")
		}
	})
}

// Two of five disks are lost. The replacement of the first member waits for the second one.
func TestAChangeNamesTheReplacementThatItWaitsFor(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.members(5)
		w.lose(nodes[:3], nodes[3:]...)
		for i, name := range []string{"d", "e"} {
			w.awaitText(time.Minute, w.start(w.emptied(name, abc, "empty "+name), addrOf(4+i)), "dunlin replace")
		}
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionReplace, Node: "d"})
		if waits := strings.Join(nodes[0].Progress().Waiting, "; "); !strings.Contains(waits, "dunlin replace e") {
			t.Error(waits)
		}
	})
}
