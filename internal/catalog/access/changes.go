package access

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// Errors of changes: nothing was changed.
var (
	// ErrInvalid: a name or a pattern is not valid.
	ErrInvalid = errors.New("invalid")
	// ErrNoUser: there is no such user.
	ErrNoUser = errors.New("there is no such user")
	// ErrNoToken: the user has no such token.
	ErrNoToken = errors.New("the user has no such token")
	// ErrExists: there is a user of this name.
	ErrExists = errors.New("there is a user of this name")
	// ErrTooMany: a limit is reached.
	ErrTooMany = errors.New("too many")
)

// Each change holds on this node's disk first, and is then sent to every live member for 5 s at most. missing are the members that
// have not confirmed it, and those that are down: they learn of it when they next meet another node.

// SetUser gives a user these rights instead of those before. It makes the user if there is none.
func (r *Registry) SetUser(ctx context.Context, user string, grants []Grant) (missing []ring.NodeID, err error) {
	return r.setUser(ctx, user, grants, false)
}

// setUser gives the tokens, which are sorted by hash, to a user that it makes.
func (r *Registry) setUser(ctx context.Context, user string, grants []Grant, fresh bool, tokens ...token) (missing []ring.NodeID, err error) {
	if err := errors.Join(spread.CheckName(user), checkGrants(grants)); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	grants = slices.SortedFunc(slices.Values(grants), compareGrants)
	return r.Change(ctx, user, func(u record, known bool) (record, error) {
		if u.made != 0 && fresh {
			return u, ErrExists
		}
		now := r.stamp(u)
		if u.made == 0 {
			if err := r.room(known); err != nil {
				return u, err
			}
			u.name, u.made, u.tokens = user, now, nil
			for _, t := range tokens {
				t.User, t.Made = now, now
				u.tokens = append(u.tokens, t)
			}
		}
		u.grants, u.changed = grants, spread.Version{Stamp: now, Node: r.deps.Self}
		return u, nil
	})
}

// stamp returns one that is newer than all that is known of a user, also if this node's clock is behind.
func (r *Registry) stamp(u record) vclock.Stamp { return max(r.deps.Stamp(), u.newest()+1) }

// room is nil if there may be one more user.
func (r *Registry) room(known bool) error {
	all, users := r.All(), 0
	for _, u := range all {
		if u.made != 0 {
			users++
		}
	}
	if users >= MaxUsers {
		return fmt.Errorf("%w users: %d, at most %d", ErrTooMany, users, MaxUsers)
	}
	if !known && len(all) >= MaxNames {
		return fmt.Errorf("%w names: users had %d, at most %d; use the name of a deleted one", ErrTooMany, len(all), MaxNames)
	}
	return nil
}

// AddToken makes a token for a user, good for life; 0: until it is revoked. Only this answer has the credential.
func (r *Registry) AddToken(ctx context.Context, user string, life time.Duration) (credential string, missing []ring.NodeID, err error) {
	credential = newToken()
	missing, err = r.Change(ctx, user, func(u record, _ bool) (record, error) {
		if u.made == 0 {
			return u, ErrNoUser
		}
		now := r.deps.Now()
		u = u.forget(r.deps.Passed()).compact()
		if err := u.roomForToken(now, life); err != nil {
			return u, err
		}
		t := token{Hash: sha256.Sum256([]byte(credential)), User: u.made, Made: r.stamp(u)}
		if life > 0 {
			t.Expires = now.Add(life).UnixMilli()
		}
		at, _ := slices.BinarySearchFunc(u.tokens, t, func(a, b token) int { return bytes.Compare(a.Hash[:], b.Hash[:]) })
		u.tokens = slices.Insert(u.tokens, at, t)
		return u, nil
	})
	if err != nil {
		return "", nil, err
	}
	return credential, missing, nil
}

// Revoke revokes the token with this id or, if the id is empty, all tokens of a user, also those that this node does not know yet. It
// holds even if this node's disk is full: then this node is among the missing ones.
func (r *Registry) Revoke(ctx context.Context, user, id string) (missing []ring.NodeID, err error) {
	return r.Insist(ctx, user, func(u record, _ bool) (record, error) {
		if u.made == 0 {
			return u, ErrNoUser
		}
		u.tokens = slices.Clone(u.tokens)
		if id == "" {
			u.revoked = r.stamp(u)
			return u.tidy(), nil
		}
		at := slices.IndexFunc(u.tokens, func(t token) bool { return idOf(t.Hash) == id })
		if at < 0 {
			return u, ErrNoToken
		}
		u.tokens[at].Revoked = true
		return u, nil
	})
}

// Delete deletes a user with all tokens. It holds as Revoke does.
func (r *Registry) Delete(ctx context.Context, user string) (missing []ring.NodeID, err error) {
	return r.Insist(ctx, user, func(u record, _ bool) (record, error) {
		if u.made == 0 {
			return u, ErrNoUser
		}
		u.tokens = slices.Clone(u.tokens)
		u.deleted = r.stamp(u)
		return u.tidy(), nil
	})
}
