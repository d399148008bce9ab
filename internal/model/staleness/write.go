package staleness

import (
	"slices"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// Write is a sampled write. All times count from when its coordinator sent it.
type Write struct {
	Coordinator ring.NodeID `json:"coordinator"`
	W           int         `json:"w"` // acknowledgements that it waited for
	Replicas    []Replica   `json:"replicas"`
}

// Replica is the part of one primary in a write.
type Replica struct {
	Node  ring.NodeID   `json:"node"`
	Acked time.Duration `json:"acked"`          // when the coordinator had the acknowledgement
	Down  bool          `json:"down,omitempty"` // the acknowledgement is that of a fallback
}

// answered is when the client of the write had its answer, had it asked for w acknowledgements. There must be so many replicas.
func (x *Write) answered(w int) time.Duration {
	var room [ring.MaxN]time.Duration
	acks := room[:0]
	for i := range x.Replicas {
		acks = append(acks, x.Replicas[i].Acked)
	}
	slices.Sort(acks)
	return acks[w-1]
}

// Resize returns the writes as they might have been with n replicas. Replicas are left out, but never the coordinator, or taken from
// other writes of the same coordinator. What cannot be made so is missing. pick draws a number below its argument.
func Resize(writes []Write, n int, pick func(int) int) (out []Write) {
	by := map[ring.NodeID][]*Write{}
	for i := range writes {
		by[writes[i].Coordinator] = append(by[writes[i].Coordinator], &writes[i])
	}
	for _, x := range writes {
		x.Replicas = slices.Clone(x.Replicas)
		for len(x.Replicas) > n {
			k := pick(len(x.Replicas))
			if x.Replicas[k].Node == x.Coordinator {
				k = (k + 1) % len(x.Replicas)
			}
			x.Replicas = slices.Delete(x.Replicas, k, k+1)
		}
		others := by[x.Coordinator]
		for tries := 0; len(x.Replicas) < n && tries < 100*n; tries++ {
			other := others[pick(len(others))].Replicas
			more := other[pick(len(other))]
			if !slices.ContainsFunc(x.Replicas, func(y Replica) bool { return y.Node == more.Node }) {
				x.Replicas = append(x.Replicas, more)
			}
		}
		if len(x.Replicas) == n {
			out = append(out, x)
		}
	}
	return out
}
