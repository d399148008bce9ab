package access

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// A record lists each revoked token, so that a merge with an older copy cannot revive it. These bounds keep the list short.
const (
	// keepRevoked is how many of the newest revoked tokens stay listed.
	keepRevoked = 50
	// maxRemembered bounds the tokens of a user, with the revoked and expired ones. Only an old token that stays valid lets the
	// list grow so far.
	maxRemembered = 1000
	// Beyond maxRemembered, there is room for MaxTokens tokens of at most this life. With one of them the old token can be replaced.
	shortLife = 24 * time.Hour
)

func (r record) tokensByAge() []token {
	return slices.SortedFunc(slices.Values(r.tokens), func(a, b token) int { return cmp.Compare(a.Made, b.Made) })
}

// compact replaces the oldest revoked tokens by the stamp that revokes all tokens up to them. It stops before the oldest token that is
// not revoked.
//
// The stamp also revokes an older token that this node has not heard of. That takes a node which made a token and then stayed cut off
// while keepRevoked later tokens were made and revoked.
func (r record) compact() record {
	tokens, revoked := r.tokensByAge(), countRevoked(r.tokens)
	for i := 0; revoked-i > keepRevoked && tokens[i].Revoked; i++ {
		if tokens[i].Made < tokens[i+1].Made { // two nodes may have used the same stamp
			r.revoked = tokens[i].Made
		}
	}
	r.tokens = slices.Clone(r.tokens)
	return r.tidy()
}

// roomForToken returns nil if the user may have one more token of this life; 0 means no expiry.
func (r record) roomForToken(now time.Time, life time.Duration) error {
	valid := slices.DeleteFunc(r.tokensByAge(), func(t token) bool { return t.Revoked || t.expired(now) })
	short := life > 0 && life <= shortLife
	switch {
	case len(valid) >= MaxTokens:
		return fmt.Errorf("%w tokens: %d are valid, at most %d; revoke one first", ErrTooMany, len(valid), MaxTokens)
	case len(r.tokens) < maxRemembered, short && len(r.tokens) < maxRemembered+MaxTokens:
		return nil
	}
	oldest := r.tokensByAge()[0]
	if oldest.expired(now) || countRevoked(r.tokens) < len(r.tokens)/2 {
		return fmt.Errorf("%w tokens: %d, with those that expired in the last hour; wait until those are forgotten", ErrTooMany, len(r.tokens))
	}
	return fmt.Errorf("%w tokens: %d, because revoked ones are remembered while the older token %s is valid; revoke that one. "+
		"To replace it first, make a token that expires within %.0fh", ErrTooMany, len(r.tokens), idOf(oldest.Hash), shortLife.Hours())
}

func countRevoked(tokens []token) (n int) {
	for _, t := range tokens {
		if t.Revoked {
			n++
		}
	}
	return n
}
