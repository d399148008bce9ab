package lifecycle

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/ring"
)

func TestMustStay(t *testing.T) {
	l := ring.Layout{Epoch: 1, Cluster: "c", ClusterID: [16]byte{1}, Partitions: 16, N: 2}
	for i := range 4 {
		l.Members = append(l.Members, ring.Member{ID: ring.NodeID{byte(i + 1)}, Name: fmt.Sprint("n", i+1), Weight: 1})
	}
	four, three := l, l
	four.Buckets = []ring.BucketN{{Bucket: "wide", N: 3}}
	three.Buckets, three.Members = four.Buckets, l.Members[:3]
	split := l
	split.Members = slices.Clone(l.Members)
	split.Members[0].Region, split.Members[1].Region = "nyc", "nyc"
	idle := split
	idle.Regions = []string{ring.DefaultRegion}
	if err := mustStay(idle, idle.Members[0].ID); err != nil {
		t.Errorf("a member without copies: %v", err)
	}
	for want, l := range map[string]ring.Layout{"": four, "the n=3 replicas of bucket wide": three, "region nyc has 2 members": split} {
		if err := mustStay(l, l.Members[0].ID); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%d members: %v", len(l.Members), err)
		}
	}
}

// While nodes are upgraded, the first member that answers may have a program that keeps no users.
func TestALeaverPassesOverOlderPrograms(t *testing.T) {
	members := []ring.Member{{ID: ring.NodeID{2}}, {ID: ring.NodeID{3}}}
	alive := func(ring.NodeID) bool { return true }
	for older, want := range []byte{1, 2, 0} {
		asked := 0
		told, err := toOne(t.Context(), members, alive, func(context.Context, ring.NodeID) (digest [16]byte, err error) {
			if asked++; asked <= older {
				return digest, spread.ErrOlder
			}
			return [16]byte{byte(asked)}, nil
		})
		if told[0] != want || err != nil {
			t.Errorf("%d members with an older program: told %d, %v", older, told[0], err)
		}
	}
}
