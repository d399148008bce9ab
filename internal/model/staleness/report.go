package staleness

import (
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// Report is what one node has measured lately.
type Report struct {
	Writes []Write                       `json:"writes"` // that it coordinated
	Ways   map[ring.NodeID]time.Duration `json:"ways"`   // how long replica reads take at other nodes, there and back
	Checks []Check                       `json:"checks"` // of reads that it coordinated
}

// Check is a real read that was compared with all replicas after its answer.
type Check struct {
	R       int     `json:"r"`
	W       int     `json:"w,omitempty"` // of the newest write that was answered before the read began; 0: there was none lately
	Outcome Outcome `json:"outcome"`
	// Since is how long before the read that write was answered.
	Since time.Duration `json:"since"`
	// Took says how long each replica took to answer the comparison, in the order in which reads ask.
	Took []time.Duration `json:"took"`
}

// Outcome says what a comparison found.
type Outcome string

// The outcomes.
const (
	Fresh     Outcome = "fresh"
	Stale     Outcome = "stale"     // the read missed a write that was answered before the read began
	Undecided Outcome = "undecided" // it missed a write that was answered at about the same time
)
