package peer

import (
	"testing"
	"testing/synctest"

	"github.com/dunlindb/dunlin/ring"
)

func TestGossipDoesNotDecideAboutANearNode(t *testing.T) {
	self, near, far := ring.NodeID{1}, ring.NodeID{2}, ring.NodeID{3}
	r, err := ring.New(ring.Layout{ClusterID: [16]byte{1}, Cluster: "test", Epoch: 1, Partitions: 16, N: 1, Members: []ring.Member{
		{ID: self, Name: "self", Weight: 1, Region: "nyc"},
		{ID: near, Name: "near", Weight: 1, Region: "nyc"},
		{ID: far, Name: "far", Weight: 1, Region: "tokyo"},
	}}, 1)
	if err != nil {
		t.Fatal(err)
	}
	e, err := ring.NewEpochs([]*ring.Ring{r}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		l := &line{}
		d := NewDetector(Options{
			Self: self, Caller: l, Alive: func(ring.NodeID) bool { return false }, Epochs: func() *ring.Epochs { return e },
		})
		defer d.Close()
		if !d.Alive(near) || d.Alive(far) {
			t.Fatalf("gossip lists both nodes as dead: near alive %v, far alive %v; want true, false", d.Alive(near), d.Alive(far))
		}
		l.frozen.Store(true)
		if _, err := d.NewClient(nil).CallWhileAlive(t.Context(), near, "x", nil); err == nil || d.Alive(near) {
			t.Errorf("the near node is frozen: error %v, alive %v", err, d.Alive(near))
		}
	})
}
