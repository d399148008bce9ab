package register

import (
	"testing"

	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// A has promised 512 to a coordinator that found nothing. Then a late accept of 256 has reached A and B. The coordinator
// will overwrite that value, so no client may see it.
func TestReadCountsNoCopyBesideAHigherPromise(t *testing.T) {
	late := (&Proposer{Op: Op{Kind: Put}}).Propose(256, Found{}).Object
	read := NewTally(Reading, 0, three)
	read.Add(ring.NodeID{0}, Report{Object: vclock.Merge(promiseOf(512), late)})
	read.Add(ring.NodeID{1}, Report{Object: late})
	if read.Won() {
		t.Error("the read is answered")
	}
}

func TestClocksAreThoseOfTheMajorityThatAgreesBest(t *testing.T) {
	groups := Groups{{{0}, {1}, {2}}, {{1}, {2}, {3}}}
	prepare, lock := NewTally(Preparing, 256, groups), Op{Kind: Put, TTL: 1}
	for i, clock := range []int64{5000, 5010, 90000, 5020} {
		prepare.Add(ring.NodeID{byte(i)}, Report{Object: promiseOf(256), Clock: clock})
		if won := prepare.Won(); won != (i >= 2) || won && prepare.Skewed(&lock) != (i == 2) {
			t.Errorf("after %d votes: won %v", i+1, won)
		}
	}
	if found, err := prepare.Found(); err != nil || found.clocks != (Clocks{5000, 5020}) {
		t.Errorf("%+v, %v", found.clocks, err)
	}
}
