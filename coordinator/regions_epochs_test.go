package coordinator

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/peernet"
	"github.com/dunlindb/dunlin/ring"
)

// ringIn is the ring of an epoch with the given members, in which some regions hold copies.
func (w *world) ringIn(epoch uint64, regions []string, members ...int) *ring.Ring {
	l := w.ringOf(epoch, members...).Layout()
	l.Regions, l.Primaries = regions, nil
	r, err := ring.New(l, 3)
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

// hasMajority reports whether the holders of a key satisfy w=local in a region of one ring. It is written apart from the code under test.
func (w *world) hasMajority(r *ring.Ring, key, region string, holds func(*testNode) bool) bool {
	var near, all []*testNode
	for _, id := range r.Primaries(r.Partition("b", key)) {
		n := w.nodes[id[0]-1]
		if all = append(all, n); n.region() == region {
			near = append(near, n)
		}
	}
	if near == nil {
		near = all
	}
	n := len(near)
	return 2*len(slices.DeleteFunc(near, func(n *testNode) bool { return !holds(n) })) > n
}

// While two epochs live, random nodes refuse a write. It is acknowledged exactly if it has its majorities in both rings. A local read by
// either ring then finds it, although the nodes that hold it answer last.
func TestLocalReadsMeetWritesThroughChangesOfRegions(t *testing.T) {
	all, two, three := []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}, []string{"london", "nyc"}, []string{"london", "nyc", "tokyo"}
	type layout struct {
		regions []string
		members []int
	}
	for name, change := range map[string][2]layout{
		"a region is added":           {{two, all}, {three, all}},
		"a region is dropped":         {{three, all}, {two, all}},
		"the second region is added":  {{two[1:], all[:4]}, {two, all[:8]}},
		"a region grows":              {{three, all[:9]}, {three, all}},
		"a region shrinks":            {{three, all}, {three, all[:10]}},
		"one grows, another shrinks":  {{three, all[:9]}, {three, all[3:]}},
		"a region loses its last one": {{three, all[:9]}, {two, all[:8]}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newCities(t)
				e := w.live(1, w.ringIn(1, change[0].regions, change[0].members...), w.ringIn(2, change[1].regions, change[1].members...))
				random := rand.New(rand.NewPCG(1, 2))
				acked := 0
				const writes = 60
				for i := range writes {
					if w.writeAndRead(e, fmt.Sprint("k", i), random) {
						acked++
					}
				}
				if acked < writes/10 || acked > writes*9/10 {
					t.Errorf("%d of %d writes were acknowledged: one outcome is hardly tested", acked, writes)
				}
			})
		})
	}
}

func (w *world) writeAndRead(e *ring.Epochs, key string, random *rand.Rand) (acked bool) {
	var members []*testNode
	for _, m := range e.Members() {
		members = append(members, w.nodes[m.ID[0]-1])
	}
	asked, word, refusing := members[random.IntN(len(members))], []int{quorum.Local, quorum.Local, quorum.Each}[random.IntN(3)], random.Uint32()&random.Uint32()
	w.know(e)
	w.setFault(func(_, to int, endpoint string) *fault {
		if endpoint == EndpointMerge && refusing&(1<<to) != 0 {
			return &fault{Err: peernet.ErrStopping}
		}
		return nil
	})
	_, err := w.put(asked, PutRequest{Key: key, Write: value("v"), W: word})
	synctest.Wait()
	holds := func(n *testNode) bool { return len(n.values(key)) > 0 }
	enough := true
	for _, r := range e.Rings() {
		regions := []string{asked.region()}
		if word == quorum.Each {
			regions = r.Regions()
		}
		for _, region := range regions {
			enough = enough && w.hasMajority(r, key, region, holds)
		}
	}
	if enough != (err == nil) {
		w.t.Fatalf("%s with w=%d through node %d: has its majorities: %v, error: %v", key, word, asked.index, enough, err)
	}
	if err != nil {
		return false
	}
	w.setFault(func(_, to int, _ string) *fault {
		if holds(w.nodes[to]) {
			return &fault{Delay: 5 * time.Millisecond}
		}
		return nil
	})
	for _, r := range e.Rings() {
		by, err := e.ReadBy(r.Epoch())
		if err != nil {
			w.t.Fatal(err)
		}
		for _, n := range members {
			if word == quorum.Local && n.region() != asked.region() {
				continue
			}
			w.know(by, n)
			got, err := n.c.Get(w.t.Context(), GetRequest{Bucket: "b", Key: key, R: quorum.Local, noRepair: true})
			if err != nil || len(values(got.Object)) != 1 {
				w.t.Fatalf("%s with w=%d through node %d, read by epoch %d through node %d: %q, %v", key, word, asked.index, r.Epoch(), n.index, values(got.Object), err)
			}
			w.know(e, n)
		}
	}
	return true
}

// The sender still knows one region. Its write must be local all the same where the second region is known.
func TestAForwardedWriteKeepsItsWordAcrossTheFirstChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCities(t)
		old, next := w.ringIn(1, []string{"nyc"}, 0, 1, 2, 3), w.ringIn(2, []string{"london", "nyc"}, 0, 1, 2, 3, 4, 5, 6, 7)
		_, other := w.in("nyc", "k")
		w.know(w.live(1, old, next))
		w.know(w.live(1, old), other)
		w.betweenRegions(fault{Err: peernet.ErrStopping})
		if _, err := w.put(other, localPut("k", value("v"))); err != nil {
			t.Errorf("w=local: %v", err)
		}
		_, err := w.put(other, PutRequest{Key: "k", Write: value("v"), W: quorum.Each})
		wantQuorumError(t, err, "in region london")
	})
}

// A far replica refuses the epoch, and near ones are overloaded. The write fails at once, and does not ask the far one for its layout.
func TestALocalWriteLearnsNoEpochFromAfar(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCities(t)
		own, _ := w.in("nyc", "k")
		w.know(w.live(2, w.ringOf(2, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11)), w.nodes[4:]...)
		for _, n := range own[1:] {
			n.full, n.merging = replica.ErrOverloaded, func() { time.Sleep(time.Millisecond) }
		}
		_, err := w.put(own[0], localPut("k", value("v")))
		if wantQuorumError(t, err, "in region nyc, too few replicas could store"); own[0].learns.Load() > 0 {
			t.Error("the coordinator asked for a layout")
		}
	})
}
