package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// grownWithoutItsFirst lets a node without seeds grow to three members, and kills that node.
func (w *world) grownWithoutItsFirst(seeds string) (b, c *Cluster) {
	w.t.Helper()
	a := w.start(w.config("a", ""), addrOf(1))
	b, c = w.start(w.config("b", seeds), addrOf(2)), w.start(w.config("c", seeds), addrOf(3))
	w.awaitEpoch(time.Minute, 2, a, b, c)
	w.kill(a)
	return b, c
}

// emptied returns the settings of a node with an empty directory.
func (w *world) emptied(name, seeds, id string) Config {
	cfg := w.config(name, seeds)
	cfg.Self = nodeID(id)
	return cfg
}

// awaitNamed waits until a node reports another one as a node of a second cluster.
func (w *world) awaitNamed(by, other *Cluster) {
	w.t.Helper()
	poll.Eventually(w.t, time.Minute, by.cfg.Name+" names the other cluster", func() bool {
		return strings.Contains(by.Apart(), other.cfg.Name+" at "+other.gossipAddr)
	})
}

// The second address stands for a seed's host name that has got another IP address.
func TestAWipedFirstNodeStopsWhenItsClusterCalls(t *testing.T) {
	for _, addr := range []string{addrOf(1), addrOf(11)} {
		inWorld(t, func(t *testing.T, w *world) {
			b, c := w.grownWithoutItsFirst(addrOf(1) + "," + addrOf(11))
			cfg := w.emptied("a", "", "wiped")
			a := w.start(cfg, addr)
			w.awaitText(20*time.Second, a, "second cluster", "--replace")
			w.kill(a)
			a = w.start(cfg, addr)
			w.awaitText(0, a, "second cluster")

			w.kill(a) // the operator follows the advice
			cfg = w.emptied("a", "", "wiped again")
			cfg.Replace = true
			a = w.start(cfg, addr)
			w.awaitEpoch(time.Minute, 3, a, b, c)
			if text := a.Apart() + b.Apart() + c.Apart(); text != "" {
				t.Errorf("after the cure: %s", text)
			}
		})
	}
}

// Each of these clusters may have been built on purpose.
func TestClustersThatCannotBeToldApartNameEachOther(t *testing.T) {
	for name, build := range map[string]func(w *world) *Cluster{
		"another name": func(w *world) *Cluster { return w.start(w.config("z", ""), addrOf(1)) },
		"called late": func(w *world) *Cluster {
			w.net.Cut(addrOf(1), addrOf(2))
			w.net.Cut(addrOf(1), addrOf(3))
			defer w.net.HealAll()
			a := w.start(w.emptied("a", "", "rebuilt"), addrOf(1))
			time.Sleep(2 * replaceGrace)
			return a
		},
		"two founders": func(w *world) *Cluster {
			w.net.Cut(addrOf(1), addrOf(2))
			w.net.Cut(addrOf(1), addrOf(3))
			defer w.net.HealAll()
			seeds := "a@" + addrOf(1) + ",z@" + addrOf(9)
			a := w.start(w.emptied("a", seeds, "rebuilt"), addrOf(1))
			w.awaitReady(time.Minute, a, w.start(w.config("z", seeds), addrOf(9)))
			return a
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				b, c := w.grownWithoutItsFirst("a@" + addrOf(1))
				second := build(w)
				w.staysWhole(second)
				w.awaitNamed(second, b)
				w.awaitNamed(b, second)
				w.kill(second)
				w.staysWhole(b, c)
				if text := b.Apart(); text != "" {
					t.Errorf("the other cluster is gone: %s", text)
				}
			})
		})
	}
}

func TestARemovedNodeRemembersItsRemoval(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(4)
		w.lose(nodes[:3], nodes[3])
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionRemove, Node: "d"})
		w.awaitEpoch(time.Minute, 2, nodes[:3]...)
		nodes[3] = w.start(cfgs[3], addrOf(4))
		w.awaitText(time.Minute, nodes[3], WasRemoved)
		for _, n := range nodes {
			w.kill(n)
		}
		d := w.start(cfgs[3], addrOf(4))
		w.awaitText(0, d, WasRemoved, "aside", behindFile)
		if !d.Stopped() {
			t.Error("the node would acknowledge writes")
		}
	})
}
