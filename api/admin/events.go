package admin

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/observe/events"
	"github.com/dunlindb/dunlin/ring"
)

// EndpointEvents returns a node's eventsJSON.
const EndpointEvents = "operator.events"

type eventsJSON struct {
	Node   string         `json:"node"`
	Events []events.Event `json:"events"`
}

// Events shows the last events that a node has seen.
func (a *API) Events(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	node, given := q.Get("node")
	if !given || node == a.deps.Name {
		return web.WriteJSON(w, http.StatusOK, a.events())
	}
	var doc eventsJSON
	if p := a.askNamed(r.Context(), node, call{EndpointEvents, nil}, &doc); p != nil {
		return p
	}
	return web.WriteJSON(w, http.StatusOK, doc)
}

func (a *API) events() eventsJSON { return eventsJSON{a.deps.Name, a.deps.Events.All()} }

func (a *API) serveEvents(context.Context, ring.NodeID, []byte) ([]byte, error) {
	return json.Marshal(a.events())
}
