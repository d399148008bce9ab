package cluster

import (
	"errors"
	"testing"
	"time"
)

// Two of three members are restarted, and a handshake of each one's earlier process is judged only after that. The third member refuses these handshakes.
// It must not conclude that the others were restored without it.
func TestLateHellosOfRestartedMembersStopNobody(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, n := w.abc()
		w.awaitWhole(time.Minute, n...)
		for i := 1; i < 3; i++ {
			id, late := cfgs[i].Self, n[i].Hello()
			n[i].Kill()
			n[i] = w.start(cfgs[i], addrOf(i+1))
			if err := n[0].Verify(id, n[i].Hello()); err != nil {
				t.Fatal(err)
			}
			if err := n[0].Verify(id, late); !errors.Is(err, ErrRolledBack) {
				t.Fatalf("the hello of the earlier process of %s: %v", cfgs[i].Name, err)
			}
		}
		if n[0].Stopped() || n[0].InDoubt() {
			t.Fatalf("stopped: %t, in doubt: %t", n[0].Stopped(), n[0].InDoubt())
		}
	})
}

// Two of three members are started twice in quick succession. The third one hears of their latest starts by gossip, and then judges the handshakes of
// the processes in between, which it had never accepted. Nothing was restored.
func TestLateHellosThatGossipOvertookStopNobody(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, n := w.abc()
		w.awaitWhole(time.Minute, n...)
		late := map[int][]byte{}
		for i := 1; i < 3; i++ {
			w.kill(n[i])
			between, err := New(cfgs[i])
			if err != nil {
				t.Fatal(err)
			}
			late[i] = between.Hello()
			n[i] = w.startWith(cfgs[i], addrOf(i+1), func(c *Cluster) {
				w.mu.Lock()
				defer w.mu.Unlock()
				w.cut[[2]*Cluster{c, n[0]}], w.cut[[2]*Cluster{n[0], c}] = true, true // gossip passes
			})
		}
		w.awaitWhole(time.Minute, n...)
		time.Sleep(5 * time.Second)
		for i := 1; i < 3; i++ {
			if err := n[0].Verify(cfgs[i].Self, late[i]); !errors.Is(err, ErrRolledBack) {
				t.Fatalf("the hello of the earlier process of %s: %v", cfgs[i].Name, err)
			}
		}
		if n[0].Stopped() {
			t.Fatalf("stopped: %v", n[0].Ready())
		}
	})
}

// A late handshake of a healthy member shows no restore. If that member then tells this node that it went back, the node must stop.
func TestALateHelloMakesNobodyDeafToARefusal(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, n := w.abc()
		w.awaitWhole(time.Minute, n...)
		id, late := cfgs[1].Self, n[1].Hello()
		n[1].Kill()
		n[1] = w.start(cfgs[1], addrOf(2))
		w.awaitWhole(time.Minute, n...)
		if err := n[0].Verify(id, n[1].Hello()); err != nil {
			t.Fatal(err)
		}
		if err := n[0].Verify(id, late); !errors.Is(err, ErrRolledBack) {
			t.Fatalf("the hello of the earlier process: %v", err)
		}
		n[0].Refused(id, RolledBack+": this process had told of a later frame")
		if !n[0].Stopped() {
			t.Fatal("a goes on, since it takes b for a copy")
		}
	})
}
