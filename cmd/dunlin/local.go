package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/dunlindb/dunlin/client"
)

// loneURL is the port of a node in a container, or of one that serve has started with its defaults.
const loneURL = "http://127.0.0.1:8000"

// defaultURLs are asked in turn when no URL is given. All but loneURL are the first nodes of dev and of the compose files.
var defaultURLs = []string{"http://127.0.0.1:8001", loneURL, "http://127.0.0.1:8002", "http://127.0.0.1:8003"}

// localURLs returns the first default URL that answers, and the later ones that are nodes of the same cluster and region.
func (n nodes) localURLs(ctx context.Context) ([]string, error) {
	for i, u := range defaultURLs {
		switch {
		case !n.answersAt(ctx, u):
		case u == loneURL:
			return []string{u}, nil
		default:
			ctx, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			return n.fellows(ctx, slices.DeleteFunc(slices.Clone(defaultURLs[i:]), func(u string) bool { return u == loneURL })), nil
		}
	}
	return nil, fmt.Errorf("no node answers at %s; start one (dunlin dev) or give --url (DUNLIN_URL)", strings.Join(defaultURLs, " or "))
}

// fellows returns the first URL, and those others whose nodes are of its cluster and region. Any program may listen at a default port.
func (n nodes) fellows(ctx context.Context, urls []string) []string {
	homes := make([]home, len(urls))
	var asking sync.WaitGroup
	for i, u := range urls {
		asking.Go(func() { homes[i] = n.homeOf(ctx, u, i == 0) })
	}
	asking.Wait()
	found := urls[:1:1]
	for i, h := range homes[1:] {
		if h.region == homes[0].region && slices.ContainsFunc(h.members, func(id string) bool { return slices.Contains(homes[0].members, id) }) {
			found = append(found, urls[i+1])
		}
	}
	return found
}

// home is the cluster and the region of a node.
type home struct {
	members []string // ids; none: the node has not answered
	region  string
}

// homeOf asks the node at u. Unless u is chosen already, credentials go there only after it has answered as a node does.
func (n nodes) homeOf(ctx context.Context, u string, chosen bool) (h home) {
	if !chosen && !isNode(ctx, u) {
		return home{}
	}
	c, err := n.member(u, client.Options{Tries: 1})
	if err != nil {
		return home{}
	}
	defer c.Close()
	members, err := c.Members(ctx)
	if err == nil {
		h.region, err = c.Region(ctx)
	}
	if err != nil {
		return home{}
	}
	for _, m := range members {
		if m.IsMember() {
			h.members = append(h.members, m.ID)
		}
	}
	return h
}

func isNode(ctx context.Context, u string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u+"/livez", nil)
	if err != nil {
		return false
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.Header.Get("Dunlin-Node") != ""
}
