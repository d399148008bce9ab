package strong

import "github.com/dunlindb/dunlin/internal/peer"

// The codes of this package's handlers, beside those of package peer. The numbers travel: append only.
const (
	codeNoVote    peer.Code = 5 // the copy has done its part, and is damaged or not synced
	codeMalformed peer.Code = 6
	codeFailed    peer.Code = 7
)

// The outcomes that only a primary of a strong key has. Package peer has the others.
const (
	wordNotAsked = "not asked"
	wordVoted    = "voted"
	wordOutvoted = "outvoted"
)

// classify names the error of a call, and reports whether the node has certainly stored nothing.
func classify(err error) (word string, nothing bool) {
	switch code := peer.CodeOf(err); {
	case code == peer.CodeEpoch: // also given after a merge
		return peer.WordEpoch, false
	case code == peer.CodeFull:
		return peer.WordFull, true
	case code == peer.CodeOverloaded || peer.Overloaded(err):
		return peer.WordOverloaded, true
	case code == peer.CodeCorrupt || code == codeNoVote:
		return peer.WordCorrupt, code == peer.CodeCorrupt
	case code != 0:
		return peer.WordFailed, code == codeMalformed
	case peer.Expired(err):
		return peer.WordTimeout, peer.NotSent(err)
	}
	return peer.WordDown, peer.NotSent(err)
}

// coded gives an error of Local a code, so that it is not taken for a broken connection.
func coded(err error) error {
	if peer.CodeOf(err) != 0 {
		return err
	}
	return peer.WithCode(codeFailed, err)
}

func causeOf(seats []seat) peer.Cause {
	return peer.CauseOf(seats, func(st seat) string { return st.word })
}

// outcomeOf returns the outcome of a failed request. One that is in doubt may have taken effect, or may still do so, once.
func outcomeOf(inDoubt bool) peer.Outcome {
	if inDoubt {
		return peer.Indeterminate
	}
	return peer.None
}
