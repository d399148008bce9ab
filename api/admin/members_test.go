package admin_test

import (
	"encoding/json"
	"testing"

	"github.com/dunlindb/dunlin/api"
	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/client"
)

func TestMembers(t *testing.T) {
	w := newWorld(t, api.Options{})
	var doc struct {
		Epoch   int
		Members []client.Member
	}
	if err := json.Unmarshal(w.want(200, "GET", "/cluster/members", "").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	if doc.Epoch != 1 || len(doc.Members) != 3 {
		t.Fatalf("%+v", doc)
	}
	m := doc.Members[0]
	if m.ID != apitest.Self.String() || m.Name != "n1" || m.Addresses != (client.Addresses{HTTP: "h1:8000", RPC: "h1:8100", Gossip: "h1:8200"}) || m.Partitions != 16 || !m.Alive || m.State != "member" || m.Zone != "a" {
		t.Errorf("%+v", m)
	}
	w.want(400, "GET", "/cluster/members?x=1", "")
}

func TestRing(t *testing.T) {
	w := newWorld(t, api.Options{})
	var doc struct {
		Epoch, N, Partitions int
		Members              []struct{ ID, Name string }
		Owners               [][]int
	}
	if err := json.Unmarshal(w.want(200, "GET", "/cluster/ring", "").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	if doc.N != 3 || doc.Partitions != 16 || len(doc.Owners) != 16 || len(doc.Members) != 3 {
		t.Fatalf("%+v", doc)
	}
	for p, owners := range doc.Owners {
		for i, id := range w.Cluster.Current.Primaries(p) {
			if doc.Members[owners[i]].ID != id.String() {
				t.Errorf("partition %d: owners %v", p, owners)
			}
		}
	}
}
