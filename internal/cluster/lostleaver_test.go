package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
)

// dieLeaving has the last of four nodes, d, leave, and kills it before the leave has ended.
func (w *world) dieLeaving(nodes []*Cluster) {
	w.t.Helper()
	_, done := nodes[3].Begin() // holds the leave up
	apply(w.t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
	w.await(time.Minute, "all know of it", func() bool {
		return !slices.ContainsFunc(nodes, func(c *Cluster) bool { return !c.Epochs().Changing() })
	})
	w.kill(nodes[3])
	done()
	w.awaitDown(nodes[:3], nodes[3])
}

// d is down, and a new node of its name is to replace it. Nothing can be decided yet. Then d is back, and after that the others
// answer each other. Nobody may remove d any more, also if it leaves: it hands over what it holds.
func TestAMemberThatIsBackIsNotRemovedForANewNode(t *testing.T) {
	for _, leaves := range []bool{false, true} {
		t.Run(map[bool]string{false: "a member", true: "one that leaves"}[leaves], func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				cfgs, nodes := w.four()
				w.awaitVoters(nodes...)
				if leaves {
					w.dieLeaving(nodes)
				} else {
					w.kill(nodes[3])
					w.awaitDown(nodes[:3], nodes[3])
				}
				wiped := w.config("d", abc)
				wiped.Self, wiped.Replace = nodeID("d, wiped"), true
				d := w.start(wiped, addrOf(5))
				w.await(time.Minute, "it has asked", func() bool {
					return slices.ContainsFunc(nodes[:3], func(c *Cluster) bool { return c.askedBy(d) })
				})
				w.mu.Lock()
				for _, x := range nodes[:3] {
					for _, y := range nodes[:3] {
						if x != y {
							w.cut[[2]*Cluster{x, y}] = true // gossip passes
						}
					}
				}
				w.mu.Unlock()
				time.Sleep(3 * time.Second) // the removal is proposed
				cfgs[3].Fresh = false
				back := w.start(cfgs[3], addrOf(4))
				w.await(10*time.Second, "d is back", func() bool {
					return !slices.ContainsFunc(nodes[:3], func(c *Cluster) bool { return !c.Alive(back.cfg.Self) })
				})
				time.Sleep(3 * time.Second)
				w.together()
				for range 60 {
					time.Sleep(time.Second)
					for _, c := range nodes[:3] {
						if c.live().Newest().IsRemoved(back.cfg.Self) {
							t.Fatalf("%s has removed d, which answers: %v", c.cfg.Name, back.Ready())
						}
					}
				}
			})
		})
	}
}

// d leaves, and is down for a while. The others reach each other only after five seconds: then its leave is taken back.
func TestALeaveOfAMemberThatIsDownIsTakenBack(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.four()
		w.awaitVoters(nodes...)
		w.dieLeaving(nodes)
		w.mu.Lock()
		for _, c := range nodes[1:3] {
			w.cut[[2]*Cluster{nodes[0], c}] = true // gossip passes
		}
		w.mu.Unlock()
		time.AfterFunc(5*time.Second, w.together)
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionCancel})
		cfgs[3].Fresh = false
		w.awaitEpoch(time.Minute, 4, append(slices.Clone(nodes[:3]), w.start(cfgs[3], addrOf(4)))...)
	})
}

// A member is lost for good while it leaves, and the leave waits for it. A new node that takes its place has it removed at
// once, as it would any other lost member.
func TestALostMemberThatLeavesIsReplaced(t *testing.T) {
	for _, by := range []string{"by an operator", "by the setting of the new node"} {
		t.Run(by, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				_, nodes := w.four()
				w.dieLeaving(nodes)
				wiped := w.config("d", abc)
				wiped.Self, wiped.Replace = nodeID("d, wiped"), by != "by an operator"
				d := w.start(wiped, addrOf(4))
				if !wiped.Replace {
					w.awaitText(time.Minute, d, "dunlin replace d")
					apply(t, nodes[1], epochs.Request{Action: epochs.ActionReplace, Node: "d"})
				}
				w.awaitEpoch(5*time.Minute, 5, append(slices.Clone(nodes[:3]), d)...)
			})
		})
	}
}
