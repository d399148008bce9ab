package admin

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/ring"
)

// Members lists the known nodes.
func (a *API) Members(w http.ResponseWriter, _ *http.Request, _ web.Query) *web.Problem {
	epoch, members := a.describe(a.deps.Cluster.Members())
	return web.WriteJSON(w, http.StatusOK, struct {
		Epoch   uint64          `json:"epoch"`
		Members []client.Member `json:"members"`
	}{epoch, members})
}

// describe returns members as JSON, and the epoch of the layout that this node uses; 0: none yet.
func (a *API) describe(members []Member) (epoch uint64, out []client.Member) {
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
	named := slices.ContainsFunc(members, func(m Member) bool { return m.Region != "" && m.Region != ring.DefaultRegion })
	for i, m := range members {
		out[i] = client.Member{
			ID: m.ID.String(), Name: m.Name, Addresses: client.Addresses{HTTP: m.HTTP, RPC: m.RPC, Gossip: m.Gossip}, Zone: m.Zone,
			Weight: m.Weight, State: m.State, Alive: m.Alive, Partitions: owned[m.ID], Epoch: m.Epoch,
		}
		if named {
			out[i].Region = cmp.Or(m.Region, ring.DefaultRegion)
		}
		if !m.Alive {
			out[i].SilentSince = m.Since.UTC()
		}
	}
	return epoch, out
}

// Ring shows the owners of each partition in preference order. An owner is an index into the list of members, since ids would make
// the answer long.
func (a *API) Ring(w http.ResponseWriter, _ *http.Request, _ web.Query) *web.Problem {
	type owner struct {
		ID     string `json:"id"`
		Name   string `json:"name"`
		Region string `json:"region,omitempty"`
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
		Epoch: l.Epoch, Cluster: l.Cluster, ClusterID: ClusterID(rg), N: rg.N(),
		Partitions: l.Partitions, Owners: make([][]int, rg.Partitions()), Buckets: []numbered{},
	}
	for _, b := range l.Buckets {
		first, _ := rg.PartitionsOf(b.Bucket)
		doc.Buckets = append(doc.Buckets, numbered{b.Bucket, min(b.N, largestRegion(rg)), first})
	}
	place := map[ring.NodeID]int{}
	for i, m := range rg.Members() {
		place[m.ID] = i
		doc.Members = append(doc.Members, owner{m.ID.String(), m.Name, ShownRegion(rg, m.ID), m.Zone, m.Weight})
	}
	for p := range doc.Owners {
		for _, id := range rg.Primaries(p) {
			doc.Owners[p] = append(doc.Owners[p], place[id])
		}
	}
	return web.WriteJSON(w, http.StatusOK, doc)
}

// ClusterID returns the id of the cluster as answers show it.
func ClusterID(rg *ring.Ring) string {
	id := rg.Layout().ClusterID
	return hex.EncodeToString(id[:])
}

// askTimeout is how long a node that a request names has to answer.
const askTimeout = 5 * time.Second

// call is a request to another node.
type call struct {
	endpoint string
	body     []byte
}

// askNamed calls the node that the parameter node names, and decodes its JSON into answer.
func (a *API) askNamed(ctx context.Context, node string, c call, answer any) *web.Problem {
	members := a.deps.Cluster.Members()
	i := slices.IndexFunc(members, func(m Member) bool { return m.Name == node })
	if i < 0 {
		return web.BadParameter("node", "no node is called "+web.Shorten(node)+"; /cluster/members lists the names")
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	body, err := a.deps.Peers.Call(ctx, members[i].ID, c.endpoint, c.body)
	if err == nil {
		err = json.Unmarshal(body, answer)
	}
	if err == nil {
		return nil
	}
	p := web.NewProblem(http.StatusBadGateway, "member", node+" cannot be asked: "+err.Error())
	if errors.Is(err, context.DeadlineExceeded) {
		p.Cause = client.CauseNoAnswer
	}
	return p
}
