package cluster

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
)

// A member leaves and has said its last word. It takes a change of a user, which it alone knows. Then one peer refuses it as a copy, as an older
// copy of that peer may do until the operator stops it. The member has not handed over, so it must not say that it has left.
func TestALeaverThatIsRefusedHandsOverBeforeItIsGone(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(4)
		w.kill(nodes[3])
		var told atomic.Bool
		cfgs[3].HandedOver = func() error {
			if !told.Load() {
				return errors.New("no member that stays knows all users")
			}
			return nil
		}
		nodes[3] = w.start(cfgs[3], addrOf(4))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		w.awaitVoters(nodes...)
		d := nodes[3]
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionLeave, Node: "d"})
		w.awaitEpoch(time.Minute, 2, nodes[:3]...)
		time.Sleep(10 * time.Second)
		if d.Gone() {
			t.Fatal("it is gone before the refusal")
		}
		d.Refused(nodes[1].cfg.Self, RolledBack)
		time.Sleep(10 * time.Second)
		if d.Gone() {
			t.Error("it has not handed over, and is gone")
		}
		w.kill(d)
		d = w.start(cfgs[3], addrOf(4))
		time.Sleep(10 * time.Second)
		if d.Gone() {
			t.Errorf("after a restart it has not handed over, and says: %v", d.Ready())
		}
		told.Store(true)
		w.await(time.Minute, "it has left", d.Gone)
	})
}
