package antientropy

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

func (n *testNode) damage(k replica.Key) {
	n.store.with(k.Partition, func(p *memPart) { p.records[replica.Cursor{Bucket: k.Bucket, Key: k.Key}].corrupt = true })
}

// copyKey merges one node's copy of a key into another's.
func (w *world) copyKey(k replica.Key, to, from *testNode) {
	w.t.Helper()
	got, err := from.store.Get(k)
	if err == nil {
		err = to.store.Merge(w.t.Context(), k, got.Object, replica.MergeOptions{})
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// ask has a node make one exchange with a peer.
func (w *world) ask(n, peer *testNode) {
	w.t.Helper()
	if _, err := w.once(n.index, peer.index); err != nil {
		w.t.Fatal(err)
	}
}

// A damaged record is healed from all others, whether a read or the scrub finds it. Where there are none it stays damaged: it must not
// read as one that was never written.
func TestADamagedRecordIsHealedOrStaysDamaged(t *testing.T) {
	for _, c := range []struct {
		nodes int
		scrub time.Duration // negative: a read finds it
	}{{1, -1}, {3, -1}, {1, 10 * time.Second}, {3, 10 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, worldOptions{nodes: c.nodes, partitions: 8, opt: Options{Interval: 24 * time.Hour, ScrubEvery: c.scrub}})
			k := w.key(1)
			w.writeAll(k, "v")
			n := w.nodes[0]
			n.damage(k)
			time.Sleep(time.Minute)
			if c.scrub < 0 {
				n.s.Heal(k)
			}
			time.Sleep(time.Minute)
			healed := c.nodes > 1
			if got, err := n.store.Get(k); err != nil || got.Corrupt == healed || got.Object.IsZero() == healed || n.s.Alone(k) == healed {
				t.Errorf("%d nodes, scrub %v: %+v, %v, alone %v", c.nodes, c.scrub, got, err, n.s.Alone(k))
			}
		})
	}
}

// In a strong bucket, the next request puts a promise in the place of a damaged record. Healing an only copy then loses its value.
func TestTheLogNamesAnOnlyCopyThatIsHealedWithoutItsValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 1, partitions: 8, idle: true, opt: Options{ScrubEvery: -1}})
		k, n := w.key(1), w.nodes[0]
		var log strings.Builder
		n.s.log = slog.New(slog.NewTextHandler(&log, nil))
		w.writeAll(k, "v")
		got, err := n.store.Get(k)
		if err != nil {
			t.Fatal(err)
		}
		n.damage(k)
		if err := n.store.Merge(t.Context(), k, vclock.Object{Context: got.Object.Context}, replica.MergeOptions{}); err != nil {
			t.Fatal(err)
		}
		if healed, err := n.s.heal(t.Context(), nil, k, nil); !healed || err != nil || !strings.Contains(log.String(), "is given up") {
			t.Errorf("healed %v, %v; the log: %s", healed, err, &log)
		}
	})
}

// newLeave has two nodes and one replica of each key. The first node is to leave.
func newLeave(t *testing.T) (c *change, leaver, heir *testNode) {
	w := newWorld(t, worldOptions{nodes: 2, partitions: 8, n: 1, idle: true, opt: Options{ScrubEvery: -1}})
	c = &change{world: w, old: w.ring}
	c.next = c.ringOf(2, 1)
	leaver, heir = w.nodes[0], w.nodes[1]
	c.moved = c.old.Owned(leaver.id)
	c.adopt(heir, c.moved)
	return c, leaver, heir
}

// With one replica of each key, a node that leaves has a record that it cannot read. If the node that gets the key has a copy already, the
// record is healed from that. Otherwise it is given up: the leave would never end.
func TestADamagedRecordHoldsUpNoLeave(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, leaver, heir := newLeave(t)
		lost, copied := c.keyIn(c.moved[0]), c.keyIn(c.moved[1])
		for _, k := range []replica.Key{lost, copied} {
			c.write(k, 0, "v")
		}
		c.copyKey(copied, heir, leaver)
		leaver.damage(lost)
		leaver.damage(copied)
		c.know(2, []*ring.Ring{c.old, c.next}, 0, 1)
		c.start()
		poll.Eventually(c.t, 2*time.Minute, "the heir has all", func() bool { _, left := heir.s.Unfilled(); return len(left) == 0 })
		leaver.s.Heal(copied)
		time.Sleep(time.Minute)
		if got, err := leaver.store.Get(copied); err != nil || got.Corrupt || got.Object.IsZero() {
			t.Errorf("the heir has a copy, and the leaver %+v, %v", got, err)
		}
	})
}

// A write is on two old owners. The record of the one that stays is incomplete, and it asks the one that goes. The request waits there for the
// budget. Meanwhile the old epoch ends, and the partition is dropped. That there is nothing must not heal the record.
func TestARecordIsNotHealedFromADroppedPartition(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 4, members: 3, partitions: 16, n: 3, idle: true})
		c := &change{world: w, old: w.ring}
		c.next = c.ringOf(2, 0, 1, 2, 3)
		stays, goes, gainer := w.nodes[0], w.nodes[1], w.nodes[3]
		k := w.key(0)
		for i := 1; c.next.IsPrimary(k.Partition, goes.id); i++ {
			k = w.key(i)
		}
		w.writeAll(k, "old")
		goes.store.write(k, "new", true, false)
		c.copyKey(k, stays, goes) // acknowledged with w=2
		stays.damage(k)
		c.copyKey(k, stays, w.nodes[2]) // an exchange: the record is incomplete now
		c.copyKey(k, gainer, goes)      // it is filled
		c.know(2, c.both(), 0, 1, 2, 3)

		goes.s.pace.spend(goes.s.opt.BytesPerSecond*5/2, time.Now()) // it has filled the gainer
		w.net.Go(func() {
			time.Sleep(time.Second)
			c.know(2, []*ring.Ring{c.next}, 0, 1, 2, 3)
			goes.store.with(k.Partition, func(p *memPart) { p.drop(replica.Cursor{Bucket: k.Bucket, Key: k.Key}) })
		})
		stays.s.healOne(t.Context(), stays.Epochs(), k, map[ring.NodeID]bool{})
		got, _ := stays.store.Get(k)
		if v := string(got.Object.Siblings[0].Value); !got.Incomplete && v != "new" {
			t.Errorf("the record counts again, and holds %q", v)
		}
	})
}

// A write is on two of three old owners. One after the other loses it, and is healed from the other. The joiner asks each while its
// record is incomplete. It must not count as whole without the write.
func TestAJoinerIsNotFilledFromIncompleteRecords(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newChange(t, 0, Options{})
		k := c.keyIn(c.moved[0])
		owners := c.holders(k.Partition)
		c.writeAll(k, "old")
		owners[0].store.write(k, "new", true, false)
		c.copyKey(k, owners[1], owners[0]) // acknowledged with w=2
		c.adopt(c.joiner, c.moved)
		c.know(2, c.both(), 0, 1, 2, 3, 4)

		c.ask(c.joiner, owners[2])
		for _, n := range owners[:2] {
			n.damage(k)
			c.copyKey(k, n, owners[2]) // an exchange: the record is incomplete now
			c.ask(c.joiner, n)
			n.s.healOne(t.Context(), n.Epochs(), k, map[ring.NodeID]bool{})
			if got, _ := n.store.Get(k); got.Incomplete || string(got.Object.Siblings[0].Value) != "new" {
				t.Fatalf("an old owner is not healed: %+v", got)
			}
		}
		got, _ := c.joiner.store.Get(k)
		if v := string(got.Object.Siblings[0].Value); v != "new" && !slices.Contains(c.filling(c.joiner), k.Partition) {
			t.Errorf("the joiner's copy counts, and holds %q", v)
		}
	})
}

// Three owners become one. It has taken a write from one of the others, fails to read it, and gets an older value from the last. The
// others must keep their copies until it is healed.
func TestAPartitionIsNotWholeBeforeItsRecordsAreHealed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, stays := newNarrowing(t)
		w, k := c.world, c.key(0)
		whole := func() bool { _, left := stays.s.Unfilled(); return !slices.Contains(left, k.Partition) }
		w.writeAll(k, "old")
		w.nodes[1].store.write(k, "new", true, false)

		c.ask(stays, w.nodes[1])
		stays.damage(k)
		c.ask(stays, w.nodes[2])
		if whole() {
			t.Fatal("whole with an incomplete record")
		}
		c.start()
		poll.Eventually(c.t, time.Minute, "whole", whole)
		if got, _ := stays.store.Get(k); got.Incomplete || string(got.Object.Siblings[0].Value) != "new" {
			t.Errorf("the record is %+v", got)
		}
	})
}

// No round of reaping goes on while members change. So a source heals a record that one had begun to remove, or the filling would wait for ever.
func TestAnIncompleteRecordUnderRemovalHoldsUpNoJoin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newChange(t, 0, Options{ScrubEvery: -1})
		k := c.keyIn(c.moved[0])
		c.writeAll(k, "v")
		c.holders(k.Partition)[0].store.with(k.Partition, func(p *memPart) {
			r := *p.records[replica.Cursor{Bucket: k.Bucket, Key: k.Key}]
			r.incomplete, r.removing = true, true
			p.put(k, r)
		})
		c.adopt(c.joiner, c.moved)
		c.know(2, c.both(), 0, 1, 2, 3, 4)
		c.start()
		poll.Eventually(c.t, 2*time.Minute, "filled", func() bool { return len(c.filling(c.joiner)) == 0 })
	})
}

// With one replica, a node that leaves has a record that it cannot read. It is in a reap round that the heir has missed, or that had begun to
// remove the record. Nobody drives rounds while members change.
func TestAReapRoundHoldsUpNoHealing(t *testing.T) {
	for name, reap := range map[string]func(*memPart, replica.Key){
		"missed": func(p *memPart, _ replica.Key) { p.round++ },
		"removing": func(p *memPart, k replica.Key) {
			p.records[replica.Cursor{Bucket: k.Bucket, Key: k.Key}].removing = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c, leaver, heir := newLeave(t)
				k := c.keyIn(c.moved[0])
				leaver.store.write(k, "", true, true)
				leaver.damage(k)
				leaver.store.with(k.Partition, func(p *memPart) { reap(p, k) })
				c.know(2, c.both(), 0, 1)
				c.start()
				poll.Eventually(c.t, 5*time.Minute, "the heir has all", func() bool { _, left := heir.s.Unfilled(); return len(left) == 0 })
			})
		})
	}
}
