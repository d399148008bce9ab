package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
)

// Region is one region of a cluster, as the region of the answering node sees it.
type Region struct {
	Name    string `json:"name"`
	Copies  int    `json:"copies"` // of each key of a bucket without an n of its own; 0: the region holds no data
	Members int    `json:"members"`
	Alive   int    `json:"alive"`
	// LagSeconds is the age above which the region holds every write that the answering node's region has acknowledged with w=local.
	// It is nil if there is no such bound, for the answering node's own region, and if one of the two holds no data.
	LagSeconds *float64 `json:"lag_seconds,omitempty"`
	LagPeer    string   `json:"lag_peer,omitempty"` // the member of the region that is furthest behind
}

// Region returns the region of the node that answers. It returns "" unless the cluster's members are in several regions.
func (c *Client) Region(ctx context.Context) (string, error) {
	a, err := c.do(ctx, &request{method: http.MethodGet, path: "/cluster/members", repeat: true})
	if err != nil {
		return "", err
	}
	var doc struct{ Members []Member }
	if err := json.Unmarshal(a.body, &doc); err != nil {
		return "", fmt.Errorf("client: reading /cluster/members: %w", err)
	}
	members := slices.DeleteFunc(doc.Members, func(m Member) bool { return !m.IsMember() })
	own := slices.IndexFunc(members, func(m Member) bool { return m.Name == a.header.Get(headerNode) })
	if own < 0 || !slices.ContainsFunc(members, func(m Member) bool { return m.Region != members[own].Region }) {
		return "", nil
	}
	return members[own].Region, nil
}

// IsMember is false for a node that is listed although it waits to join, or has left.
func (m Member) IsMember() bool {
	return m.State != "waiting" && m.State != "left" && m.State != "left-behind"
}
