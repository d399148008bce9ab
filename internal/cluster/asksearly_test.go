package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/ring"
)

type answers []byte

func (a answers) Call(context.Context, ring.NodeID, string, []byte) ([]byte, error) { return a, nil }

// x joins, and adopts its first layout at the very moment at which a node answers it. That happens once in the life of a node, so the test has it happen
// again and again.
func TestANodeMayAskWhileItBecomesAMember(t *testing.T) {
	c, err := New((&world{t: t}).config("x", ""))
	if err != nil {
		t.Fatal(err)
	}
	first := ring.Layout{Cluster: "dunlin", ClusterID: [16]byte{1}, Epoch: 2, N: 3, Partitions: 64}
	for _, name := range []string{"a", "b", "x"} {
		first.Members = append(first.Members, ring.Member{ID: nodeID(name), Name: name, Weight: 1})
		c.metSince[nodeID(name)] = 1
	}
	c.Connect(answers(epochs.State{Layouts: []ring.Layout{first}}.Encode()))
	defer func() {
		if r := recover(); r != nil {
			t.Errorf("the process of x ends: %v", r)
		}
	}()
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); {
		c.mu.Lock()
		c.state, c.layout = epochs.State{}, nil
		c.mu.Unlock()
		adopted := make(chan struct{})
		go func() {
			defer close(adopted)
			c.mu.Lock()
			c.state, c.layout = epochs.State{Layouts: []ring.Layout{first}}, &first
			c.mu.Unlock()
		}()
		for range 20 {
			if _, err := c.askLive(t.Context(), nodeID("a")); err != nil {
				t.Fatal(err)
			}
		}
		<-adopted
	}
}
