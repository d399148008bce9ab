package api

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestOwnersOfAKey(t *testing.T) {
	w := newWorld(t, Options{})
	var of struct {
		Bucket, Key  string
		Partition, N int
		ClusterID    string `json:"cluster_id"`
		Preference   []struct {
			Node, Role string
			Alive      bool
		}
		Writes []struct {
			Epoch     int
			Primaries []string
		}
	}
	if err := json.Unmarshal(w.want(200, "GET", "/cluster/ring/b/a%2Fb", "").Body.Bytes(), &of); err != nil {
		t.Fatal(err)
	}
	if of.ClusterID != "09"+strings.Repeat("00", 15) {
		t.Errorf("cluster %q", of.ClusterID)
	}
	if len(of.Writes) != 1 || of.Writes[0].Epoch != 1 || len(of.Writes[0].Primaries) != 3 {
		t.Errorf("%+v", of.Writes)
	}
	if of.Key != "a/b" || of.Partition != w.Cluster.Current.Partition("b", "a/b") || len(of.Preference) != 3 {
		t.Fatalf("%+v", of)
	}
	for _, p := range of.Preference {
		if p.Role != "primary" || p.Alive != (p.Node != "n3") {
			t.Errorf("%+v", p)
		}
	}
	w.want(400, "GET", "/cluster/ring/b/", "")
	w.want(400, "GET", "/cluster/ring/b/k?x=1", "")
}
