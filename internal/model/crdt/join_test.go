package crdt

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/tier"
	"github.com/dunlindb/dunlin/vclock"
)

// reachable returns the states of writes that three replicas have made, with restarts, retries and occasional exchanges. Half of the
// seeds begin with a pruned record, so that the states have bases and folds. A third settle each void receipt at once.
func reachable(seed uint64, kind Type) (states [][]byte) {
	c := newCluster(seed, kind, map[string]int{})
	if seed%3 == 0 {
		c.voids = 0
	}
	if seed%2 == 1 {
		for range 6 {
			c.restart(c.IntN(primaries))
			c.write(c.randomChange(), true)
		}
		c.rest(1500, 100)
	}
	var requests []request
	for range 30 {
		at, other := c.quorum()
		change := c.randomChange()
		switch change.Request = c.requestID(); {
		case c.chance(25) && len(requests) > 0:
			change = pick(c, requests)
		case c.chance(40):
			c.store(at, c.records[at].Absorb(c.records[other].Object))
		case c.chance(20):
			c.restart(at.node)
		}
		c.now++
		m := must(c.apply(at, c.records[at], change))
		c.store(at, m.Record)
		requests, states = append(requests, change), append(states, m.Record.Siblings[0].Value)
	}
	return states
}

func TestJoinIsCommutativeAssociativeAndIdempotent(t *testing.T) {
	if !slices.ContainsFunc(reachable(3, Counter), func(b []byte) bool { return b[1] == settledVersion }) {
		t.Error("no state has a settled row")
	}
	for _, kind := range types {
		joined := func(encoded ...[]byte) []byte {
			var states []state
			for _, b := range encoded {
				states = append(states, must(decodeState(kind, b)))
			}
			s := join(states)
			return s.encode()
		}
		for seed := range tier.AllSeeds(60) {
			states, r := reachable(seed, kind), rand.New(rand.NewPCG(seed, 2))
			for range 15 {
				a, b, c := states[r.IntN(len(states))], states[r.IntN(len(states))], states[r.IntN(len(states))]
				for law, sides := range map[string][2][]byte{
					"idempotent":  {joined(a, a), a},
					"commutative": {joined(a, b), joined(b, a)},
					"associative": {joined(joined(a, b), c), joined(a, joined(b, c))},
					"n-ary":       {joined(a, b, c), joined(joined(c, a), b)},
				} {
					if !bytes.Equal(sides[0], sides[1]) {
						t.Fatalf("%s, seed %d: the join is not %s:\n%+v\n%+v", kind, seed, law,
							must(decodeState(kind, sides[0])), must(decodeState(kind, sides[1])))
					}
				}
			}
		}
	}
}

func TestShowJoinsOnlyTheSiblingsOfAType(t *testing.T) {
	a, b, c := newReplica(1), newReplica(2), newReplica(3)
	a.must(t, Write{Change: must(ParseAdd("5")), Expiry: now + 10})
	b.must(t, Write{Change: must(ParseAdd("2")), Expiry: now + 20})
	c.plain("old", Counter.ContentType())
	o := vclock.Merge(vclock.Merge(a.Object, b.Object), c.Object)

	live := Show(o, now).Answer(now, false).Live
	if len(live) != 2 || string(live[0].Value) != "7" || live[0].Expiry != now+20 || string(live[1].Value) != "old" {
		t.Fatalf("shown: %+v", live)
	}
	if got := shown(o, now+10); got != "7" {
		t.Errorf("after the first expiry: %q", got)
	}
	if len(o.Siblings) != 3 || o.Siblings[0].ContentType != Counter.ContentType() {
		t.Errorf("Show has changed its argument: %+v", o.Siblings)
	}
	a.must(t, Write{Change: must(ParseAdd("0"))})
	next := Show(vclock.Merge(o, a.Object), now).Siblings[0]
	if next.Dot == live[0].Dot || next.Expiry != 0 {
		t.Errorf("after another write, without an expiry: %+v", next)
	}
}
