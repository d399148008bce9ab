package antientropy

import (
	"errors"
	"fmt"

	"github.com/dunlindb/dunlin/internal/peer"
)

// The codes of this package's handlers, beside peer.CodeEpoch. The numbers travel: append only.
const (
	CodeNotOurs    peer.Code = 2 // one of the two nodes is no primary of a partition
	CodeBadRequest peer.Code = 3 // the message cannot be read
	CodeBusy       peer.Code = 4 // the node's budget is spent; try later
	CodeFailed     peer.Code = 5 // the local store failed
)

func badRequest(err error) error {
	return peer.WithCode(CodeBadRequest, fmt.Errorf("bad request: %w", err))
}

func storeFailed(err error) error {
	return peer.WithCode(CodeFailed, fmt.Errorf("the store failed: %w", err))
}

// refused reports whether err is the peer's refusal rather than its silence.
func refused(err error) bool { return peer.CodeOf(err) != 0 }

// ErrRepairRunning is returned by Repair while another one, with another filter, is unfinished.
var ErrRepairRunning = errors.New("another repair is running")

// ErrNotPrimary is wrapped by the error of Repair for a partition of which this node is no primary.
var ErrNotPrimary = errors.New("this node is no primary of it")

// ErrNoLayout: this node does not know the cluster's layout yet.
var ErrNoLayout = errors.New("this node does not know the cluster's layout yet")

// errTurnOver ends an exchange whose turn is over with work left.
var errTurnOver = errors.New("the turn is over")
