package antientropy

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"

	"github.com/dunlindb/dunlin/ring"
)

// Sources in different rounds: while members change nobody else brings them into one.
func TestSourcesInDifferentRoundsFillAll(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newChange(t, 100, Options{})
		c.adopt(c.joiner, c.moved)
		p := c.moved[0]
		c.holders(p)[1].store.with(p, func(part *memPart) { part.round = 6 })
		c.joiner.store.with(p, func(part *memPart) { part.round = 6 }) // told by that one
		k := c.keyIn(p)
		c.write(k, 2, "in an earlier round")
		// A key that a round had begun to remove, and that the others have removed already.
		gone := c.key(1)
		for i := 1; gone.Partition != p; i++ {
			gone = c.key(i)
		}
		c.holders(p)[0].store.with(p, func(part *memPart) { part.records[replica.Cursor{Bucket: gone.Bucket, Key: gone.Key}].removing = true })
		for _, n := range c.holders(p)[1:] {
			n.store.with(p, func(part *memPart) { part.drop(replica.Cursor{Bucket: gone.Bucket, Key: gone.Key}) })
		}
		c.know(2, c.both(), 0, 1, 2, 3, 4)
		c.start()
		poll.Eventually(c.t, time.Minute, "whole", func() bool { return len(c.filling(c.joiner)) == 0 })
		if got, _ := c.joiner.store.Get(k); got.Object.IsZero() {
			t.Error("a key of a source in an earlier round is missing")
		}
	})
}

// A second change comes while two nodes are still being filled for the first: they do not wait for each other.
func TestTwoJoinersAndASecondChange(t *testing.T) {
	const d = replica.MarkDamaged
	for name, tc := range map[string]struct {
		marks  [6]replica.Mark
		filled bool // the marks of filling are gone
	}{
		"all is well": {},
		// With durability os: what others hold no longer brings back what was lost, and nobody may wait for it.
		"the power was cut everywhere":                              {[6]replica.Mark{d, d, d, d, d, d}, false},
		"it was cut, and a disk forgot that a copy had been filled": {[6]replica.Mark{d | replica.MarkFilling, d, d, d, d, d}, false},
		"it was cut at two who had been filled":                     {[6]replica.Mark{3: d, 4: d}, true},
	} {
		t.Run(name, func(t *testing.T) { twoJoinersAndASecondChange(t, tc.marks, tc.filled) })
	}
}

func twoJoinersAndASecondChange(t *testing.T, marks [6]replica.Mark, filled bool) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 6, members: 3, partitions: 16, n: 3, idle: true})
		c := &change{world: w, old: w.ring}
		c.next = c.ringOf(2, 0, 1, 2, 3, 4)
		last := c.ringOf(3, 1, 2, 3, 4, 5)
		for i := range 200 {
			w.writeAll(w.key(i), "v")
		}
		three := []*ring.Ring{c.old, c.next, last}
		e, _ := ring.NewEpochs(three, 1, nil)
		for _, n := range w.nodes {
			for p := range 16 {
				if e.Holds(p, n.id) && !c.old.IsPrimary(p, n.id) {
					c.adopt(n, []int{p})
				}
			}
		}
		c.know(3, three, 0, 1, 2, 3, 4, 5)
		for i, n := range w.nodes {
			for p := range 16 {
				if marks[i] == 0 || !e.Holds(p, n.id) {
					continue
				}
				n.store.setMark(p, marks[i])
				if m, since := n.store.Marks(p); filled && m&replica.MarkFilling != 0 {
					if err := n.store.ClearMark(t.Context(), p, replica.MarkFilling, since); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
		c.start()
		for _, i := range []int{1, 2, 3, 4, 5} {
			poll.Eventually(c.t, 3*time.Minute, fmt.Sprint("whole: node ", i), func() bool {
				_, left := w.nodes[i].s.Unfilled()
				return len(left) == 0
			})
		}
	})
}

// 200 000 keys to an empty node: the sums of leaves are not asked for, and a message carries many keys of many
// partitions.
func TestFillingAnEmptyNodeIsEfficient(t *testing.T) {
	tier.Heavy(t)
	tier.SkipRace(t, "it measures")
	bubble(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 2, members: 1, partitions: 256, n: 2, idle: true})
		c := &change{world: w, old: w.ring, joiner: w.nodes[1]}
		c.next = c.ringOf(2, 0, 1)
		value := string(make([]byte, 100))
		const keys = 200_000
		for i := range keys {
			w.nodes[0].store.write(w.key(i), value, false, false)
		}
		e, _ := ring.NewEpochs(c.both(), 2, nil)
		c.moved = e.Filling(c.joiner.id)
		c.adopt(c.joiner, c.moved)
		c.know(2, c.both(), 0, 1)
		began := time.Now()
		x, err := c.once(1, 0)
		if err != nil {
			t.Fatal(err)
		}
		count := map[string]int{}
		bytes := 0
		for _, call := range c.takeCalls() {
			count[call.endpoint]++
			bytes += call.in + call.out
		}
		tr := c.joiner.s.Transfers()
		t.Logf("%d keys in %v of virtual time: %v messages, %d bytes a key, %+v", x.moved.Received, time.Since(began), count, bytes/keys, tr)
		if len(c.filling(c.joiner)) > 0 || x.moved.Received != keys || tr.Objects != keys {
			t.Errorf("%d partitions are left, %d keys came", len(c.filling(c.joiner)), x.moved.Received)
		}
		total := 0
		for _, n := range count {
			total += n
		}
		if count[EndpointLeaves] > 0 || total > 2*keys/quietKeys+2*keys/listKeys+100 || bytes > 350*keys {
			t.Errorf("%d messages, %v, %d bytes", total, count, bytes)
		}
	})
}

// n3 joins, and n1 is lost and removed before all have heard that the join has ended: n2 has the first epoch as its base, and n3
// the second. A write that n0 and n1 acknowledged must not be missing at both of the others, of which one was no owner in the
// second epoch, and the other none in the first.
func TestMembersWithDifferentBasesAreFilled(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 4, members: 3, partitions: 16, n: 3, idle: true})
		c := &change{world: w, old: w.ring}
		c.next = c.ringOf(2, 0, 1, 2, 3)
		last := c.ringOf(3, 0, 2, 3)
		var written []replica.Key
		for i := range 100 {
			k := w.key(i)
			if owners := c.next.Primaries(k.Partition); slices.Contains(owners, w.nodes[2].id) || !slices.Contains(owners, w.nodes[3].id) {
				continue
			}
			w.nodes[0].store.write(k, "v", true, false)
			written = append(written, k)
		}
		c.removed = append(c.removed, w.nodes[1].id)
		c.know(3, []*ring.Ring{c.old, c.next, last}, 0, 2)
		c.know(3, []*ring.Ring{c.next, last}, 3)
		if len(written) == 0 {
			t.Fatal("no key is like that")
		}
		_, left := w.nodes[2].s.Unfilled()
		for _, k := range written {
			if !slices.Contains(left, k.Partition) {
				t.Fatalf("n2 says that it holds everything of partition %d, and lacks %s", k.Partition, k.Key)
			}
		}
		c.start()
		poll.Eventually(w.t, time.Minute, "filled", func() bool { _, left := w.nodes[2].s.Unfilled(); return len(left) == 0 })
		for _, k := range written {
			if got, err := w.nodes[2].store.Get(k); err != nil || got.Object.IsZero() {
				t.Errorf("n2 lacks %s after it was filled (%v)", k.Key, err)
			}
		}
	})
}

// A node still deletes old records of a partition when exchanges begin, and these pass the partition by. The next ones come when it is
// empty, and not only when it is their turn again.
func TestAPartitionThatIsNotReadyIsFilledOnceItIs(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newChange(t, 100, Options{Interval: 24 * time.Hour})
		c.adopt(c.joiner, c.moved)
		late := c.moved[0]
		c.joiner.store.with(late, func(p *memPart) { p.unready = true })
		c.know(2, c.both(), 0, 1, 2, 3, 4)
		c.start()
		poll.Eventually(c.t, 10*time.Minute, "the others are filled", func() bool { return slices.Equal(c.filling(c.joiner), []int{late}) })
		c.joiner.store.with(late, func(p *memPart) { p.unready = false })
		poll.Eventually(c.t, time.Minute, "filled", func() bool { return len(c.filling(c.joiner)) == 0 })
	})
}
