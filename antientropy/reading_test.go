package antientropy

import (
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// The member that is the last to say that it reads by the newest epoch ends the older one at once, and writes by the newest alone. The others
// have not heard that yet, and read by the newest, too. One of them loses a write that, beside it, only an owner of the newest epoch has. It
// must not count again, neither as a whole nor with this record, before it has heard that owner.
func TestDamageIsMendedByTheOwnersThatAreRead(t *testing.T) {
	for _, what := range []string{"the partition", "the record"} {
		t.Run(what, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := newWorld(t, worldOptions{nodes: 4, members: 3, partitions: 16, n: 3, idle: true})
				c := &change{world: w, old: w.ring}
				c.next = c.ringOf(2, 0, 1, 2, 3)
				lossy, gainer := w.nodes[0], w.nodes[3]
				k := w.key(0)
				for i := 1; !c.next.IsPrimary(k.Partition, lossy.id) || !c.next.IsPrimary(k.Partition, gainer.id); i++ {
					k = w.key(i)
				}
				gainer.store.write(k, "v", true, false)
				c.know(2, []*ring.Ring{c.next}, 3)
				c.know(2, c.both(), 0, 1, 2)
				for _, n := range w.nodes[:3] {
					e, err := n.epochs.ReadBy(2)
					if err != nil {
						t.Fatal(err)
					}
					n.epochs = e
				}
				if what == "the partition" {
					lossy.store.setMark(k.Partition, replica.MarkDamaged)
				} else {
					lossy.store.write(k, "v", true, false)
					lossy.store.with(k.Partition, func(p *memPart) { p.records[replica.Cursor{Bucket: k.Bucket, Key: k.Key}].corrupt = true })
				}
				counts := func() bool {
					mark, _ := lossy.store.Marks(k.Partition)
					got, err := lossy.store.Get(k)
					return err == nil && mark == 0 && !got.Corrupt && !got.Incomplete
				}
				w.setDown(gainer, true)
				c.start()
				lossy.s.Heal(k)
				time.Sleep(5 * time.Minute)
				if counts() {
					t.Error("it counts, and lacks a write")
				}
				w.setDown(gainer, false)
				poll.Eventually(w.t, time.Minute, "it counts", counts)
				if got, _ := lossy.store.Get(k); !slices.ContainsFunc(got.Object.Siblings, func(s vclock.Sibling) bool { return string(s.Value) == "v" }) {
					t.Error("it lacks the write")
				}
			})
		})
	}
}
