package peer

import (
	"context"
	"errors"
	"fmt"

	"github.com/dunlindb/dunlin/ring"
)

// QuorumError reports a client's request for which too few replicas did their part.
type QuorumError struct {
	Cause Cause
	// Parameter is the one that asked for too much: w, dw, pw, r or pr. A strong bucket has none.
	Parameter          string
	Required, Acked, N int
	Replicas           []ReplicaOutcome
	Outcome            Outcome // has a meaning only for a write
	Reason             string
	// Strong: the request was for a strong bucket, so the numbers count votes.
	Strong bool
	// Damaged: the key has one copy, which cannot be read. A write replaces it.
	Damaged bool
}

// Error says what was required, what was heard, and why that was not enough.
func (e *QuorumError) Error() string {
	switch {
	case e.Strong && e.N > 0:
		return fmt.Sprintf("%d of %d primaries voted, %d are needed: %s", e.Acked, e.N, e.Required, e.Reason)
	case e.Parameter != "":
		return fmt.Sprintf("%s=%d of N=%d, acked %d: %s", e.Parameter, e.Required, e.N, e.Acked, e.Reason)
	}
	return e.Reason // no replica was asked
}

// Outcome says what a failed write may have left behind.
type Outcome string

const (
	// None means that this attempt has certainly stored nothing.
	None Outcome = "none"
	// Indeterminate means that some replicas may hold the write, so it may take effect later.
	Indeterminate Outcome = "indeterminate"
)

// Cause is why a quorum was not reached.
type Cause uint8

// The causes of a QuorumError. Their numbers travel between nodes: append only.
const (
	CauseUnavailable Cause = iota + 1 // too few replicas are alive or able
	CauseTimeout                      // the request's time ran out
	CauseOverloaded                   // too much work is waiting, here or at a replica
	CauseFull                         // too few replicas have room on their disks
	CauseNotReady                     // this node does not know the layout that the request needs
	CauseCancelled                    // the client went away
	CauseForgotten                    // a strong key no longer shows whether an earlier attempt of the write took effect
)

// CauseOf returns the cause that weighs most among the replicas' words, because it decides what the client can do.
func CauseOf[R any](replicas []R, word func(R) string) Cause {
	cause := CauseUnavailable
	for _, r := range replicas {
		switch word(r) {
		case WordFull:
			return CauseFull
		case WordOverloaded:
			cause = CauseOverloaded
		}
	}
	return cause
}

// CauseOfEnd returns the cause for a request whose context has ended.
func CauseOfEnd(ctx context.Context) Cause {
	if errors.Is(ctx.Err(), context.Canceled) {
		return CauseCancelled
	}
	return CauseTimeout
}

// ReplicaOutcome is what one replica did for a request.
type ReplicaOutcome struct {
	Node    ring.NodeID
	Name    string
	Role    string // "primary" or "fallback"
	Outcome string // one of the words below, or a word of the protocol, such as acked or voted
	Detail  string // may be empty
}

// The words of ReplicaOutcome.Outcome for a replica that has not done its part. Clients see them, and they travel between nodes.
const (
	WordPending    = "pending"
	WordDown       = "down"
	WordTimeout    = "timeout"
	WordOverloaded = "overloaded"
	WordFull       = "full"
	WordSick       = "sick"
	WordCorrupt    = "corrupt"
	WordEpoch      = "other epoch"
	WordStale      = "stale round"
	WordFailed     = "failed"
)
