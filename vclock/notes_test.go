package vclock

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// attempt mints an attempt of a request that replaces all of cur, as a coordinator does for replace=true.
func attempt(t *testing.T, cur Record, request int, retry bool, now int64) Record {
	t.Helper()
	m := Minter{
		Node: [16]byte{1}, Incarnation: 1, Now: now, Stamp: StampAt(now), Limits: DefaultLimits(1),
		Birth: func() Birth { return Birth{Millis: uint64(now)} },
	}
	w := Write{ID: numbered(request), Context: cur.Answer(now, false).Context, ContextRead: true, Retry: retry}
	minted, err := m.Mint(cur, w.After(cur.Object, now))
	if err != nil {
		t.Fatal(err)
	}
	return minted.Record
}

func numbered(request int) WriteID {
	return WriteID{Key: [16]byte{byte(request), byte(request >> 8)}, Client: true}
}

func TestAKeyKeepsTheLatestRetries(t *testing.T) {
	var r Record
	for i := range 1000 {
		r = attempt(t, r, i, i < 500, int64(1000+10*i))
	}
	if want := 64 + 2*maxPins; len(r.Retired) != want {
		t.Errorf("%d notes, want %d", len(r.Retired), want)
	}
	const later = 1 << 40
	rested := r.Purge(later, 64)
	for i := range 1000 {
		if _, noted := noteOf(rested.Retired, numbered(i)); noted != (i >= 500-maxPins && i < 500) {
			t.Errorf("request %d has a note: %v", i, noted)
		}
	}
	if ids := rested.Answer(0, false).Context.IDs; len(ids) != maxPins+1 {
		t.Errorf("the context names %d requests", len(ids))
	}
	if left := r.Pruned().Purge(later, 64).Retired; len(left) > 0 {
		t.Errorf("%d notes outlast the pruning", len(left))
	}
}

// Three requests are retried on four replicas that rarely meet, and each attempt replaces what it finds.
// Their notes never remove all values.
func TestRetriesNeverRemoveEachOther(t *testing.T) {
	for seed := range tier.Seeds(40_000) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		var replicas [4]Record
		var begun [3]bool
		for step := range 14 {
			r, request := &replicas[rnd.IntN(4)], rnd.IntN(3)
			if rnd.IntN(3) == 0 {
				*r = r.Absorb(replicas[rnd.IntN(4)].Object)
			} else {
				*r, begun[request] = attempt(t, *r, request, begun[request], int64(1000+10*step)), true
			}
		}
		for range 3 {
			for i := range 16 {
				replicas[i/4] = replicas[i/4].Absorb(replicas[i%4].Object)
			}
		}
		differs := slices.ContainsFunc(replicas[1:], func(r Record) bool { return !r.Equal(replicas[0].Object) })
		if differs || !replicas[0].IsZero() && len(replicas[0].Siblings) == 0 {
			t.Errorf("seed %d: %d values are left; the replicas differ: %v", seed, len(replicas[0].Siblings), differs)
		}
	}
}
