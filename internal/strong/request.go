package strong

import (
	"fmt"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/register"
	"github.com/dunlindb/dunlin/ring"
)

// Request is a read or a write of one key.
type Request struct {
	Bucket, Key string
	register.Op
	Trace *peer.Trace // nil: not recorded
}

// Result is the answer to a request that took effect, or that the register refused.
type Result struct {
	register.Answer
	Acks, N     int         // votes and primaries in the base
	Coordinator ring.NodeID // zero for a read that needed none
}

// Cause is why a request found no majority.
type Cause uint8

// The causes of an Error. Their numbers travel between nodes: append only.
const (
	// Unavailable: too few primaries are alive or able.
	Unavailable Cause = iota + 1
	// Timeout: the request's time ran out.
	Timeout
	// Overloaded: too much work is waiting.
	Overloaded
	// Full: too few primaries have room on their disks.
	Full
	// NotReady: this node knows no layout.
	NotReady
	// Cancelled: the client went away.
	Cancelled
	// Forgotten: the key no longer shows whether an earlier attempt of the write took effect.
	Forgotten
)

// Error reports a request without an answer.
type Error struct {
	Cause Cause
	// Indeterminate: the write may have taken effect, or may still do so, once. Otherwise this attempt changed nothing.
	Indeterminate      bool
	Required, Acked, N int
	Replicas           []Replica // of the last phase
	Reason             string
}

// Replica is what one primary did.
type Replica struct {
	Node    ring.NodeID
	Name    string
	Outcome string // voted, outvoted, pending, not asked, down, timeout, overloaded, full, corrupt, other epoch, stale round or failed
	Detail  string
}

func (e *Error) Error() string {
	if e.N == 0 { // the request has ended before a vote
		return e.Reason
	}
	return fmt.Sprintf("%d of %d primaries voted, %d are needed: %s", e.Acked, e.N, e.Required, e.Reason)
}
