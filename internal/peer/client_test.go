package peer

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

var remote = ring.NodeID{2}

// line is a Caller whose peer is frozen, refuses connections, or answers.
type line struct {
	Caller
	frozen, refusing atomic.Bool
}

func (l *line) Call(ctx context.Context, _ ring.NodeID, _ string, _ []byte) ([]byte, error) {
	switch {
	case l.frozen.Load():
		<-ctx.Done()
		return nil, ctx.Err()
	case l.refusing.Load():
		return nil, errors.New("connection refused")
	}
	return nil, nil
}

func withDetector(t *testing.T, test func(*testing.T, *Detector, *line)) {
	synctest.Test(t, func(t *testing.T) {
		l := &line{}
		d := NewDetector(Options{
			Self: ring.NodeID{1}, Caller: l, Alive: func(ring.NodeID) bool { return true }, Epochs: func() *ring.Epochs { return nil },
		})
		defer d.Close()
		test(t, d, l)
	})
}

func TestClientsShareSuspicionButNoLatency(t *testing.T) {
	withDetector(t, func(t *testing.T, d *Detector, l *line) {
		first, second := d.NewClient(nil), d.NewClient(nil)
		l.frozen.Store(true)
		if _, err := first.CallWhileAlive(t.Context(), remote, "x", nil); err == nil || second.Alive(remote) {
			t.Fatalf("error %v, alive for another client: %v", err, second.Alive(remote))
		}
		begin := time.Now()
		if _, err := second.CallWhileAlive(t.Context(), remote, "y", nil); err == nil || time.Since(begin) != 0 {
			t.Errorf("another client got %v after %v", err, time.Since(begin))
		}
		if first.Latency.Add(remote, time.Second); second.Latency.Of(remote) != 0 {
			t.Error("the clients share latencies")
		}
	})
}

func TestTryWaitsBrieflyForASuspectAndReachesOneThatIsBack(t *testing.T) {
	withDetector(t, func(t *testing.T, d *Detector, l *line) {
		c := d.NewClient(nil)
		l.frozen.Store(true)
		if _, err := c.Try(t.Context(), remote, "x", nil); err == nil || !d.Suspected(remote) {
			t.Fatalf("error %v, suspected %v", err, d.Suspected(remote))
		}
		begin := time.Now()
		if _, err := c.Try(t.Context(), remote, "x", nil); err == nil || time.Since(begin) != tryGrace {
			t.Errorf("%v after %v", err, time.Since(begin))
		}
		l.frozen.Store(false)
		if _, err := c.Try(t.Context(), remote, "x", nil); err != nil || d.Suspected(remote) {
			t.Errorf("the peer is back: error %v, suspected %v", err, d.Suspected(remote))
		}
	})
}

func TestARefusedTryRaisesNoSuspicion(t *testing.T) {
	withDetector(t, func(t *testing.T, d *Detector, l *line) {
		c := d.NewClient(nil)
		l.refusing.Store(true)
		if _, err := c.Try(t.Context(), remote, "x", nil); err == nil || d.Suspected(remote) {
			t.Errorf("Try: error %v, suspected %v", err, d.Suspected(remote))
		}
		if _, err := c.Call(t.Context(), remote, "x", nil); err == nil || !d.Suspected(remote) {
			t.Errorf("Call: error %v, suspected %v", err, d.Suspected(remote))
		}
	})
}

// Hedged reads and listings cancel their calls to a frozen peer, while a write waits for it.
func TestCancelledCallsAreNoSignOfLife(t *testing.T) {
	withDetector(t, func(t *testing.T, d *Detector, l *line) {
		c := d.NewClient(nil)
		l.frozen.Store(true)
		go c.Call(t.Context(), remote, "write", nil)
		for range 20 {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(100*time.Millisecond, cancel)
			c.Call(ctx, remote, "read", nil)
		}
		if !d.Suspected(remote) {
			t.Error("not suspected after 2 s without an answer")
		}
	})
}
