package access

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/internal/catalog/spread"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// Limits of users.
const (
	MaxUsers  = 10_000
	MaxGrants = 100 // of a user
	MaxTokens = 100 // of a user, that are neither revoked nor expired
	// MaxNames is how many names users may have, or may have had: a deleted user leaves a few bytes for ever.
	MaxNames = 50_000
)

// Errors of Identify.
var (
	// ErrUnknown: no user has the credential.
	ErrUnknown = errors.New("the token is unknown")
	// ErrExpired: the time of the credential is over.
	ErrExpired = errors.New("the token has expired")
	// ErrRevoked: the token was revoked.
	ErrRevoked = errors.New("the token was revoked")
)

// Deps are what a Registry needs of its node.
type Deps struct {
	Self  ring.NodeID
	Store spread.Store
	Peers spread.Caller
	Alive func() []ring.NodeID // the live members, without Self
	// Members returns all members, without Self. Nil: changes do not name those that are down as missing.
	Members func() []ring.NodeID
	// Older reports whether a call failed because the peer's program knows no users. Nil: all do.
	Older func(error) bool
	// Stamp is a fresh reading of the node's hybrid logical clock.
	Stamp func() vclock.Stamp
	// Secrets are those of the cluster with which operators may sign. None: there is no operator.
	Secrets []string
	Log     *slog.Logger     // nil: slog.Default
	Now     func() time.Time // nil: time.Now
	Machine func() time.Time // the machine's clock, if Now may be a corrected one; nil: Now
	Passed  func() time.Time // has surely passed, even if Now has jumped ahead; nil: Now
}

// Registry holds the users. Safe for concurrent use.
type Registry struct {
	*spread.Table[record]
	deps   Deps
	keys   [][]byte // of operators
	tokens atomic.Pointer[map[[sha256.Size]byte]*holder]
}

// holder is who has a token.
type holder struct {
	token
	caller Caller
}

// New loads what the store holds. It starts nothing.
func New(d Deps) (*Registry, error) {
	if d.Stamp == nil {
		return nil, errors.New("users: a dependency is missing")
	}
	if d.Now == nil {
		d.Now = time.Now
	}
	if d.Machine == nil {
		d.Machine = d.Now
	}
	if d.Passed == nil {
		d.Passed = d.Now
	}
	r := &Registry{deps: d}
	for _, secret := range d.Secrets {
		for _, form := range secretForms(secret) {
			r.keys = append(r.keys, operatorKey(form))
		}
	}
	var err error
	r.Table, err = spread.New(spread.Deps{
		Self: d.Self, Store: d.Store, Peers: d.Peers, Alive: d.Alive, Members: d.Members, Older: d.Older, Log: d.Log,
	}, spread.Kind[record]{
		What: "users", Stored: "access/", Endpoints: "access.", Most: 2 * MaxNames, // two sides of a cut may each have made MaxNames
		Parse: func(b []byte) (record, error) {
			u, err := parseRecord(b)
			return u.forget(r.deps.Passed()), err
		},
		Merge:   func(a, b record) record { return a.merge(b).forget(r.deps.Passed()) },
		Changed: r.index,
	})
	return r, err
}

// index finds the holders of all tokens.
func (r *Registry) index(users map[string]record) {
	tokens := map[[sha256.Size]byte]*holder{}
	for name, u := range users {
		for _, t := range u.tokens {
			tokens[t.Hash] = &holder{t, Caller{User: name, Token: idOf(t.Hash), grants: u.grants}}
		}
	}
	r.tokens.Store(&tokens)
}

// Identify returns the owner of a credential. With an error the caller has no rights, and is named as far as this is known. It takes
// no lock.
func (r *Registry) Identify(credential string) (Caller, error) {
	if signed, operator := strings.CutPrefix(credential, operatorPrefix); operator {
		// A command on this machine signs with the machine's clock, also if that clock is wrong.
		if err := checkOperator(r.keys, signed, r.deps.Now()); err != nil && checkOperator(r.keys, signed, r.deps.Machine()) != nil {
			return Caller{}, err
		}
		return Caller{Operator: true}, nil
	}
	hash := sha256.Sum256([]byte(credential))
	h := (*r.tokens.Load())[hash]
	switch {
	case h == nil:
		return Caller{Token: idOf(hash)}, ErrUnknown
	case h.Revoked:
		return Caller{User: h.caller.User, Token: h.caller.Token}, ErrRevoked
	case h.expired(r.deps.Now()):
		return Caller{User: h.caller.User, Token: h.caller.Token}, ErrExpired
	}
	return h.caller, nil
}

// IdentifyName returns the user whose name a verified client certificate has. With an error the caller has no rights.
func (r *Registry) IdentifyName(user string) (Caller, error) {
	u := r.All()[user]
	if u.made == 0 {
		return Caller{User: user}, fmt.Errorf("%w %q, whom the certificate names", ErrNoUser, user)
	}
	return Caller{User: user, grants: u.grants}, nil
}

// HasUsers reports whether there is any user.
func (r *Registry) HasUsers() bool {
	for _, u := range r.All() {
		if u.made != 0 {
			return true
		}
	}
	return false
}

// User is a user as lists show it.
type User struct {
	Name   string
	Grants []Grant // sorted by pattern; not to be changed
	Tokens []Token // the oldest first
}

// Token is what is known of a token.
type Token struct {
	ID            string
	Hash          [sha256.Size]byte
	Made, Expires time.Time // Expires is zero if the token does not expire
	Revoked       bool
}

// Users returns all users, sorted by name.
func (r *Registry) Users() (out []User) {
	all := r.All()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		u := all[name]
		if u.made == 0 {
			continue
		}
		shown := User{Name: name, Grants: u.grants}
		for _, t := range u.tokensByAge() {
			token := Token{ID: idOf(t.Hash), Hash: t.Hash, Made: t.Made.Time(), Revoked: t.Revoked}
			if t.Expires != 0 {
				token.Expires = time.UnixMilli(t.Expires).UTC()
			}
			shown.Tokens = append(shown.Tokens, token)
		}
		out = append(out, shown)
	}
	return out
}
