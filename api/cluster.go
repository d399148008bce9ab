package api

import (
	"encoding/hex"
	"net/http"
	"slices"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/ring"
)

func (a *api) members(w http.ResponseWriter, _ *http.Request, _ web.Query) *web.Problem {
	epoch, members := a.describe(a.deps.Cluster.Members())
	return web.WriteJSON(w, http.StatusOK, struct {
		Epoch   uint64          `json:"epoch"`
		Members []client.Member `json:"members"`
	}{epoch, members})
}

// describe returns members as JSON, and the epoch of the layout that this node uses; 0: none yet.
func (a *api) describe(members []Member) (epoch uint64, out []client.Member) {
	owned := map[ring.NodeID]int{}
	if rg := a.deps.Cluster.Ring(); rg != nil {
		epoch = rg.Epoch()
		for p := range rg.Partitions() {
			for _, id := range rg.Primaries(p) {
				owned[id]++
			}
		}
	}
	out = make([]client.Member, len(members))
	for i, m := range members {
		out[i] = client.Member{
			ID: m.ID.String(), Name: m.Name, Addresses: client.Addresses{HTTP: m.HTTP, RPC: m.RPC, Gossip: m.Gossip}, Zone: m.Zone,
			Weight: m.Weight, State: m.State, Alive: m.Alive, Partitions: owned[m.ID], Epoch: m.Epoch,
		}
	}
	return epoch, out
}

// ring shows the owners of each partition in preference order. An owner is an index into the list of members, since ids would make
// the answer long.
func (a *api) ring(w http.ResponseWriter, _ *http.Request, _ web.Query) *web.Problem {
	type owner struct {
		ID     string `json:"id"`
		Name   string `json:"name"`
		Zone   string `json:"zone"`
		Weight int    `json:"weight"`
	}
	type numbered struct {
		Bucket string `json:"bucket"`
		N      int    `json:"n"`
		First  int    `json:"first_partition"`
	}
	rg := a.deps.Cluster.Ring()
	l := rg.Layout()
	doc := struct {
		Epoch      uint64  `json:"epoch"`
		Cluster    string  `json:"cluster"`
		ClusterID  string  `json:"cluster_id"`
		N          int     `json:"n"`
		Partitions int     `json:"partitions"`
		Members    []owner `json:"members"`
		Owners     [][]int `json:"owners"`
		// Buckets have partitions of their own, from First on.
		Buckets []numbered `json:"buckets"`
	}{
		Epoch: l.Epoch, Cluster: l.Cluster, ClusterID: clusterID(rg), N: rg.N(),
		Partitions: l.Partitions, Owners: make([][]int, rg.Partitions()), Buckets: []numbered{},
	}
	for _, b := range l.Buckets {
		first, _ := rg.PartitionsOf(b.Bucket)
		doc.Buckets = append(doc.Buckets, numbered{b.Bucket, rg.NOf(first), first})
	}
	place := map[ring.NodeID]int{}
	for i, m := range rg.Members() {
		place[m.ID] = i
		doc.Members = append(doc.Members, owner{m.ID.String(), m.Name, m.Zone, m.Weight})
	}
	for p := range doc.Owners {
		for _, id := range rg.Primaries(p) {
			doc.Owners[p] = append(doc.Owners[p], place[id])
		}
	}
	return web.WriteJSON(w, http.StatusOK, doc)
}

func clusterID(rg *ring.Ring) string {
	id := rg.Layout().ClusterID
	return hex.EncodeToString(id[:])
}

// ringOfKey shows a key's partition and preference list, and the primaries among which a write needs its quorum.
func (a *api) ringOfKey(w http.ResponseWriter, r *http.Request, _ web.Query) *web.Problem {
	t, p := a.targetOf(r)
	if p != nil {
		return p
	}
	type preferred struct {
		Node  string `json:"node"`
		ID    string `json:"id"`
		Role  string `json:"role"`
		Alive bool   `json:"alive"`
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
	}{ClusterID: clusterID(t.Ring), Bucket: t.Bucket, keyText: textOfKey(t.Key), Partition: t.Ring.Partition(t.Bucket, t.Key), Epoch: t.Ring.Epoch(), N: t.n}
	primaries := t.Ring.Primaries(doc.Partition)
	for _, id := range t.Ring.Walk(doc.Partition) {
		role := "fallback"
		if slices.Contains(primaries, id) {
			role = "primary"
		}
		alive := id == a.deps.Self || a.deps.Cluster.Alive(id)
		doc.Preference = append(doc.Preference, preferred{a.nameOf(id), id.String(), role, alive})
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
