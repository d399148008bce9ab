package antientropy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

const ocean = 150 * time.Millisecond // a round trip between regions

// newRegions is a world whose nodes are in the given regions, with an ocean between any two regions.
func newRegions(t *testing.T, o worldOptions, regions string) *world {
	o.regions = strings.Fields(regions)
	o.nodes = len(o.regions)
	w := newWorld(t, o)
	w.setFault(func(from, to int, _ string) fault {
		if o.regions[from] != o.regions[to] {
			return fault{Delay: ocean}
		}
		return fault{}
	})
	return w
}

// The node that gets the writes pushes them, or the one that lacks them fetches them. Both have clients all the time.
func TestFarPeersCatchUpInFewRoundTrips(t *testing.T) {
	for _, from := range []int{0, 1} {
		var trips []int
		for _, regions := range []string{"nyc nyc", "nyc tokyo"} {
			bubble(t, func(t *testing.T) {
				w := newRegions(t, worldOptions{partitions: 256, idle: true}, regions)
				for i := range 2400 {
					w.nodes[0].store.write(w.key(i), "v", true, false)
				}
				for _, n := range w.nodes {
					n.load.under.Store(1)
				}
				if _, err := w.once(from, 1-from); err != nil || w.difference() != "" {
					t.Fatalf("%s: %v %s", regions, err, w.difference())
				}
				trips = append(trips, len(w.takeCalls()))
			})
		}
		t.Logf("node %d begins: %d round trips near, %d far", from, trips[0], trips[1])
		if 3*trips[1] > trips[0] {
			t.Errorf("node %d begins: %d round trips with a near peer, %d with a far one", from, trips[0], trips[1])
		}
	}
}

// One partition's list spans several pieces and several answers.
func TestLongListsForAFarPeer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newRegions(t, worldOptions{partitions: 8, idle: true}, "nyc tokyo")
		for i, keys := 0, 0; keys < maxEntries+700; i++ {
			if k := w.key(i); k.Partition == 3 || i < 50 {
				w.nodes[1].store.write(k, "v", true, false)
				keys++
			}
		}
		if _, err := w.once(0, 1); err != nil || w.difference() != "" {
			t.Fatal(err, w.difference())
		}
		lists := slices.DeleteFunc(w.takeCalls(), func(c callRecord) bool { return c.endpoint != EndpointKeys && c.endpoint != EndpointDiff })
		if len(lists) != 2 {
			t.Errorf("%d requests for keys, want 2", len(lists))
		}
	})
}

func TestARegionCatchesUpSoonAfterItsReturn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newRegions(t, worldOptions{partitions: 64}, "nyc nyc nyc tokyo tokyo tokyo")
		time.Sleep(30 * time.Second)
		for _, n := range w.nodes[3:] {
			w.setDown(n, true)
		}
		for i := range 600 {
			w.nodes[i%3].store.write(w.key(i), "v", true, false)
		}
		time.Sleep(time.Minute)
		for _, n := range w.nodes[3:] {
			w.setDown(n, false)
		}
		w.settle(8 * time.Second)
	})
}

// Gossip still calls Tokyo alive, so its three exchanges hang until they time out.
func TestASilentRegionDelaysNoOtherExchange(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newRegions(t, worldOptions{idle: true}, "nyc nyc london tokyo tokyo tokyo")
		w.setFault(func(_, to int, _ string) fault { return fault{Lost: to >= 3} })
		for to := 3; to < 6; to++ {
			w.net.Go(func() { _, _ = w.once(0, to) })
		}
		time.Sleep(time.Second)
		began := time.Now()
		for _, to := range []int{1, 2} {
			if _, err := w.once(0, to); err != nil || time.Since(began) > time.Second {
				t.Errorf("with node %d after %v: %v", to, time.Since(began), err)
			}
		}
		w.net.Close()
	})
}

// The peer's disk is so slow that it cannot merge a large message in time.
func TestSmallMessagesFollowATimeOut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newRegions(t, worldOptions{idle: true}, "nyc tokyo")
		for i := range 1500 {
			w.nodes[0].store.write(w.key(i), "v", true, false)
		}
		w.nodes[1].store.commit = time.Second
		w.nodes[1].load.under.Store(1)
		if _, err := w.once(0, 1); err == nil {
			t.Fatal("the large message did not time out")
		}
		if x, err := w.once(0, 1); err != nil && err != errTurnOver || x.moved.Sent < 500 {
			t.Errorf("the next exchange sent %d objects: %v", x.moved.Sent, err)
		}
	})
}

// joinInNYC has the last node join the region of the first ones. All nodes know of the change.
func joinInNYC(t *testing.T, keys int) *change {
	w := newRegions(t, worldOptions{members: 4, n: 2, idle: true}, "nyc nyc tokyo tokyo nyc")
	c := &change{world: w, old: w.ring, joiner: w.nodes[4]}
	l := c.old.Layout()
	l.Epoch, l.Members = 2, append(slices.Clone(l.Members), ring.Member{ID: c.joiner.id, Name: "n4", Weight: 1, Region: "nyc"})
	var err error
	if c.next, err = ring.New(l, 2); err != nil {
		t.Fatal(err)
	}
	for i := range keys {
		w.writeAll(w.key(i), fmt.Sprint("value-", i))
	}
	c.know(2, c.both(), 0, 1, 2, 3, 4)
	c.moved = c.joiner.Epochs().Filling(c.joiner.id)
	c.adopt(c.joiner, c.moved)
	return c
}

func TestAJoinerIsFilledFromNearSources(t *testing.T) {
	for _, nearDown := range []bool{false, true} {
		bubble(t, func(t *testing.T) {
			c := joinInNYC(t, 800)
			c.setFault(func(_, to int, _ string) fault { // the far sources answer first
				if to < 2 {
					return fault{Delay: time.Second}
				}
				return fault{}
			})
			c.setDown(c.nodes[0], nearDown)
			c.setDown(c.nodes[1], nearDown)
			c.start()
			poll.Eventually(c.t, time.Minute, "copied", func() bool { return c.holdsAll(c.joiner, c.moved) == "" })
			fromFar := slices.ContainsFunc(c.takeCalls(), func(r callRecord) bool {
				return r.from == 4 && r.to >= 2 && r.endpoint == EndpointObjects
			})
			if fromFar != nearDown {
				t.Errorf("near sources down: %v, objects from far ones: %v", nearDown, fromFar)
			}
			c.setDown(c.nodes[0], false)
			c.setDown(c.nodes[1], false)
			poll.Eventually(c.t, time.Minute, "whole", func() bool { return len(c.filling(c.joiner)) == 0 })
		})
	}
}
