package cluster

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

// stuckRemoval removes one of four members. The third member cannot be filled, for the given cause.
func (w *world) stuckRemoval(cause error, hide Capabilities) (nodes []*Cluster) {
	for i, name := range []string{"a", "b", "c"} {
		cfg := w.config(name, abc)
		cfg.Hide, cfg.Incomplete = hide, func(e *ring.Epochs) error {
			if name == "c" && len(e.Filling(cfg.Self)) > 0 {
				return cause
			}
			return nil
		}
		nodes = append(nodes, w.start(cfg, addrOf(i+1)))
	}
	w.awaitReady(time.Minute, nodes...)
	d := w.start(w.config("d", abc), addrOf(4))
	w.awaitEpoch(time.Minute, 2, append(nodes, d)...)
	w.loseForGood(nodes[0], d)
	w.awaitFilling(nodes[0], nodes[2].cfg.Self)
	return nodes
}

func (w *world) loseForGood(via, lost *Cluster) {
	w.kill(lost)
	w.awaitDead(via, lost.cfg.Self)
	apply(w.t, via, epochs.Request{Action: epochs.ActionRemove, Node: lost.cfg.Name})
}

// The first new node is lost before it is filled. The second one ends the change.
func TestANewNodeRelievesAFullMember(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		nodes := w.stuckRemoval(ErrNoRoom, 0)
		a, c := RoomOf(nodes[0]), RoomOf(nodes[2])
		poll.Eventually(t, time.Minute, "the advice", func() bool { return strings.Contains(a.Advice(), "waits for room on c: start a new") })
		if len(c.Needless()) > 0 {
			t.Error("c may empty copies that it needs")
		}
		cfg := w.config("e", abc)
		slowly(&cfg, 4, new(atomic.Bool))
		e := w.start(cfg, addrOf(5))
		w.awaitFilling(nodes[0], cfg.Self)
		poll.Eventually(t, time.Minute, "c may make room", func() bool { return len(c.Needless()) > 0 && a.Advice() == "" })
		w.kill(e)
		w.awaitDead(nodes[2], cfg.Self)
		if len(c.Needless()) > 0 {
			t.Error("c may empty copies while a member is down")
		}
		w.loseForGood(nodes[0], e)
		w.awaitEpoch(time.Minute, 6, append(nodes, w.start(w.config("f", abc), addrOf(6)))...)
	})
}

func TestOtherJoinsStillWait(t *testing.T) {
	for cause, hide := range map[error]Capabilities{errors.New("slow"): 0, ErrNoRoom: capOverlap} {
		inWorld(t, func(_ *testing.T, w *world) {
			w.stuckRemoval(cause, hide)
			e := w.start(w.config("e", abc), addrOf(5))
			w.neverReady(30*time.Second, e)
			w.awaitText(time.Minute, e, "waits until the change under way")
		})
	}
}
