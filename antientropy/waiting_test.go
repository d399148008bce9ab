package antientropy

import (
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

// newNarrowing has three owners of each key, of which the first is to be the only one.
func newNarrowing(t *testing.T) (c *change, stays *testNode) {
	w := newWorld(t, worldOptions{nodes: 3, partitions: 16, n: 3, idle: true, opt: Options{ScrubEvery: -1}})
	c = &change{world: w, old: w.ring}
	c.next = c.ringOf(2, 0)
	c.know(2, c.both(), 0, 1, 2)
	return c, w.nodes[0]
}

// Three owners become one. A partition is whole early, while others are still to do. Then a read finds one of its records damaged, and the
// request of the healing is lost. The node must not report that it has everything: the others would drop the only whole copies.
func TestARecordThatIsDamagedLaterHoldsUpTheChange(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, stays := newNarrowing(t)
		k, later := c.key(0), c.key(1)
		c.writeAll(k, "v")
		stays.store.with(later.Partition, func(p *memPart) { p.unready = true })
		c.ask(stays, c.nodes[1])
		c.ask(stays, c.nodes[2])
		if _, left := stays.s.Unfilled(); !slices.Equal(left, []int{later.Partition}) || k.Partition == later.Partition {
			t.Fatalf("unfilled: %v", left)
		}

		stays.damage(k)
		stays.s.Heal(k)
		c.setFault(func(int, int, string) fault { return fault{Lost: true} })
		stays.s.healOne(t.Context(), stays.Epochs(), k, map[ring.NodeID]bool{})
		c.setFault(nil)
		stays.store.with(later.Partition, func(p *memPart) { p.unready = false })
		c.ask(stays, c.nodes[1])
		c.ask(stays, c.nodes[2])
		got, _ := stays.store.Get(k)
		if _, left := stays.s.Unfilled(); len(left) == 0 && got.Corrupt {
			t.Fatal("the node has everything, it says, while a damaged record waits to be healed")
		}
		c.start()
		poll.Eventually(c.t, time.Minute, "whole", func() bool { _, left := stays.s.Unfilled(); return len(left) == 0 })
	})
}

// As TestAPartitionIsNotWholeBeforeItsRecordsAreHealed, but the damage has taken more records than the queue of healings holds.
func TestAPartitionIsNotWholeWithMoreDamageThanTheQueueHolds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, stays := newNarrowing(t)
		var keys []replica.Key
		for i := range maxHeals + 100 {
			k := c.key(i)
			keys = append(keys, k)
			c.writeAll(k, "old")
			c.nodes[1].store.write(k, "new", true, false)
			c.copyKey(k, stays, c.nodes[1]) // acknowledged with w=2
		}
		c.ask(stays, c.nodes[1])
		for _, k := range keys {
			stays.damage(k)
		}
		c.ask(stays, c.nodes[2])
		for _, k := range stays.s.heals.keys() {
			stays.s.healOne(t.Context(), stays.Epochs(), k, map[ring.NodeID]bool{})
		}
		stays.s.watchMarks(t.Context(), stays.Epochs())

		check := func() {
			t.Helper()
			_, left := stays.s.Unfilled()
			lacks := 0
			for _, k := range keys {
				if got, _ := stays.store.Get(k); !slices.Contains(left, k.Partition) && (got.Corrupt || string(got.Object.Siblings[0].Value) != "new") {
					lacks++
				}
			}
			if lacks > 0 {
				t.Fatalf("whole partitions lack %d acknowledged writes; %d partitions are unfilled", lacks, len(left))
			}
		}
		check()
		c.start()
		poll.Eventually(c.t, 5*time.Minute, "whole", func() bool { _, left := stays.s.Unfilled(); return len(left) == 0 })
		check()
	})
}

// The keeper of a narrowed partition lists and reads it beside one source. For the others, equal sums are enough, unless it found damage.
func TestANarrowedPartitionIsReadOnce(t *testing.T) {
	for name, damage := range map[string]func(*change, replica.Key){
		"intact":  nil,
		"damaged": func(c *change, k replica.Key) { c.writeAll(k, "w") },
		"damaged, and the first source lacks it": func(c *change, k replica.Key) {
			c.nodes[2].store.write(k, "w", true, false)
			c.copyKey(k, c.nodes[0], c.nodes[2])
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c, stays := newNarrowing(t)
				c.writeAll(c.key(0), "v")
				if k := c.key(1); damage != nil {
					damage(c, k)
					stays.damage(k)
				}
				lists := func(source *testNode) bool {
					c.takeCalls()
					c.ask(stays, source)
					return slices.ContainsFunc(c.takeCalls(), func(r callRecord) bool { return r.endpoint == EndpointKeys })
				}
				if !lists(c.nodes[1]) {
					t.Error("the first source's keys were not listed")
				}
				if again := lists(c.nodes[2]); again != (damage != nil) {
					t.Errorf("the second source's keys were listed: %v", again)
				}
				if _, left := stays.s.Unfilled(); damage == nil && len(left) > 0 {
					t.Errorf("unfilled: %v", left)
				}
			})
		})
	}
}
