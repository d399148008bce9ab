package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/observe/top"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/ring"
)

// EndpointTop returns a node's own client.Top as JSON.
const EndpointTop = "operator.top"

// topTimeout is longer than overviewTimeout, because the busiest member matters most here.
const topTimeout = 3 * time.Second

// Top shows the heaviest buckets, keys and clients, and the slow requests, of all nodes or of one. Requests that arrive while it
// asks share its answer.
func (a *API) Top(w http.ResponseWriter, _ *http.Request, q web.Query) *web.Problem {
	members := slices.DeleteFunc(a.deps.Cluster.Members(), isGone)
	node, given := q.Get("node")
	if given {
		members = slices.DeleteFunc(members, func(m Member) bool { return m.Name != node })
		if len(members) == 0 {
			return web.BadParameter("node", "no member is called "+web.Shorten(node)+"; /cluster/members lists the names")
		}
	}
	doc, _, _ := a.shared.Do("top "+node, func() (any, error) { return a.gatherTop(members), nil })
	return web.WriteJSON(w, http.StatusOK, doc)
}

// isGone reports whether a node is down and no member. Such a node is not missing.
func isGone(m Member) bool {
	return !m.Alive && m.State != "member" && m.State != "joining" && m.State != "leaving"
}

func (a *API) gatherTop(members []Member) client.Top {
	ctx, cancel := context.WithTimeout(context.Background(), topTimeout)
	defer cancel()
	parts := make([]client.Top, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() {
			if part, failure := a.askTop(ctx, m); failure != "" {
				parts[i].Missing = []client.TopMissing{{Node: m.Name, Reason: failure}}
			} else {
				part.Nodes = []string{m.Name}
				parts[i] = part
			}
		})
	}
	asking.Wait()
	return top.Merge(parts)
}

// askTop returns a member's report, or the reason why there is none.
func (a *API) askTop(ctx context.Context, m Member) (part client.Top, failure string) {
	switch {
	case m.ID == a.deps.Self:
		return a.ownTop(), ""
	case !m.Alive:
		return part, "it is down"
	}
	body, err := a.deps.Peers.Call(ctx, m.ID, EndpointTop, nil)
	if err == nil {
		err = json.Unmarshal(body, &part)
	}
	switch {
	case err == nil:
		return part, ""
	case peer.Older(err):
		return part, "it runs release 0.4 or older"
	case ctx.Err() != nil:
		return part, fmt.Sprintf("it did not answer within %s", topTimeout)
	}
	return part, "it cannot be asked: " + err.Error()
}

func (a *API) serveTop(context.Context, ring.NodeID, []byte) ([]byte, error) {
	return web.EncodeJSON(a.ownTop()), nil
}

func (a *API) ownTop() client.Top {
	if a.deps.Top == nil {
		return client.Top{}
	}
	return a.deps.Top.Report()
}
