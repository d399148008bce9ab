package survey

import (
	"fmt"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// Healing is what a node with --heal-after says about giving up a member. internal/node/giveup judges it.
type Healing struct {
	After       time.Duration `json:"after"` // the node's setting
	Paused      bool          `json:"paused,omitempty"`
	PausedUntil time.Time     `json:"paused_until,omitzero"` // zero: until an operator resumes

	// A member reports these fields.
	Epoch    uint64        `json:"epoch,omitempty"`    // its newest
	Misses   []ring.NodeID `json:"misses,omitempty"`   // the members that its gossip lists as dead
	Left     time.Duration `json:"left,omitempty"`     // of its wait
	Compared bool          `json:"compared,omitempty"` // since the end of its wait, with all live primaries
	Hints    bool          `json:"hints,omitempty"`    // it holds, or has dropped, writes for a live member
	Voteless bool          `json:"voteless,omitempty"` // since its restart

	// A node that waits to join reports these fields.
	Region     string `json:"region,omitempty"`
	Zone       string `json:"zone,omitempty"`
	Weight     int    `json:"weight,omitempty"`
	Partitions int    `json:"partitions,omitempty"`
	BadDisk    bool   `json:"bad_disk,omitempty"` // stalled, failing or full
}

// Down reports whether the member gave no answer.
func (m Member) Down() bool { return m.has(Silent) }

// Fault says why a member that answers cannot vouch for its copies, or returns "".
func (m Member) Fault() string {
	switch {
	case m.Stopping:
		return m.Name + " is stopping"
	case m.has(NotReady):
		return m.Name + " is not ready"
	case m.WrongClock:
		return "the clock is wrong on " + m.Name
	}
	for _, reason := range []Reason{DiskStalled, DiskFailing, DiskFull, Filling, Damaged} {
		if len(m.Doubts[reason]) > 0 {
			return fmt.Sprintf(objections[reason], m.Name)
		}
	}
	return ""
}
