package access

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

// SavedToken is a token as a backup holds it.
type SavedToken struct {
	Hash    [sha256.Size]byte
	Expires time.Time // zero: never
}

// CreateUser is SetUser for a user that must not exist. The user gets the saved tokens, which no other user may hold.
func (r *Registry) CreateUser(ctx context.Context, user string, grants []Grant, saved ...SavedToken) (missing []ring.NodeID, err error) {
	if len(saved) > MaxTokens {
		return nil, fmt.Errorf("%w tokens: %d, at most %d", ErrTooMany, len(saved), MaxTokens)
	}
	var tokens []token
	for _, s := range saved {
		if h := (*r.tokens.Load())[s.Hash]; h != nil && h.caller.User != user {
			return nil, fmt.Errorf("%w: token %s belongs to user %s", ErrInvalid, idOf(s.Hash), h.caller.User)
		}
		if t := (token{Hash: s.Hash}); s.Expires.IsZero() {
			tokens = append(tokens, t)
		} else if t.Expires = s.Expires.UnixMilli(); s.Expires.After(r.deps.Now()) {
			tokens = append(tokens, t)
		}
	}
	slices.SortFunc(tokens, func(a, b token) int { return bytes.Compare(a.Hash[:], b.Hash[:]) })
	return r.setUser(ctx, user, grants, true, slices.CompactFunc(tokens, func(a, b token) bool { return a.Hash == b.Hash })...)
}
