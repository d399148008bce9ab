package strong

import (
	"context"
	"errors"

	"github.com/dunlindb/dunlin/internal/peer"
)

// The codes of this package's handlers and of Local, beside peer.CodeEpoch. The numbers travel: append only. After the first
// three, nothing was stored.
const (
	CodeFull       peer.Code = 2
	CodeOverloaded peer.Code = 3
	CodeCorrupt    peer.Code = 4
	codeNoVote     peer.Code = 5 // the copy has done its part, and is damaged or not synced
	codeMalformed  peer.Code = 6
	codeFailed     peer.Code = 7
)

// The words of Replica.Outcome.
const (
	wordNotAsked   = "not asked"
	wordPending    = "pending"
	wordVoted      = "voted"
	wordOutvoted   = "outvoted"
	wordStale      = "stale round"
	wordEpoch      = "other epoch"
	wordDown       = "down"
	wordTimeout    = "timeout"
	wordOverloaded = "overloaded"
	wordFull       = "full"
	wordCorrupt    = "corrupt"
	wordFailed     = "failed"
)

// classify names the error of a call, and reports whether the node has certainly stored nothing.
func classify(err error) (word string, nothing bool) {
	switch code := peer.CodeOf(err); {
	case code == peer.CodeEpoch: // also given after a merge
		return wordEpoch, false
	case code == CodeFull:
		return wordFull, true
	case code == CodeOverloaded || peer.Overloaded(err):
		return wordOverloaded, true
	case code == CodeCorrupt || code == codeNoVote:
		return wordCorrupt, code == CodeCorrupt
	case code != 0:
		return wordFailed, code == codeMalformed
	case peer.Expired(err):
		return wordTimeout, peer.NotSent(err)
	}
	return wordDown, peer.NotSent(err)
}

// coded gives an error of Local a code, so that it is not taken for a broken connection.
func coded(err error) error {
	if peer.CodeOf(err) != 0 {
		return err
	}
	return peer.WithCode(codeFailed, err)
}

// causeOf names the failure that weighs most, because it decides what the client can do.
func causeOf(seats []seat) Cause {
	cause := Unavailable
	for _, st := range seats {
		switch st.word {
		case wordFull:
			return Full
		case wordOverloaded:
			cause = Overloaded
		}
	}
	return cause
}

// ended returns the cause for a request whose context has ended.
func ended(ctx context.Context) Cause {
	if errors.Is(ctx.Err(), context.Canceled) {
		return Cancelled
	}
	return Timeout
}
