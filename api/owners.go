package api

import (
	"net/http"
	"slices"

	"github.com/dunlindb/dunlin/api/admin"
	"github.com/dunlindb/dunlin/api/web"
)

// ringOfKey shows a key's partition and preference list, and the primaries among which a write needs its quorum.
func (a *api) ringOfKey(w http.ResponseWriter, r *http.Request, _ web.Query) *web.Problem {
	t, p := a.targetOf(r)
	if p != nil {
		return p
	}
	type preferred struct {
		Node   string `json:"node"`
		ID     string `json:"id"`
		Region string `json:"region,omitempty"`
		Role   string `json:"role"`
		Alive  bool   `json:"alive"`
	}
	type quorum struct {
		Epoch     uint64   `json:"epoch"`
		Primaries []string `json:"primaries"`
	}
	doc := struct {
		Bucket string `json:"bucket"`
		keyText
		Partition  int         `json:"partition"`
		Epoch      uint64      `json:"epoch"`
		N          int         `json:"n"`
		Preference []preferred `json:"preference"`
		Writes     []quorum    `json:"writes"` // each needs its quorum; several while members change
		ClusterID  string      `json:"cluster_id"`
	}{ClusterID: admin.ClusterID(t.Ring), Bucket: t.Bucket, keyText: textOfKey(t.Key), Partition: t.Ring.Partition(t.Bucket, t.Key), Epoch: t.Ring.Epoch(), N: t.N}
	primaries := t.Ring.Primaries(doc.Partition)
	for _, id := range t.Ring.Walk(doc.Partition) {
		role := "fallback"
		if slices.Contains(primaries, id) {
			role = "primary"
		}
		alive := id == a.deps.Self || a.deps.Cluster.Alive(id)
		doc.Preference = append(doc.Preference, preferred{a.nameOf(id), id.String(), admin.ShownRegion(t.Ring, id), role, alive})
	}
	epochs := a.deps.Cluster.Epochs()
	for _, rg := range epochs.Rings() {
		q := quorum{Epoch: rg.Epoch()}
		for _, id := range rg.Primaries(epochs.Partition(t.Bucket, t.Key)) {
			q.Primaries = append(q.Primaries, a.nameOf(id))
		}
		doc.Writes = append(doc.Writes, q)
	}
	return web.WriteJSON(w, http.StatusOK, doc)
}
