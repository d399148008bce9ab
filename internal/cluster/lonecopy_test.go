package cluster

import (
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
)

// a ran the latest release, which tells nobody of its journal, and was alone when its directory was copied while it ran. Then b and c have joined. The disk of
// a is lost, and this program is started with the copy. Only the epochs can tell that it is one. To a, b and c are strangers, but it has no other members
// that could tell it. It must not serve in a cluster of its own, while b and c count it as a member.
func TestACopyOfALoneNodeListensToTheOthers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfg := w.config("a", "")
		a := w.start(cfg, addrOf(1))
		w.awaitReady(time.Minute, a)
		copied := cfg.State.(*memState).copy()
		b, c := w.start(w.config("b", "a@"+addrOf(1)), addrOf(2)), w.start(w.config("c", "a@"+addrOf(1)), addrOf(3))
		w.awaitEpoch(time.Minute, 2, a, b, c)
		w.awaitVoters(a, b, c)
		w.kill(a)
		w.awaitDown([]*Cluster{b, c}, a)

		cfg.State, cfg.Fresh = copied, false
		a = w.startJournaled(cfg, addrOf(1))
		w.awaitText(5*time.Minute, a, RolledBack)
	})
}

// The directories of a and c were copied while they ran the latest release. Since then d and e have joined, and b has left. The disks of a and c are lost, and
// this program is started with the copies. They are most members of their old epoch. They must not serve by it, since d and e count them as members.
func TestCopiesOfMostMembersListenToTheOthers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(3)
		a, c := cfgs[0].State.(*memState).copy(), cfgs[2].State.(*memState).copy()
		for i, name := range []string{"d", "e"} {
			nodes = append(nodes, w.start(w.config(name, "c@"+addrOf(3)+",a@"+addrOf(1)), addrOf(4+i)))
			w.awaitEpoch(time.Minute, uint64(2+i), nodes...)
		}
		w.awaitVoters(nodes...)
		apply(t, nodes[2], epochs.Request{Action: epochs.ActionLeave, Node: "b"})
		w.awaitEpoch(time.Minute, 4, nodes[0], nodes[2], nodes[3], nodes[4])
		for _, n := range nodes[:3] {
			w.kill(n)
		}
		w.awaitDown(nodes[3:], nodes[0], nodes[2])

		cfgs[0].State, cfgs[2].State = a, c
		cfgs[0].Fresh, cfgs[2].Fresh = false, false
		nodes[0], nodes[2] = w.startJournaled(cfgs[0], addrOf(1)), w.startJournaled(cfgs[2], addrOf(3))
		w.awaitText(5*time.Minute, nodes[0], RolledBack)
		w.awaitText(5*time.Minute, nodes[2], RolledBack)
	})
}

// As in the first test, but a has left since its directory was copied.
func TestACopyOfALoneNodeThatHasLeftListensToTheOthers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfg := w.config("a", "")
		a := w.start(cfg, addrOf(1))
		w.awaitReady(time.Minute, a)
		copied := cfg.State.(*memState).copy()
		b, c := w.start(w.config("b", "a@"+addrOf(1)), addrOf(2)), w.start(w.config("c", "a@"+addrOf(1)), addrOf(3))
		w.awaitEpoch(time.Minute, 2, a, b, c)
		w.awaitVoters(a, b, c)
		apply(t, b, epochs.Request{Action: epochs.ActionLeave, Node: "a"})
		w.awaitEpoch(time.Minute, 3, b, c)
		w.kill(a)
		w.awaitDown([]*Cluster{b, c}, a)

		cfg.State, cfg.Fresh, cfg.Seeds = copied, false, seedsOf("b@"+addrOf(2))
		a = w.startJournaled(cfg, addrOf(1))
		w.awaitText(5*time.Minute, a, RolledBack)
	})
}
