package coordinator

import (
	"errors"

	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/replica"
)

// The words of ReplicaOutcome.Outcome for a replica that did not do its part.
const (
	wordDown       = "down"
	wordTimeout    = "timeout"
	wordOverloaded = "overloaded"
	wordFull       = "full"
	wordCorrupt    = "corrupt"
	wordEpoch      = "other epoch"
	wordStale      = "stale round"
	wordNoHint     = "no hint"
	wordFailed     = "failed"
)

// failure is why a replica did not do its part.
type failure struct {
	word   string
	detail string
	// certain: the replica certainly did nothing.
	certain bool
}

// The codes of this package's handlers, beside peer.CodeEpoch. The numbers travel: append only.
const (
	CodeFull       peer.Code = 2
	CodeOverloaded peer.Code = 3
	CodeCorrupt    peer.Code = 4
	CodeUncertain  peer.Code = 5
	CodeBadRequest peer.Code = 6
	CodeFailed     peer.Code = 7
	CodeStaleRound peer.Code = 8
	CodeNoHint     peer.Code = 9 // this node is no primary of the key and holds no hint for one
)

// coded gives a local error the code under which another node understands it.
func coded(err error) error {
	if _, ok := errors.AsType[*peer.Error](err); ok {
		return err
	}
	code := CodeFailed
	switch {
	case errors.Is(err, ErrFull):
		code = CodeFull
	case errors.Is(err, ErrOverloaded):
		code = CodeOverloaded
	case errors.Is(err, ErrCorrupt):
		code = CodeCorrupt
	case errors.Is(err, ErrUncertain):
		code = CodeUncertain
	case errors.Is(err, replica.ErrStaleRound):
		code = CodeStaleRound
	}
	return peer.Refuse(code, err.Error())
}

// classify turns the error of a local or remote replica request into a failure.
func classify(err error) failure {
	f := failure{word: wordFailed, detail: err.Error()}
	code := peer.CodeOf(err)
	switch {
	case code == peer.CodeEpoch:
		f.word, f.certain = wordEpoch, true
	case code == CodeFull || errors.Is(err, ErrFull):
		f.word, f.certain = wordFull, true
	case code == CodeOverloaded || errors.Is(err, ErrOverloaded):
		f.word, f.certain = wordOverloaded, true
	case code == CodeCorrupt || errors.Is(err, ErrCorrupt):
		f.word, f.certain = wordCorrupt, true
	case code == CodeStaleRound || errors.Is(err, replica.ErrStaleRound):
		f.word, f.certain = wordStale, true
	case code == CodeNoHint:
		f.word, f.certain = wordNoHint, true
	case code == CodeBadRequest || code == peer.CodeUnknownEndpoint:
		f.certain = true
	case peer.Expired(err):
		f.word, f.certain = wordTimeout, peer.NotSent(err)
	case peer.Overloaded(err):
		f.word, f.certain = wordOverloaded, true
	case peer.NotSent(err):
		f.word, f.certain = wordDown, true
	case code != 0 || errors.Is(err, ErrUncertain):
	default:
		f.word = wordDown
	}
	return f
}

// kindOf names the reason that weighs most among the failures of a request: what the client can do differs.
func kindOf(failures []failure) Kind {
	kind := Unavailable
	for _, f := range failures {
		switch f.word {
		case wordFull:
			return Full
		case wordOverloaded:
			kind = Overloaded
		}
	}
	return kind
}
