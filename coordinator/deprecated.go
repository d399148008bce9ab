package coordinator

import (
	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
)

// The names in this file have moved to internal packages. They stay here for programs of other modules.

// Words for how many replicas a request asks for.
//
// Deprecated: Within this module, use package quorum.
const (
	Quorum = quorum.Majority
	All    = quorum.All
	AsW    = quorum.AsW
	Local  = quorum.Local
	Each   = quorum.Each
)

// The causes of a QuorumError.
//
// Deprecated: Within this module, use package peer.
const (
	Unavailable = peer.CauseUnavailable
	Timeout     = peer.CauseTimeout
	Overloaded  = peer.CauseOverloaded
	Full        = peer.CauseFull
	NotReady    = peer.CauseNotReady
	Cancelled   = peer.CauseCancelled
)

// The outcomes of a failed write.
//
// Deprecated: Within this module, use package peer.
const (
	None          = peer.None
	Indeterminate = peer.Indeterminate
)

// Codes of a replica's refusals.
//
// Deprecated: Within this module, use package peer.
const (
	CodeFull       = peer.CodeFull
	CodeOverloaded = peer.CodeOverloaded
	CodeCorrupt    = peer.CodeCorrupt
)

// Errors of a Store.
//
// Deprecated: Within this module, use package replica.
var (
	ErrFull       = replica.ErrFull
	ErrOverloaded = replica.ErrOverloaded
	ErrCorrupt    = replica.ErrCorrupt
	ErrUncertain  = replica.ErrUncertain
)

// QuorumError reports a request for which too few replicas did their part. Its field Cause has the Kind.
//
// Deprecated: Within this module, use peer.QuorumError.
type QuorumError = peer.QuorumError

// Kind is why a quorum was not reached.
//
// Deprecated: Within this module, use peer.Cause.
type Kind = peer.Cause

// Outcome says what a failed write may have left behind.
//
// Deprecated: Within this module, use peer.Outcome.
type Outcome = peer.Outcome

// ReplicaOutcome is what one replica did for a request.
//
// Deprecated: Within this module, use peer.ReplicaOutcome.
type ReplicaOutcome = peer.ReplicaOutcome

// Trace records what one request did.
//
// Deprecated: Within this module, use peer.Trace.
type Trace = peer.Trace

// TraceEvent is one step of a request.
//
// Deprecated: Within this module, use peer.TraceEvent.
type TraceEvent = peer.TraceEvent

// NewTrace begins a trace now.
//
// Deprecated: Within this module, use peer.NewTrace.
func NewTrace() *Trace { return peer.NewTrace() }
