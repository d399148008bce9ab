package cluster

import (
	"testing"
	"time"
)

// As TestANodeIsKnownToAllOnceEachMemberKnowsItsJournal, but c has lost what its peers can do. b has still not heard of this start.
func TestLostCapabilitiesMakeNoNodeKnownToAll(t *testing.T) {
	for _, damage := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			cfgs, nodes := w.journaled(3)
			w.await(time.Minute, "c is known", func() bool { return nodes[2].KnownToAll() == nil })
			w.kill(nodes[2])
			w.kill(nodes[1])
			if damage {
				if err := cfgs[2].State.Save(keyCapabilities, []byte{0xff}); err != nil {
					t.Fatal(err)
				}
			}
			b := w.startJournaled(cfgs[1], addrOf(2))
			c := w.startWith(cfgs[2], addrOf(3), func(c *Cluster) {
				w.setJournal(c, *nodes[2].journal.Load())
				w.apart([]*Cluster{c}, []*Cluster{b})
			})
			var wrong []int
			for i := range 300 {
				if c.KnownToAll() == nil {
					wrong = append(wrong, i*100)
				}
				time.Sleep(100 * time.Millisecond)
			}
			if len(wrong) > 0 {
				t.Errorf("damaged %v: c takes itself for known from %d to %d ms, and b has not heard of this start", damage, wrong[0], wrong[len(wrong)-1])
			}
			w.together()
			w.await(time.Minute, "c is known", func() bool { return c.KnownToAll() == nil })
		})
	}
}
