package antientropy

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/tier"

	"github.com/dunlindb/dunlin/ring"
)

// everywhere reports whether a node knows that all primaries hold its copy of a key.
func (n *testNode) everywhere(t *testing.T, k replica.Key) bool {
	t.Helper()
	got, err := n.store.Get(k)
	if err != nil {
		t.Fatal(err)
	}
	return n.s.Everywhere(k, got.Digest)
}

func (w *world) mustExchange(a, b int) {
	w.t.Helper()
	if _, err := w.once(a, b); err != nil {
		w.t.Fatal(err)
	}
}

func TestANodeKnowsWhatAllPrimariesHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 3, partitions: 1, idle: true})
		k, n := w.key(1), w.nodes[0]
		want := func(want bool, after string) {
			t.Helper()
			if got := n.everywhere(t, k); got != want {
				t.Errorf("after %s: %v", after, got)
			}
		}
		w.writeAll(k, "old")
		want(false, "a write")
		w.mustExchange(0, 1)
		want(false, "an exchange with one of two others")
		w.mustExchange(0, 2)
		want(true, "exchanges with both")

		n.store.write(k, "new", true, false)
		want(false, "another write")
		w.mustExchange(0, 1)
		w.mustExchange(0, 2)
		want(false, "exchanges that found it missing")
		w.mustExchange(0, 1)
		w.mustExchange(0, 2)
		want(true, "exchanges that found it")

		next := w.ring.Layout()
		next.Epoch++
		r, err := ring.New(next, 3)
		if err != nil {
			t.Fatal(err)
		}
		w.setRing(r)
		want(false, "a change of members")
	})
}

// The peer compares its roots with what this node held when the exchange began.
func TestAWriteDuringAnExchangeIsNotEverywhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, worldOptions{nodes: 2, partitions: 1, n: 2, idle: true})
		k := w.key(1)
		w.writeAll(k, "old")
		w.setFault(func(_, _ int, endpoint string) fault {
			if endpoint == EndpointRoots {
				w.nodes[0].store.write(k, "new", true, false)
			}
			return fault{}
		})
		w.mustExchange(0, 1)
		if w.nodes[0].everywhere(t, k) {
			t.Error("the node takes a write for one that the peer holds, which has never seen it")
		}
	})
}

// Whatever is written where, and whatever exchanges come to: what passes for held everywhere is.
func TestNothingPassesForEverywhereThatIsNot(t *testing.T) {
	tier.SkipRace(t, "15,000 steps, one after another")
	known := 0
	for seed := range tier.AllSeeds(50) {
		synctest.Test(t, func(t *testing.T) {
			dice := rand.New(rand.NewPCG(seed, 1))
			w := newWorld(t, worldOptions{nodes: 4, partitions: 4, idle: true})
			w.setFault(func(int, int, string) fault { return fault{Lost: dice.IntN(10) == 0, AnswerLost: dice.IntN(10) == 0} })
			for i := range 300 {
				k := w.key(dice.IntN(10))
				switch dice.IntN(10) {
				case 0:
					w.write(k, dice.IntN(3), fmt.Sprint(i))
				case 1:
					w.writeAll(k, fmt.Sprint(i))
				default:
					if a, b := dice.IntN(4), dice.IntN(4); a != b {
						_, _ = w.once(a, b) // it may fail
					}
				}
				known += w.checkEverywhere(t)
			}
		})
	}
	if known < 10000 {
		t.Errorf("only %d copies were known to be everywhere: the test shows nothing", known)
	}
}

// checkEverywhere checks what primaries say of each key, and returns how many copies are known to be everywhere.
func (w *world) checkEverywhere(t *testing.T) (known int) {
	for i := range 10 {
		k := w.key(i)
		for _, n := range w.holders(k.Partition) {
			if !n.everywhere(t, k) {
				continue
			}
			known++
			own, _ := n.store.Get(k)
			for _, other := range w.holders(k.Partition) {
				if theirs, _ := other.store.Get(k); !theirs.Object.Context.Descends(own.Object.Context) {
					t.Fatalf("node %d says that all hold its copy of %s, and node %d does not", n.index, k.Key, other.index)
				}
			}
		}
	}
	return known
}
