package changelog

import (
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// maxRuns bounds the starts that a position survives without being used.
const maxRuns = 128

// head is all that a log stores beside its entries. Copies of it share their slices, so nobody changes these in place.
type head struct {
	ID   uint64        `json:"id"` // in the keys of the entries
	Keep time.Duration `json:"keep"`
	// Last is the number of the last entry, and Bytes about the size of all entries. On the disk, later entries may exist.
	Last  uint64 `json:"last"`
	Bytes int64  `json:"bytes"`
	// The entries up to Horizon count as gone. HorizonTime is the latest time of any that is gone or was never made; 0: there is none.
	Horizon     uint64 `json:"horizon"`
	HorizonTime int64  `json:"horizon_time"`
	// No entry up to Trimmed exists any more. Readers begin behind it, so they need not pass the index's marks of deleted entries.
	Trimmed uint64 `json:"trimmed"`
	Runs    []run  `json:"runs"`

	membership

	Alarms alarms `json:"alarms,omitzero"`
	// Unbroken: the log has never begun anew. With Horizon 0, it has every change since this member first heard of the feed.
	Unbroken bool `json:"unbroken,omitempty"`
}

// run is the time between two starts of the store.
type run struct {
	ID     uint64 `json:"id"`
	Before uint64 `json:"before"` // the last number of the earlier runs
}

func (h *head) beginRun(id uint64) {
	h.Runs = append(slices.Clone(h.Runs[max(0, len(h.Runs)-maxRuns+1):]), run{ID: id, Before: h.Last})
}

// beginAnew makes the log refuse every position and every earlier time. Its numbers go on.
func (h *head) beginAnew(run uint64, now int64) {
	h.Horizon, h.HorizonTime, h.Runs, h.Owed = h.Last, now, nil, duty{}
	h.Late, h.Unbroken = h.Again.pending(), false
	h.beginRun(run)
}

// abandon is beginAnew for a log whose entries cannot be trusted. It leaves them to the sweep.
func (h *head) abandon(id, run uint64, now int64) {
	h.ID, h.Trimmed, h.Bytes = id, h.Last, 0
	h.beginAnew(run, now)
}

// knows reports whether the log has had this position, and has not gone back behind its snapshot.
func (h *head) knows(p replica.LogPosition) bool {
	i := slices.IndexFunc(h.Runs, func(r run) bool { return r.ID == p.Run })
	if i < 0 {
		return false
	}
	end := h.Last
	if i+1 < len(h.Runs) {
		end = h.Runs[i+1].Before
	}
	return max(p.Number, p.Seen) <= end
}

// refusal returns why the log cannot answer a scan, or nil.
func (h *head) refusal(q replica.LogScan) error {
	placed := q.From != replica.LogPosition{}
	switch {
	case q.Epoch < h.scope(q.AllRegions).Losses[0]:
		return replica.ErrLogLosses
	case q.End:
		return nil
	case placed && !h.knows(q.From):
		return replica.ErrLogRun
	case placed && q.From.Number < h.Horizon:
		return replica.ErrLogTrimmed
	case !placed && q.Young && h.Unbroken && h.Horizon == 0:
		return nil
	case !placed && h.HorizonTime != 0 && h.HorizonTime >= q.Since:
		return replica.ErrLogTrimmed
	}
	return nil
}

// position returns a position of the present run.
func (h *head) position(number uint64) replica.LogPosition {
	return replica.LogPosition{Run: h.Runs[len(h.Runs)-1].ID, Number: number, Seen: h.Last}
}
