package node

import (
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

// A plan tells the operator what fewer replicas cost.
func TestCosts(t *testing.T) {
	layout := func(members int) ring.Layout {
		l := ring.Layout{Epoch: 1, Cluster: "c", ClusterID: [16]byte{1}, Partitions: 16, N: 3}
		for i := range members {
			l.Members = append(l.Members, ring.Member{ID: ring.NodeID{byte(i + 1)}, Name: string(rune('a' + i)), Weight: 1})
		}
		return l
	}
	first, lone := ring.NodeID{1}, ring.Member{ID: ring.NodeID{99}, Name: "new", Weight: 1}
	for _, x := range []struct {
		name    string
		members int
		down    int            // of the members, the last ones
		buckets map[string]int // before the change
		change  ring.Change
		want    []string // parts of the texts, in their order
	}{
		{"a leave with members to spare", 4, 0, nil, ring.Change{Leave: []ring.NodeID{first}}, nil},
		{"a leave of one of N", 3, 0, nil, ring.Change{Leave: []ring.NodeID{first}}, []string{"keys will have 2 replicas instead of 3. A quorum needs all", "only together"}},
		{"a removal of one of N", 3, 0, nil, ring.Change{Remove: []ring.NodeID{first}}, []string{"2 replicas instead of 3", "only together"}},
		{"a leave of one of two", 2, 0, nil, ring.Change{Leave: []ring.NodeID{first}}, []string{"1 replica instead of 2"}},
		{"a leave below the n of a bucket", 5, 0, map[string]int{"b": 5}, ring.Change{Leave: []ring.NodeID{first}}, []string{"keys of bucket b will have 4 replicas instead of 5"}},
		{"a leave while a member is down", 5, 1, nil, ring.Change{Leave: []ring.NodeID{first}}, []string{"answer again or are removed: e"}},
		{"a removal of the member that is down", 5, 1, nil, ring.Change{Remove: []ring.NodeID{{5}}}, nil},
		{"a replacement", 3, 0, nil, ring.Change{Replace: map[ring.NodeID]ring.Member{first: lone}, Remove: []ring.NodeID{first}}, nil},
		{"a smaller n", 5, 0, nil, ring.Change{BucketN: map[string]int{"b": 2}}, []string{"keys of bucket b will have 2 replicas instead of 3. A strict quorum"}},
		{"a larger n", 5, 0, map[string]int{"b": 2}, ring.Change{BucketN: map[string]int{"b": 4}}, nil},
	} {
		now := layout(x.members)
		if x.buckets != nil {
			var err error
			if now, err = now.Next(ring.Change{BucketN: x.buckets}); err != nil {
				t.Fatal(err)
			}
		}
		then, err := now.Next(x.change)
		if err != nil {
			t.Fatal(err)
		}
		got := costs(now, then, func(id ring.NodeID) bool { return int(id[0]) <= x.members-x.down })
		ok := len(got) == len(x.want)
		for i := 0; ok && i < len(got); i++ {
			ok = strings.Contains(got[i], x.want[i])
		}
		if !ok {
			t.Errorf("%s costs %q, want %q", x.name, got, x.want)
		}
	}
}

func TestPlansWithRegions(t *testing.T) {
	// Members 1 to 3 are in x, 4 to 6 in y, and 7 and 8 in z. Each region has a member in each of its zones.
	all := ring.Layout{Epoch: 1, Cluster: "c", ClusterID: [16]byte{1}, Partitions: 16, N: 3}
	for i := range 8 {
		all.Members = append(all.Members, ring.Member{
			ID: ring.NodeID{byte(i + 1)}, Name: string(rune('a' + i)), Weight: 1, Region: "xyz"[i/3:][:1], Zone: "pqr"[i%3:][:1],
		})
	}
	for _, x := range []struct {
		holding string
		change  ring.Change
		want    []string
		atRisk  bool
	}{
		{"x", ring.Change{AddRegion: "y"}, []string{"may miss the latest writes of another region"}, false},
		{"x y", ring.Change{AddRegion: "z"}, []string{"region z will hold only 2 of 3"}, false},
		{"x y", ring.Change{AddRegion: "z", Strong: []string{"s"}}, []string{"only 2 of 3", "strong buckets"}, false},
		{"x y", ring.Change{DropRegion: "y"}, []string{"region y will hold no copies"}, false},
		{"x y z", ring.Change{BucketN: map[string]int{"b": 2}}, []string{"only 2 of 3 replicas in region x and in y."}, false},
		{"x y", ring.Change{Leave: []ring.NodeID{{7}}}, nil, false},
		{"x y", ring.Change{Remove: []ring.NodeID{{1}}}, []string{"only 2 of 3 replicas in region x"}, false},
		{"x y z", ring.Change{Remove: []ring.NodeID{{1}, {2}}}, []string{"only 1 of 3 replicas in region x"}, true},
		{"x y z", ring.Change{Remove: []ring.NodeID{{1}, {2}, {3}}}, []string{"region x is removed"}, true},
		{"x y", ring.Change{Remove: []ring.NodeID{{1}, {2}, {3}, {7}}}, []string{"is removed", "votes of 5 of the 8 members, and 4 answer"}, true},
	} {
		now := all
		now.Regions = strings.Fields(x.holding)
		then, err := now.Next(x.change)
		if err != nil {
			t.Fatal(err)
		}
		alive := func(id ring.NodeID) bool { return !then.IsRemoved(id) }
		if got := costs(now, then, alive); !slices.EqualFunc(got, x.want, strings.Contains) {
			t.Errorf("%+v costs %q, want %q", x.change, got, x.want)
		}
		before, _ := ring.New(now, now.N)
		after, _ := ring.New(then, then.N)
		if risk, shared := atRisk(before, after, 0, alive), sharedZones(after, 0, after.Q()); risk != x.atRisk || shared != 0 {
			t.Errorf("%+v: at risk: %v; %d partitions share a zone", x.change, risk, shared)
		}
	}
}
