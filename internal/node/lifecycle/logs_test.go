package lifecycle

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/internal/storage/changelog"
	"github.com/dunlindb/dunlin/ring"
)

// ringIn returns a ring of two slices whose members, with the ids from 1 on, are in the given regions.
func ringIn(t *testing.T, epoch uint64, n int, holding []string, regions ...string) *ring.Ring {
	t.Helper()
	l := ring.Layout{Epoch: epoch, Cluster: "test", ClusterID: [16]byte{7}, Partitions: 2, N: n, Regions: holding}
	for i, region := range regions {
		l.Members = append(l.Members, ring.Member{ID: ring.NodeID{byte(i + 1)}, Name: fmt.Sprint("n", i), Weight: 1, Region: region})
	}
	r, err := ring.New(l, n)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestPlacementForTheLogs(t *testing.T) {
	type rings = []*ring.Ring
	one, two, both := ringIn(t, 1, 3, nil, ""), ringIn(t, 2, 3, nil, "", ""), []int{0, 1}
	regional := ringIn(t, 1, 1, nil, "eu", "us")
	for name, x := range map[string]struct {
		rings rings
		self  byte
		want  changelog.Placement
	}{
		"no change":           {rings{two}, 1, changelog.Placement{}},
		"an old member":       {rings{one, two}, 1, changelog.Placement{SingleNear: 1, SingleAll: 1}},
		"a new member":        {rings{one, two}, 2, changelog.Placement{Filling: both, SingleNear: 1, SingleAll: 1}},
		"a cancelled join":    {rings{one, two, ringIn(t, 3, 3, nil, "")}, 2, changelog.Placement{Filling: both, SingleNear: 1, SingleAll: 1}},
		"fewer copies":        {rings{ringIn(t, 1, 3, nil, "", "", ""), two}, 1, changelog.Placement{Filling: both}},
		"one copy per region": {rings{regional}, 1, changelog.Placement{SingleNear: 1}},
		"a dropped region": {
			rings{regional, ringIn(t, 2, 1, []string{"eu"}, "eu", "us")}, 2, changelog.Placement{SingleNear: 1, SingleAll: 2, Absent: true},
		},
	} {
		e, err := ring.NewEpochs(x.rings, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := logEpochs(e, ring.NodeID{x.self}).Placement("b"); !reflect.DeepEqual(got, x.want) {
			t.Errorf("%s: %+v, want %+v", name, got, x.want)
		}
	}
}

func TestMembersForTheLogs(t *testing.T) {
	rings := []*ring.Ring{ringIn(t, 4, 1, nil, "eu", "us", "eu"), ringIn(t, 5, 1, nil, "eu", "us")}
	e, err := ring.NewEpochs(rings, 4, []ring.NodeID{{3}})
	if err != nil {
		t.Fatal(err)
	}
	want := []changelog.Member{{ID: ring.NodeID{1}, Near: true}, {ID: ring.NodeID{2}}, {ID: ring.NodeID{3}, Near: true, Removed: true}}
	if got := logEpochs(e, ring.NodeID{1}); got.Oldest != 4 || got.Newest != 5 || !slices.Equal(got.Members, want) {
		t.Errorf("%+v", got)
	}
}
