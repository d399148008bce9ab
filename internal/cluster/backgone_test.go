package cluster

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// A member leaves, and alone knows a change of a bucket or a user, so it does not end with the others. Then a cancellation is decided, for which
// it prepares for some seconds. It must not say meanwhile that it has left: with --leave-on-stop it would exit with code 0.
func TestALeaverThatIsTakenBackIsNotGoneBeforeItHasHandedOver(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.members(4)
		w.kill(nodes[3])
		var prepared atomic.Bool
		cfgs[3].HandedOver = func() error { return errors.New("no member that stays knows all users") }
		cfgs[3].Prepare = func(_ context.Context, e *ring.Epochs) error {
			if e.At(3) != nil && !prepared.Load() {
				return errors.New("nobody tells the reap rounds")
			}
			return nil
		}
		nodes[3] = w.start(cfgs[3], addrOf(4))
		w.awaitReady(time.Minute, nodes...)
		w.awaitWhole(time.Minute, nodes...)
		w.awaitVoters(nodes...)
		stay, d := nodes[:3], nodes[3]
		before := d.Ring().Layout()
		apply(t, nodes[0], Request{Action: ActionLeave, Node: "d"})
		w.awaitEpoch(time.Minute, 2, stay...)
		time.Sleep(10 * time.Second)
		if d.Gone() {
			t.Fatal("it is gone before the cancellation")
		}
		back := func(newest ring.Layout, _ []ring.Layout) (ring.Layout, error) { return newest.Back(before) }
		if _, err := nodes[0].Change(t.Context(), "cancel", back); err != nil {
			t.Fatal(err)
		}
		w.await(time.Minute, "d hears of it", func() bool { return d.Heard() == 3 })
		time.Sleep(time.Second)
		if d.Gone() || strings.Contains(d.Ready().Error(), "empty directory") {
			t.Errorf("it knows that it is a member of epoch 3, has not handed over, and says: %v", d.Ready())
		}
		prepared.Store(true)
		w.awaitEpoch(time.Minute, 3, nodes...)
	})
}
