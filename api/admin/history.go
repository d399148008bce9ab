package admin

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/observe/vitals"
	"github.com/dunlindb/dunlin/ring"
)

// EndpointHistory returns a node's historyJSON.
const EndpointHistory = "operator.history"

type historyJSON struct {
	Node    string          `json:"node"`
	Step    float64         `json:"step_seconds"`
	Samples []vitals.Sample `json:"samples"`
}

// History shows the last hour of a node's main figures.
func (a *API) History(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	node, given := q.Get("node")
	if !given || node == a.deps.Name {
		return web.WriteJSON(w, http.StatusOK, a.history())
	}
	var doc historyJSON
	if p := a.askNamed(r.Context(), node, call{EndpointHistory, nil}, &doc); p != nil {
		return p
	}
	return web.WriteJSON(w, http.StatusOK, doc)
}

func (a *API) history() historyJSON {
	return historyJSON{a.deps.Name, vitals.Step.Seconds(), a.deps.Vitals.History()}
}

func (a *API) serveHistory(context.Context, ring.NodeID, []byte) ([]byte, error) {
	return json.Marshal(a.history())
}
