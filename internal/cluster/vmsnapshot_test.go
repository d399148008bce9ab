package cluster

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"
)

// The virtual machine of c is put back to a snapshot that has its memory, too: the process goes on, with the disk of that time. It is no new start, and
// yet lacks what it has acknowledged since. It remembers that it has told the others of its last frame, and nobody writes.
func TestAProcessThatGoesBackWithItsDiskIsTakenForACopy(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.journaled(3)
		time.Sleep(10 * time.Second) // the others hear how far the journal of c is
		c := nodes[2]
		starts, hello, snapshot := slices.Clone(c.starts), slices.Clone(c.Hello()), cfgs[2].State.(*memState).copy()
		told := map[*Cluster]remote{}
		c.mu.Lock()
		for _, n := range nodes[:2] {
			told[n] = *c.peers[n.cfg.Self]
		}
		c.mu.Unlock()
		for range 10 {
			if err := c.journal.Load().Add(); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		w.kill(c)
		w.awaitDown(nodes[:2], c)
		cfgs[2].State = snapshot
		c = w.startWith(cfgs[2], addrOf(3), func(c *Cluster) {
			c.start, c.starts = starts[len(starts)-1], starts
			h, err := decodeHello(hello)
			if err != nil {
				t.Fatal(err)
			}
			w.setJournal(c, Journal{Found: h.Frame, Synced: func() uint64 { return lastFrame(snapshot) }})
			c.hello.Store(&hello)
			for n, p := range told {
				c.peers[n.cfg.Self].told, c.peers[n.cfg.Self].toldStart = p.told, p.toldStart
			}
		})
		w.awaitText(10*time.Minute, c, RolledBack)
	})
}

func lastFrame(s *memState) uint64 {
	b, _ := s.Load(keyJournal) // which never fails
	return binary.BigEndian.Uint64(append(make([]byte, 8-len(b)), b...))
}
