package api

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/coordinator"
	"github.com/dunlindb/dunlin/ring"
)

// Healing reports the progress of hints and repairs, and starts repairs.
type Healing interface {
	// Handoff returns the hints that wait here for other nodes.
	Handoff() []Handoff
	// Behind returns the live nodes that may lack what was written while they were down, hints or none.
	Behind() []ring.NodeID
	// Digests returns the digest of each partition that this node owns. While some digests are not known yet, ready is false.
	Digests() (digests map[int][16]byte, ready bool)
	// Repair returns the progress of the last full repair.
	Repair() Repair
	// StartRepair begins a full repair of all partitions that this node owns, or of one. It fails when another repair
	// runs.
	StartRepair(partition *int) error
}

// Handoff describes the hints that wait for one node.
type Handoff struct {
	Target    ring.NodeID
	State     string
	Hints     int64
	Bytes     int64
	Age       time.Duration // of the oldest hint; 0: none waits
	BytesPerS float64       // limit of the rate at which the node gets them
	Dropped   []int         // partitions of which hints were dropped; anti-entropy must copy the writes
	Replayed  uint64        // since the start
	LastError string
}

// Repair is the progress of a full repair, with other counts of anti-entropy.
type Repair struct {
	State                      string // none, running, done
	Started, Finished          time.Time
	Done, Total                int   // partitions compared with all their other primaries
	Compared, Sent, Received   int64 // keys
	Bytes                      int64
	Unrepaired                 int           // partitions that were given up with a peer
	Remaining                  time.Duration // estimate
	LastError                  string
	Waiting                    []ring.NodeID // members that do not answer, so that the repair waits for them
	Marked                     int           // partitions of this node that wait for full exchanges before they count
	NotReady                   int           // partitions whose tree is being counted
	Scrubbed, ScrubDifferences int64
}

// Explainer asks every member what it holds of a key.
type Explainer interface {
	Explain(ctx context.Context, bucket, key string) ([]coordinator.Explanation, error)
}

func (a *api) handoff(w http.ResponseWriter, _ *http.Request, _ web.Query) *web.Problem {
	type target struct {
		Node      string  `json:"node"`
		ID        string  `json:"id"`
		Alive     bool    `json:"alive"`
		State     string  `json:"state"`
		Hints     int64   `json:"hints"`
		Bytes     int64   `json:"bytes"`
		OldestS   float64 `json:"oldest_seconds"`
		BytesPerS float64 `json:"bytes_per_second"`
		Dropped   []int   `json:"dropped_partitions"`
		Replayed  uint64  `json:"replayed"`
		LastError string  `json:"last_error,omitempty"`
	}
	doc := struct {
		Hints   int64    `json:"hints"`
		Bytes   int64    `json:"bytes"`
		Targets []target `json:"targets"`
	}{Targets: []target{}}
	for _, h := range a.deps.Healing.Handoff() {
		doc.Hints, doc.Bytes = doc.Hints+h.Hints, doc.Bytes+h.Bytes
		doc.Targets = append(doc.Targets, target{
			Node: a.nameOf(h.Target), ID: h.Target.String(), Alive: a.deps.Cluster.Alive(h.Target), State: h.State, Hints: h.Hints,
			Bytes: h.Bytes, OldestS: h.Age.Seconds(), BytesPerS: h.BytesPerS, Dropped: append([]int{}, h.Dropped...),
			Replayed: h.Replayed, LastError: h.LastError,
		})
	}
	return web.WriteJSON(w, http.StatusOK, doc)
}

// digest shows the digest of each partition that this node owns, by partition number.
func (a *api) digest(w http.ResponseWriter, _ *http.Request, _ web.Query) *web.Problem {
	digests, ready := a.deps.Healing.Digests()
	if !ready {
		return web.NewProblem(http.StatusServiceUnavailable, "not-ready", "the digests are still being counted from the disk; ask again")
	}
	doc := make(map[string]string, len(digests))
	for p, d := range digests {
		doc[strconv.Itoa(p)] = hex.EncodeToString(d[:])
	}
	return web.WriteJSON(w, http.StatusOK, doc)
}

// EndpointRepair asks another node to report its repair, or to start one. The request is a repairRequest and the answer a
// repairAnswer, both as JSON.
const EndpointRepair = "operator.repair"

const repairTimeout = 5 * time.Second // for another node to answer

type repairRequest struct {
	Start     bool `json:"start"`
	Partition *int `json:"partition"` // null: all
}

type repairAnswer struct {
	Refused string     `json:"refused,omitempty"`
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

func (a *api) repairNow() repairJSON {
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

func (a *api) repair(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	answer, p := a.repairAt(r.Context(), q, repairRequest{})
	if p != nil {
		return p
	}
	return web.WriteJSON(w, http.StatusOK, answer.Repair)
}

func (a *api) startRepair(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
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
func (a *api) repairAt(ctx context.Context, q web.Query, request repairRequest) (answer repairAnswer, p *web.Problem) {
	node, given := q.Get("node")
	if !given || node == a.deps.Name {
		answer = a.repairHere(request)
	} else {
		members := a.deps.Cluster.Members()
		i := slices.IndexFunc(members, func(m Member) bool { return m.Name == node })
		if i < 0 {
			return answer, web.BadParameter("node", "no node is called "+web.Shorten(node))
		}
		ctx, cancel := context.WithTimeout(ctx, repairTimeout)
		defer cancel()
		body, err := a.deps.Peers.Call(ctx, members[i].ID, EndpointRepair, web.EncodeJSON(request))
		if err == nil {
			err = json.Unmarshal(body, &answer)
		}
		if err != nil {
			return answer, web.NewProblem(http.StatusBadGateway, "member", node+" cannot be asked: "+err.Error())
		}
	}
	if answer.Refused != "" {
		return answer, web.NewProblem(http.StatusConflict, "repair", answer.Refused)
	}
	return answer, nil
}

func (a *api) serveRepair(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	var request repairRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, err
	}
	if err := a.deps.Cluster.Ready(); err != nil {
		return web.EncodeJSON(repairAnswer{Refused: err.Error()}), nil
	}
	return web.EncodeJSON(a.repairHere(request)), nil
}

func (a *api) repairHere(request repairRequest) (answer repairAnswer) {
	if request.Start {
		if err := a.deps.Healing.StartRepair(request.Partition); err != nil {
			answer.Refused = err.Error()
		}
	}
	answer.Repair = a.repairNow()
	return answer
}
