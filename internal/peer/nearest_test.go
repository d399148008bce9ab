package peer

import (
	"fmt"
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

// While members change, a key has more holders than one layout has primaries.
func TestNearestTakesTheHoldersOfSeveralEpochs(t *testing.T) {
	l := ring.Layout{ClusterID: [16]byte{1}, Cluster: "test", Epoch: 1, Partitions: 16, N: 3}
	var holders []ring.NodeID
	for i := range ring.MaxN + 1 {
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
	self := holders[ring.MaxN]
	c := NewDetector(Options{Self: self, Alive: func(ring.NodeID) bool { return true }}).NewClient(nil)
	if got := c.Nearest(e, holders); len(got) != len(holders) || got[0] != self {
		t.Errorf("got %v, want all holders and this node first", got)
	}
}
