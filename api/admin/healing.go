package admin

import (
	"encoding/hex"
	"net/http"
	"strconv"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/ring"
)

// Healing reports the progress of hints and repairs, and starts repairs.
type Healing interface {
	// Handoff returns the hints that wait here for other nodes.
	Handoff() []Handoff
	// Behind returns the live nodes that may lack writes from while they were down, with or without hints for them.
	Behind() []ring.NodeID
	// RegionLags returns how far each other region that holds copies may be behind this node. It is empty if this node's region
	// holds none.
	RegionLags() []RegionLag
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

// Handoff shows the hints that this node holds.
func (a *API) Handoff(w http.ResponseWriter, _ *http.Request, _ web.Query) *web.Problem {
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
			Node: a.deps.NameOf(h.Target), ID: h.Target.String(), Alive: a.deps.Cluster.Alive(h.Target), State: h.State, Hints: h.Hints,
			Bytes: h.Bytes, OldestS: h.Age.Seconds(), BytesPerS: h.BytesPerS, Dropped: append([]int{}, h.Dropped...),
			Replayed: h.Replayed, LastError: h.LastError,
		})
	}
	return web.WriteJSON(w, http.StatusOK, doc)
}

// Digest shows the digest of each partition that this node owns, by partition number.
func (a *API) Digest(w http.ResponseWriter, _ *http.Request, _ web.Query) *web.Problem {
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
