package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/ring"
)

// EndpointRepair asks another node to report its repair, or to start one. The request is a repairRequest and the answer a
// repairAnswer, both as JSON.
const EndpointRepair = "operator.repair"

type repairRequest struct {
	Start     bool `json:"start"`
	Partition *int `json:"partition"` // null: all
}

// ErrNotPrimary is wrapped by the error of Healing.StartRepair for a partition of which the node is no primary.
var ErrNotPrimary = errors.New("this node is no primary of it")

type repairAnswer struct {
	Refused string     `json:"refused,omitempty"`
	Cause   string     `json:"cause,omitempty"`
	Repair  repairJSON `json:"repair"`
}

type repairJSON struct {
	State      string   `json:"state"`
	Started    string   `json:"started,omitempty"`
	Finished   string   `json:"finished,omitempty"`
	Done       int      `json:"done"`
	Total      int      `json:"total"`
	Compared   int64    `json:"keys_compared"`
	Sent       int64    `json:"keys_sent"`
	Received   int64    `json:"keys_received"`
	Bytes      int64    `json:"bytes"`
	Unrepaired int      `json:"unrepaired"`
	RemainingS float64  `json:"remaining_seconds"`
	LastError  string   `json:"last_error,omitempty"`
	Waiting    []string `json:"waiting_for"`
	Marked     int      `json:"marked_partitions"`
	NotReady   int      `json:"partitions_not_counted"`
	Scrubbed   int64    `json:"scrubbed_partitions"`
	Differ     int64    `json:"scrub_differences"`
}

func (a *API) repairNow() repairJSON {
	s := a.deps.Healing.Repair()
	at := func(t time.Time) string {
		if t.IsZero() {
			return ""
		}
		return t.UTC().Format(time.RFC3339)
	}
	return repairJSON{
		s.State, at(s.Started), at(s.Finished), s.Done, s.Total, s.Compared, s.Sent, s.Received, s.Bytes, s.Unrepaired,
		s.Remaining.Seconds(), s.LastError, a.namesOf(s.Waiting), s.Marked, s.NotReady, s.Scrubbed, s.ScrubDifferences,
	}
}

// Repair shows the progress of a node's last repair.
func (a *API) Repair(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	answer, p := a.repairAt(r.Context(), q, repairRequest{})
	if p != nil {
		return p
	}
	return web.WriteJSON(w, http.StatusOK, answer.Repair)
}

// StartRepair starts a repair on a node.
func (a *API) StartRepair(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	request := repairRequest{Start: true}
	if _, given := q.Get("partition"); given {
		n, p := q.Number("partition", 0, 0, a.deps.Cluster.Ring().Partitions()-1)
		if p != nil {
			return p
		}
		request.Partition = &n
	}
	if _, p := a.repairAt(r.Context(), q, request); p != nil {
		return p
	}
	progress := web.Link(r, "/cluster/repair")
	if node, given := q.Get("node"); given {
		progress += "?node=" + url.QueryEscape(node)
	}
	w.Header().Set("Location", progress)
	return web.WriteJSON(w, http.StatusAccepted, map[string]string{"repair": "running", "progress": progress})
}

// repairAt sends a request to the node that the query names. Without a name, this node answers.
func (a *API) repairAt(ctx context.Context, q web.Query, request repairRequest) (answer repairAnswer, p *web.Problem) {
	node, given := q.Get("node")
	if !given || node == a.deps.Name {
		answer = a.repairHere(request)
	} else if p := a.askNamed(ctx, node, call{EndpointRepair, web.EncodeJSON(request)}, &answer); p != nil {
		return answer, p
	}
	if answer.Refused != "" {
		return answer, web.NewProblem(http.StatusConflict, "repair", answer.Refused).Because(answer.Cause)
	}
	return answer, nil
}

func (a *API) serveRepair(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	var request repairRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, err
	}
	if err := a.deps.Cluster.Ready(); err != nil {
		return web.EncodeJSON(repairAnswer{Refused: err.Error()}), nil
	}
	return web.EncodeJSON(a.repairHere(request)), nil
}

func (a *API) repairHere(request repairRequest) (answer repairAnswer) {
	if request.Start {
		if err := a.deps.Healing.StartRepair(request.Partition); err != nil {
			answer.Refused = err.Error()
			if errors.Is(err, ErrNotPrimary) {
				answer.Cause = client.CauseNotPrimary
			}
		}
	}
	answer.Repair = a.repairNow()
	return answer
}
