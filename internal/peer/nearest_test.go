package peer

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

// layoutOf returns the epochs of a cluster with n members, and those members.
func layoutOf(t *testing.T, n int) (_ *ring.Epochs, holders []ring.NodeID) {
	l := ring.Layout{ClusterID: [16]byte{1}, Cluster: "test", Epoch: 1, Partitions: 16, N: 3}
	for i := range n {
		holders = append(holders, ring.NodeID{byte(i + 1)})
		l.Members = append(l.Members, ring.Member{ID: holders[i], Name: fmt.Sprint("n", i), Weight: 1})
	}
	r, err := ring.New(l, l.N)
	if err != nil {
		t.Fatal(err)
	}
	e, err := ring.NewEpochs([]*ring.Ring{r}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	return e, holders
}

// While members change, a key has more holders than one layout has primaries.
func TestNearestTakesTheHoldersOfSeveralEpochs(t *testing.T) {
	e, holders := layoutOf(t, ring.MaxN+1)
	self := holders[ring.MaxN]
	c := NewDetector(Options{Self: self, Alive: func(ring.NodeID) bool { return true }}).NewClient(nil)
	if got := c.Nearest(e, holders); len(got) != len(holders) || got[0] != self {
		t.Errorf("got %v, want all holders and this node first", got)
	}
}

func TestNearestPutsLastWhomOthersHaveMissed(t *testing.T) {
	e, ids := layoutOf(t, 4)
	c := NewDetector(Options{Self: ids[3], Alive: func(ring.NodeID) bool { return true }}).NewClient(nil)
	c.SetStandings(nil, map[ring.NodeID]int{ids[0]: 2, ids[1]: 1, ids[3]: 1})
	if got, want := c.Nearest(e, ids), []ring.NodeID{ids[3], ids[2], ids[1], ids[0]}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
