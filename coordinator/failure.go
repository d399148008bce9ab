package coordinator

import (
	"errors"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/peer"
)

// wordNoHint is the outcome of a fallback that holds nothing of the key. Package peer has the other words.
const wordNoHint = "no hint"

// failure is why a replica did not do its part.
type failure struct {
	word   string
	detail string
	// certain: the replica certainly did nothing.
	certain bool
}

// The codes of this package's handlers, beside those of package peer. The numbers travel: append only.
const (
	CodeUncertain  peer.Code = 5
	CodeBadRequest peer.Code = 6
	CodeFailed     peer.Code = 7
	CodeStaleRound peer.Code = 8
	CodeNoHint     peer.Code = 9  // this node is no primary of the key and holds no hint for one
	CodeNoNames    peer.Code = 10 // this node cannot list in reverse yet
)

// coded gives a local error the code under which another node understands it.
func coded(err error) error {
	if _, ok := errors.AsType[*peer.Error](err); ok {
		return err
	}
	code := CodeFailed
	switch {
	case errors.Is(err, replica.ErrFull):
		code = peer.CodeFull
	case errors.Is(err, replica.ErrOverloaded):
		code = peer.CodeOverloaded
	case errors.Is(err, replica.ErrCorrupt):
		code = peer.CodeCorrupt
	case errors.Is(err, replica.ErrUncertain):
		code = CodeUncertain
	case errors.Is(err, replica.ErrStaleRound):
		code = CodeStaleRound
	case errors.Is(err, replica.ErrNoNames):
		code = CodeNoNames
	}
	return peer.Refuse(code, err.Error())
}

// classify turns the error of a local or remote replica request into a failure.
func classify(err error) failure {
	f := failure{word: peer.WordFailed, detail: err.Error()}
	code := peer.CodeOf(err)
	switch {
	case code == peer.CodeEpoch:
		f.word, f.certain = peer.WordEpoch, true
	case code == peer.CodeFull || errors.Is(err, replica.ErrFull):
		f.word, f.certain = peer.WordFull, true
	case code == peer.CodeOverloaded || errors.Is(err, replica.ErrOverloaded):
		f.word, f.certain = peer.WordOverloaded, true
	case code == peer.CodeCorrupt || errors.Is(err, replica.ErrCorrupt):
		f.word, f.certain = peer.WordCorrupt, true
	case code == CodeStaleRound || errors.Is(err, replica.ErrStaleRound):
		f.word, f.certain = peer.WordStale, true
	case code == CodeNoHint:
		f.word, f.certain = wordNoHint, true
	case code == CodeBadRequest || code == CodeNoNames || errors.Is(err, replica.ErrNoNames) || code == peer.CodeUnknownEndpoint:
		f.certain = true
	case peer.Expired(err):
		f.word, f.certain = peer.WordTimeout, peer.NotSent(err)
	case peer.Overloaded(err):
		f.word, f.certain = peer.WordOverloaded, true
	case peer.NotSent(err):
		f.word, f.certain = peer.WordDown, true
	case code != 0 || errors.Is(err, replica.ErrUncertain):
	default:
		f.word = peer.WordDown
	}
	return f
}

func causeOf(failures []failure) peer.Cause {
	return peer.CauseOf(failures, func(f failure) string { return f.word })
}
