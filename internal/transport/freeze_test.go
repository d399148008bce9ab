package transport

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/freeze"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// A node wakes and reads a request. It reads the caller's cancel frame a moment later. The handler must not have run.
func TestCallGivenUpDuringAFreezeIsNotServed(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		var served atomic.Int32
		caller := w.node(1, nil)
		callee := w.node(2, map[string]peer.Handler{"write": func(context.Context, ring.NodeID, []byte) ([]byte, error) {
			served.Add(1)
			return nil, nil
		}})
		mustEcho(t, caller, nodeID(2))
		callee.freezes.Simulate()
		cancel := caller.CallAsync(nodeID(2), "write", nil, time.Minute, func([]byte, error) {})
		time.Sleep(freeze.Hold / 2)
		cancel()
		mustCall(t, caller, nodeID(2), "write", nil)
		time.Sleep(time.Second)
		if n := served.Load(); n != 1 {
			t.Errorf("%d calls were served, want only the one whose caller waited", n)
		}
	})
}
