package coordinator

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/vclock"
)

// This is the known limit "Damage during a repair or move". Two primaries are down, so the third one and a hint acknowledge a write with
// w=2. That primary's copy is damaged, and is healed from the other two before they get their hints. The hints' nodes do not answer the
// session's next read. No primary knows the write, so the read takes it for reaped. With any one fault less, the session sees its write.
func TestASessionMissesAWriteOnlyAfterFourFaults(t *testing.T) {
	for _, c := range []struct {
		down                    int
		damaged, silent, missed bool
	}{{2, true, true, true}, {1, true, true, false}, {2, false, true, false}, {2, true, false, false}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 5)
			defer w.close()
			own, _ := w.primaries("k")
			n, k := own[0], own[0].key("k")
			client := &reader{w: w, must: map[string]map[vclock.Dot]bool{}, context: map[string]vclock.Context{}}
			for _, away := range own[1 : 1+c.down] {
				w.setDown(away, true)
			}
			client.put(n, "k", 1) // with w=2
			time.Sleep(time.Second)
			for _, other := range w.nodes {
				w.setDown(other, c.silent && !slices.Contains(own, other))
			}
			if c.damaged {
				n.mu.Lock()
				n.corrupt[k], n.records[k] = true, vclock.Record{}
				n.mu.Unlock()
				if err := (&promises{world: w}).healFromOthers(n, k, 0); err != nil {
					t.Fatal(err)
				}
			}
			client.get(n, "k")
			if len(client.must["k"]) != 1 || client.reads != 1 || client.doubts != 0 || client.behind > 0 != c.missed {
				t.Errorf("%+v: %+v", c, client)
			}
			if w.hinted(own[1], "k") == 0 {
				t.Errorf("%+v: no hint holds the write", c)
			}
		})
	}
}
