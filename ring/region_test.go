package ring

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// regionalLayout has two regions that hold copies, and one that does not. Its table is written by hand.
func regionalLayout() Layout {
	l := strongLayout()
	l.N, l.Buckets, l.Primaries = 1, l.Buckets[:2], nil
	l.Members = append(l.Members, Member{ID: NodeID{0x44}, Name: "godwit", Weight: 1, Region: "tokyo"})
	l.Members[1].Region, l.Members[2].Region = "nyc", "nyc"
	l.Regions = []string{DefaultRegion, "nyc"}
	for p := range l.Partitions {
		l.Primaries = append(l.Primaries, l.Members[0].ID, l.Members[1+p%2].ID)
	}
	return l
}

// inRegions returns a first layout with a member for each letter, which names its region.
func inRegions(letters string, n int) Layout {
	l := families[6].layout(len(letters), 1)
	l.Partitions, l.N = 32, n
	for i := range l.Members {
		l.Members[i].Region = letters[i : i+1]
	}
	return l
}

// checkPlacement requires each listed region to hold n copies of each key, or one on each member if it has fewer.
func checkPlacement(t *testing.T, l Layout) *Ring {
	t.Helper()
	r := mustNew(t, l, l.N)
	for _, bucket := range []string{"plain", "own"} {
		for p, end := r.PartitionsOf(bucket); p < end; p++ {
			total := 0
			for _, region := range l.MemberRegions() {
				want := min(l.NFor(bucket), len(l.MembersIn(region)))
				if !slices.Contains(r.Regions(), region) {
					want = 0
				}
				in := slices.DeleteFunc(slices.Clone(r.Primaries(p)), func(id NodeID) bool { return r.RegionOf(id) != region })
				if len(in) != want || !slices.Equal(in, r.PrimariesIn(p, region)) {
					t.Fatalf("partition %d has %v in %s, PrimariesIn says %v, want %d", p, in, region, r.PrimariesIn(p, region), want)
				}
				total += want
			}
			if walk := slices.SortedFunc(slices.Values(r.Walk(p)), NodeID.Compare); total != r.NOf(p) || !slices.Equal(walk, ids(r.Members())) {
				t.Fatalf("partition %d has %d primaries, want %d, and the walk %v", p, r.NOf(p), total, r.Walk(p))
			}
		}
	}
	return r
}

// randomChange returns a change that may be invalid, and the regions that it concerns.
func randomChange(rnd *rand.Rand, l Layout) (c Change, concerns []string) {
	region := []string{DefaultRegion, "a", "b", "c"}[rnd.IntN(4)]
	m := l.Members[rnd.IntN(len(l.Members))]
	fresh := Member{ID: randomID(rnd), Name: fmt.Sprint("j", l.Epoch), Weight: 1 + rnd.IntN(3), Zone: fmt.Sprint("z", rnd.IntN(3))}
	if region != DefaultRegion {
		fresh.Region = region
	}
	switch rnd.IntN(10) {
	case 0:
		return Change{Leave: []NodeID{m.ID}}, []string{m.RegionName()}
	case 1:
		return Change{Remove: ids(l.MembersIn(region))}, []string{region}
	case 2:
		fresh.Region = m.Region
		return Change{Replace: map[NodeID]Member{m.ID: fresh}}, []string{m.RegionName()}
	case 3:
		m.Weight, m.Zone = fresh.Weight, fresh.Zone
		return Change{Update: []Member{m}}, []string{m.RegionName()}
	case 4:
		return Change{AddRegion: m.RegionName()}, []string{m.RegionName()}
	case 5:
		return Change{DropRegion: region}, []string{region}
	case 6:
		return Change{BucketN: map[string]int{"own": 1 + rnd.IntN(5)}}, nil
	case 7:
		return Change{Join: []Member{fresh}, Leave: []NodeID{m.ID}}, []string{region, m.RegionName()}
	}
	return Change{Join: []Member{fresh}}, []string{region}
}

func TestRandomChangesKeepNCopiesInEachRegion(t *testing.T) {
	regional := 0
	for seed := range tier.AllSeeds(12) {
		rnd := rand.New(rand.NewPCG(seed, 45))
		l := inRegions([]string{"aaabbb", "aabbbbc", "a"}[seed%3], 1+rnd.IntN(3))
		if seed%4 == 0 {
			l.Members = families[0].layout(4, seed).Members
		}
		l.Partitions = 8
		before := checkPlacement(t, l)
		for range 40 {
			c, concerns := randomChange(rnd, l)
			next, err := l.Next(c)
			if errors.Is(err, ErrInvalid) {
				continue
			}
			after := checkPlacement(t, next)
			for _, region := range before.Regions() {
				for p := range l.Partitions {
					if !slices.Contains(concerns, region) && !slices.Equal(before.PrimariesIn(p, region), after.PrimariesIn(p, region)) {
						t.Fatalf("seed %d: %+v moves partition %d in region %s", seed, c, p, region)
					}
				}
			}
			if got, err := DecodeLayout(next.Encode()); err != nil || !cmp.Equal(got, next) || (next.version() == layoutV5) != next.HasRegions() {
				t.Fatalf("seed %d: version %d: %v\n%s", seed, next.version(), err, cmp.Diff(next, got))
			}
			if back, err := next.Back(l); len(c.Remove) == 0 && (err != nil || !slices.Equal(checkPlacement(t, back).lists, before.lists)) {
				t.Fatalf("seed %d: %+v is not taken back: %v", seed, c, err)
			}
			if len(after.Regions()) > 1 {
				regional++
			}
			l, before = next, after
		}
	}
	if regional < 100 {
		t.Errorf("only %d layouts had several regions", regional)
	}
}

func TestTheFirstNodeOfARegionGetsNothing(t *testing.T) {
	l := families[0].layout(4, 1)
	first := Member{ID: NodeID{1}, Name: "first", Weight: 1, Region: "tokyo"}
	before, after := mustNew(t, l, 3), checkPlacement(t, mustNext(t, l, Change{Join: []Member{first}}))
	if moves := Diff(before, after); len(moves) > 0 || after.Walk(7)[4] != first.ID || after.RegionOf(NodeID{2}) != "" {
		t.Errorf("%d partitions move, and a walk is %v", len(moves), after.Walk(7))
	}
	for want, rings := range map[bool][]*Ring{false: {before}, true: {before, after}} {
		if e, err := NewEpochs(rings, 0, nil); err != nil || e.Regional() != want || (e.RegionOf(first.ID) == "tokyo") != want {
			t.Errorf("%d epochs are regional: want %v (%v)", len(rings), want, err)
		}
	}
}

// The total grows from 5 to 7, while region a goes from 3 to 2.
func TestARegionThatShrinksNarrowsAPartition(t *testing.T) {
	l := inRegions("aaabbccc", 3)
	l.Regions = []string{"a", "b"}
	stays := l.Members[1].ID
	for want, c := range map[bool]Change{false: {AddRegion: "c"}, true: {AddRegion: "c", Remove: ids(l.Members[:1])}} {
		e, err := NewEpochs([]*Ring{mustNew(t, l, 3), mustNew(t, mustNext(t, l, c), 3)}, 0, nil)
		if err != nil || e.Narrowed(0, stays) != want {
			t.Errorf("%+v narrows: want %v (%v)", c, want, err)
		}
	}
}

func TestChangesOfRegionsThatAreRefused(t *testing.T) {
	l := inRegions("aabcd", 5)
	l.Regions = []string{"a", "b", "c"}
	lone := inRegions("ab", 3)
	lone.Regions = []string{"a"}
	in := func(region string) Member { return Member{ID: NodeID{1}, Name: "new", Weight: 1, Region: region} }
	moved := l.Members[0]
	moved.Region = "b"
	for _, c := range []struct {
		l      Layout
		change Change
		want   string
	}{
		{l, Change{AddRegion: "d"}, "makes 20 copies"},
		{l, Change{BucketN: map[string]int{"wide": 6}}, "makes 18 copies"},
		{l, Change{AddRegion: "a"}, "already"},
		{l, Change{AddRegion: "x"}, "no member is in"},
		{l, Change{DropRegion: "d"}, "holds no copies"},
		{l, Change{Update: []Member{moved}}, "keeps its region"},
		{l, Change{Replace: map[NodeID]Member{moved.ID: in("b")}}, `is in region "a"`},
		{l, Change{Join: []Member{in("A")}}, "only in case"},
		{l, Change{Join: []Member{in("new york")}}, "want letters"},
		{l, Change{Join: []Member{in(strings.Repeat("x", MaxRegionName+1))}}, "at most 32"},
		{lone, Change{DropRegion: "a"}, "would be left"},
		{lone, Change{Leave: ids(lone.Members[:1])}, "would be left"},
	} {
		if _, err := c.l.Next(c.change); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %q", c.change, err, c.want)
		}
	}
}

func TestInvalidRegionsAreNotDecoded(t *testing.T) {
	for name, change := range map[string]func(*Layout){
		"out of order":                 func(l *Layout) { slices.Reverse(l.Regions) },
		"without a member":             func(l *Layout) { l.Regions[1] = "paris" },
		"two primaries in one region":  func(l *Layout) { l.Primaries[0], l.Primaries[1] = l.Members[1].ID, l.Members[2].ID },
		"a primary in an unlisted one": func(l *Layout) { l.Primaries[1] = l.Members[3].ID },
	} {
		l := regionalLayout()
		change(&l)
		if _, err := DecodeLayout(l.Encode()); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// As TestGoldenAssignment: another digest means that clusters with regions would look for their data at other nodes.
func TestGoldenAssignmentOfRegions(t *testing.T) {
	sum := sha256.New()
	for _, l := range []Layout{inRegions("aaabbbccc", 3), inRegions("abbbbbbbcc", 2), regionalLayout()} {
		for _, id := range mustNew(t, l, l.N).lists {
			sum.Write(id[:])
		}
	}
	if got := hex.EncodeToString(sum.Sum(nil)[:16]); got != "6c6143fae6a5fdde25fe524a6e141d2c" {
		t.Errorf("the assignment changed: %s", got)
	}
}

func TestRegionsAreLookedUpWithoutAllocation(t *testing.T) {
	r := mustNew(t, inRegions("aaabbb", 3), 3)
	if n := testing.AllocsPerRun(10, func() { r.RegionOf(r.PrimariesIn(5, "b")[0]) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
