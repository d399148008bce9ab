package admin

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/observe/survey"
)

// MayStop says whether a node may be stopped now. If several nodes have the name, each of them needs a yes.
func (a *API) MayStop(w http.ResponseWriter, r *http.Request, _ web.Query) *web.Problem {
	node, err := url.PathUnescape(r.PathValue("node"))
	if err != nil {
		return web.BadParameter("node", "the path cannot be read: "+err.Error())
	}
	named := slices.DeleteFunc(slices.Clone(a.deps.Cluster.Members()), func(m Member) bool { return m.Name != node && m.ID.String() != node })
	found := a.deps.SurveyWithLinks()
	if found.Epochs == nil {
		// This node can speak only for itself. After a wipe, the dead member of its name is its former self.
		named = slices.DeleteFunc(named, func(m Member) bool { return !m.Alive })
		if len(named) != 1 || named[0].ID != found.Self {
			return web.NewProblem(http.StatusServiceUnavailable, "not-ready",
				a.deps.Name+" is not ready, so it cannot judge other nodes; ask another node")
		}
	}
	if len(named) == 0 {
		return web.BadParameter("node", "no node is called "+web.Shorten(node)+"; dunlin status and /cluster/members list the names")
	}
	var reasons, costs []string
	for _, m := range named {
		if len(named) > 1 {
			m.Name = fmt.Sprintf("%s (id %s)", m.Name, m.ID)
		}
		v := survey.MayStop(found, m.ID, m.Name)
		if !v.Yes {
			return web.NewProblem(http.StatusConflict, "may-not-stop", v.Reason)
		}
		reasons, costs = append(reasons, v.Reason), append(costs, v.Costs...)
	}
	return web.WriteJSON(w, http.StatusOK, client.StopVerdict{MayStop: true, Reason: strings.Join(reasons, "; "), Costs: costs})
}
