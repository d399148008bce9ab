// Package peer holds what any protocol needs to call other nodes, and to answer them:
//
//   - Handler and Error, the two ends of an endpoint, and the functions that classify the error of a call.
//   - Detector, one for a node, which knows the peers that do not answer, those that failed lately, and those with sick disks.
//   - Client, one for a protocol, which calls other nodes and learns from the outcomes which ones are down, slow or full.
//   - Fence, which checks the epoch of a request against the epochs of this node.
//   - QuorumError, the failure of a client's request, with its cause and each replica's outcome.
//   - Trace, which records the steps of one request for its client.
//
// The package knows no endpoint, no message and no transport. A suspicion affects only which nodes are asked. It never
// changes who owns a key.
//
// Goroutines: a Detector pings each peer that it doubts or suspects, and its Close waits for that. A Fence starts its
// goroutines through its owner, which waits for them.
package peer

import (
	"context"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// Handler serves one endpoint. ctx ends at the caller's deadline, when the caller gives up, when the connection is lost, or
// when the transport has closed; no answer is sent after that. from is the caller's id, which is proved if the cluster has a
// secret. body belongs to the handler, and is nil if it is empty. The transport copies the answer, so a handler may return
// memory that others read. An error travels as its Code and at most 4 KiB of its text. Handlers run concurrently and in no
// order, also those of one caller.
type Handler func(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error)

// FastHandler answers requests without a goroutine and a context of their own. The transport asks it first, on the
// goroutine that reads the connection, so it must not block. If the request needs the endpoint's Handler, it returns false
// and keeps nothing. Otherwise it calls reply once, on any goroutine; reply does not block. left is how long the caller still
// waits. A FastHandler does not learn that the caller has given up.
type FastHandler func(from ring.NodeID, body []byte, left time.Duration, reply func(answer []byte, err error)) bool

// Caller sends a request to another node and returns its answer. NotSent, Overloaded and CodeOf classify its errors.
type Caller interface {
	Call(ctx context.Context, to ring.NodeID, endpoint string, body []byte) ([]byte, error)
	// CallAsync is the non-blocking form of Call. It calls done once, perhaps before it returns; done must not block. The call
	// ends about when limit has passed, or when it is cancelled. cancel may be called at any time.
	CallAsync(to ring.NodeID, endpoint string, body []byte, limit time.Duration, done func([]byte, error)) (cancel func())
}
