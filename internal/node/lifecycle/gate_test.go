package lifecycle

import (
	"context"
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

// A node with a damaged journal enters the reap rounds that others tell. In a round of an older copy it would take old objects.
func TestNobodyHearsReapRoundsOfADirectoryThatMayBeAnOlderCopy(t *testing.T) {
	var g Gate
	tell := g.IfCurrent(func(context.Context, ring.NodeID, []byte) ([]byte, error) { return nil, nil })
	if _, err := tell(t.Context(), ring.NodeID{}, nil); err == nil {
		t.Error("it tells them before others have answered")
	}
	g.Open()
	if _, err := tell(t.Context(), ring.NodeID{}, nil); err != nil {
		t.Error(err)
	}
}

// Each state of a directory allows what is safe in it, and no more.
func TestWhatTheGateAllows(t *testing.T) {
	yes := func() bool { return true }
	for _, c := range []struct {
		name                     string
		gate                     *Gate
		met, open                bool
		ready, writable, current bool
	}{
		{name: "just started", gate: &Gate{}, writable: true},
		{name: "accepted by the members", gate: &Gate{}, met: true, writable: true, current: true},
		{name: "open", gate: &Gate{}, open: true, ready: true, writable: true, current: true},
		{name: "stopped", gate: &Gate{Stopped: yes}, met: true, open: true},
		{name: "in doubt at its start", gate: &Gate{InDoubt: yes}},
		{name: "in doubt later", gate: &Gate{InDoubt: yes}, open: true, ready: true, writable: true, current: true},
		{name: "rounds are lost", gate: &Gate{LostRounds: yes}, met: true, current: true},
	} {
		c.gate.met.Store(c.met)
		c.gate.open.Store(c.open)
		ready, writable, current := c.gate.Ready(), c.gate.Writable(), c.gate.Current()
		if (ready == nil) != c.ready || (writable == nil) != c.writable || (current == nil) != c.current {
			t.Errorf("%s: ready: %v; writable: %v; current: %v", c.name, ready, writable, current)
		}
	}
}
