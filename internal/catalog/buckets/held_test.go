package buckets

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/testnet"
	"github.com/dunlindb/dunlin/ring"
)

// Every node lists the same buckets, whichever of them have keys of these.
func TestHeld(t *testing.T) {
	w := newWorld(t, 5)
	w.node(1).holds = []string{"shared", "one"}
	w.node(2).holds = []string{"shared"}
	var many []string
	for i := range 2*maxHeld + 1 {
		many = append(many, fmt.Sprintf("many%05d", i))
	}
	w.node(3).holds = many
	want := append(slices.Clone(many), "one", "shared")
	for i, n := range w.nodes {
		if got, heard := n.Held(t.Context(), nil); !slices.Equal(got, want) || len(heard) != 5 || heard[0] != testnet.ID(i+1) {
			t.Errorf("node %d lists %d buckets, heard %v", i+1, len(got), heard)
		}
	}
	w.Cut(false, 1)
	if got, heard := w.node(5).Held(t.Context(), nil); slices.Contains(got, "one") || !slices.Contains(got, "shared") || slices.Contains(heard, ring.NodeID{1}) || len(heard) != 4 {
		t.Errorf("without a node: %d buckets, heard %v", len(got), heard)
	}
}
