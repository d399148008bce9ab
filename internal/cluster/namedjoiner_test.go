package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// f was let in, and is away with c, d and e before it has adopted a layout. a stores a forced removal of the four, and b is killed before it does. Then
// f is back, and after it c, d, e and b. The removal has to come to nothing, so f must not use it.
func TestAJoinerThatIsGivenUpUsesNoForcedRemoval(t *testing.T) {
	for _, how := range []string{"restarted", "cut off", "frozen"} {
		for try := range 2 {
			t.Run(fmt.Sprint(how, " ", try), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) { joinerIsGivenUp(t, w, how, time.Duration(try)*7300*time.Millisecond) })
			})
		}
	}
}

func joinerIsGivenUp(t *testing.T, w *world, how string, away time.Duration) {
	cfgs, nodes := w.members(5)
	a, b := nodes[0], nodes[1]
	var back atomic.Bool
	cfg := w.config("f", "a@"+addrOf(1))
	cfg.Prepare = func(context.Context, *ring.Epochs) error {
		if !back.Load() {
			return errors.New("no member tells its reap rounds")
		}
		return nil
	}
	f := w.start(cfg, addrOf(6))
	w.awaitEpochAtLeast(time.Minute, 2, nodes...)
	if how == "restarted" {
		w.kill(f)
	} else {
		w.apart(nodes, []*Cluster{f})
	}
	w.lose(nodes[:2], nodes[2:]...)
	w.awaitDown(nodes[:2], f)

	s := w.promisedTo(a, "c", "d", "e", "f")
	w.kill(b)
	if err := a.note(s); err != nil {
		t.Fatal(err)
	}
	a.offer(s)
	time.Sleep(away)

	switch how {
	case "restarted":
		cfg.Fresh = false
		back.Store(true)
		f = w.start(cfg, addrOf(6))
	case "cut off":
		w.together()
		time.Sleep(20 * time.Second)
	case "frozen": // it wakes up, takes a for alive, and asks it as pollProgress does
		w.together()
		if err := f.fetch(t.Context(), a.cfg.Self); err != nil {
			t.Fatal(err)
		}
	}
	back.Store(true)
	time.Sleep(5 * time.Second)
	if e := f.Epochs(); e != nil && len(e.Newest().Layout().Lineages) > 0 {
		t.Errorf("f uses the forced removal, which b has not stored")
	}
	for _, i := range []int{2, 3, 4, 1} {
		nodes[i] = w.start(cfgs[i], addrOf(i+1))
	}
	time.Sleep(2 * time.Minute)
	for _, n := range append(nodes, f) {
		if err := n.Ready(); err != nil || n.Heard() != 2 || n.Epochs().Changing() {
			t.Errorf("%s: heard %d, live %v: %v", n.cfg.Name, n.Heard(), n.Progress().Live, err)
		}
	}
}
