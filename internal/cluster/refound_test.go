package cluster

import (
	"slices"
	"testing"
	"time"
)

// The only founder has lost its disk, and is started with --replace.
func TestAReplacementFoundsNothing(t *testing.T) {
	for name, seeds := range map[string]string{
		"no seeds": "", "its own name": "a@" + addrOf(1), "its own name and a live member": "a@" + addrOf(1) + "," + addrOf(2),
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				a := w.start(w.config("a", seeds), addrOf(1))
				b, c := w.start(w.config("b", "a@"+addrOf(1)), addrOf(2)), w.start(w.config("c", "a@"+addrOf(1)), addrOf(3))
				w.awaitEpoch(time.Minute, 2, a, b, c)
				w.lose([]*Cluster{b, c}, a)
				wiped := w.config("a", seeds)
				wiped.Self, wiped.Replace = nodeID("a, wiped"), true
				a = w.start(wiped, addrOf(1))
				time.Sleep(5 * time.Minute)
				if r := a.Ring(); r != nil && r.Layout().ClusterID != b.Ring().Layout().ClusterID {
					t.Fatalf("it has founded another cluster%s", w.dump())
				}
				w.awaitEpoch(time.Minute, 3, a, b, c)
			})
		})
	}
}

// All nodes have --replace from the beginning.
func TestNodesWithReplaceFoundWhereNobodyCalls(t *testing.T) {
	for _, seeds := range []string{"", "a@" + addrOf(1)} {
		inWorld(t, func(t *testing.T, w *world) {
			cfg := w.config("a", seeds)
			cfg.Replace = true
			w.awaitReady(time.Minute, w.start(cfg, addrOf(1)))
		})
	}
}

// The three founders of five members are lost, and removed by force. New nodes with their names join, since their seeds name a member, too.
func TestNewNodesThatNameAMemberJoin(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, founders := w.abc()
		left := []*Cluster{w.start(w.config("d", abc), addrOf(4)), w.start(w.config("e", abc), addrOf(5))}
		w.awaitEpoch(time.Minute, 2, append(slices.Clone(founders), left...)...)
		w.lose(left, founders...)
		apply(t, left[0], forced("a,b,c"))
		w.awaitEpoch(2*time.Minute, 3, left...)
		var fresh []*Cluster
		for i, name := range []string{"a", "b", "c"} {
			cfg := w.config(name, abc+",d@"+addrOf(4))
			cfg.Self = nodeID(name + ", wiped")
			fresh = append(fresh, w.start(cfg, addrOf(i+1)))
		}
		time.Sleep(5 * time.Minute)
		for _, n := range fresh {
			if r := n.Ring(); r == nil || r.Layout().ClusterID != left[0].Ring().Layout().ClusterID {
				t.Errorf("%s has not joined; ready: %v; layout: %v", n.cfg.Name, n.Ready(), r != nil)
			}
		}
	})
}
