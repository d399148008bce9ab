package admin

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/ring"
)

// holdersJSON names the nodes that have stored a change.
type holdersJSON struct {
	Nodes []string `json:"nodes"`
	// Missing, in a 202, names the nodes that have not confirmed the change, and those that are down.
	Missing []string `json:"missing,omitempty"`
}

// ListUsers lists the users with their rights and the ids of their tokens.
func (a *API) ListUsers(w http.ResponseWriter, _ *http.Request, q web.Query) *web.Problem {
	hashes, p := q.Boolean("hashes", false)
	if p != nil {
		return p
	}
	doc := struct {
		Users []client.User `json:"users"`
	}{[]client.User{}}
	for _, u := range a.deps.Access.Users() {
		shown := client.User{Name: u.Name, Read: []string{}, Write: []string{}, Admin: []string{}, Tokens: []client.Token{}}
		for _, g := range u.Grants {
			list := map[access.Right]*[]string{access.Read: &shown.Read, access.Write: &shown.Write, access.Admin: &shown.Admin}[g.Right]
			*list = append(*list, g.Pattern)
		}
		for _, t := range u.Tokens {
			token := client.Token{ID: t.ID, Created: t.Made, Revoked: t.Revoked}
			if hashes {
				token.SHA256 = hex.EncodeToString(t.Hash[:])
			}
			if !t.Expires.IsZero() {
				token.Expires = &t.Expires
			}
			shown.Tokens = append(shown.Tokens, token)
		}
		doc.Users = append(doc.Users, shown)
	}
	return web.WriteJSON(w, http.StatusOK, doc)
}

// PutUser creates a user, or replaces its rights.
func (a *API) PutUser(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	create, p := q.Boolean("create", false)
	if p != nil {
		return p
	}
	body, p := a.readChange(w, r, access.Everything)
	if p != nil {
		return p
	}
	grants, tokens, p := parseUser(body, create)
	if p != nil {
		return p
	}
	return a.changeUser(w, r, q, func(ctx context.Context, user string) ([]ring.NodeID, error) {
		if create {
			return a.deps.Access.CreateUser(ctx, user, grants, tokens...)
		}
		return a.deps.Access.SetUser(ctx, user, grants)
	})
}

// parseUser reads an object such as {"read":["catalogue"],"write":["orders","cart-*"]}. A new user may have tokens, too.
func parseUser(body []byte, create bool) (grants []access.Grant, tokens []access.SavedToken, p *web.Problem) {
	rights := map[string]access.Right{"read": access.Read, "write": access.Write, "admin": access.Admin}
	p = web.ParseObject("the body", body, func(name string, value json.RawMessage) (p *web.Problem) {
		if name == "tokens" && create {
			tokens, p = parseSavedTokens(value)
			return p
		}
		right, known := rights[name]
		if !known {
			return web.BadParameter(web.Shorten(name), fmt.Sprintf("unknown right %q; there are read, write and admin", web.Shorten(name)))
		}
		var patterns []string
		if err := json.Unmarshal(value, &patterns); err != nil {
			return web.BadParameter(name, name+` is no list of buckets, such as ["orders","cart-*"]`)
		}
		for _, pattern := range patterns {
			grants = append(grants, access.Grant{Pattern: pattern, Right: right})
		}
		return nil
	})
	return grants, tokens, p
}

// DeleteUser deletes a user and revokes its tokens.
func (a *API) DeleteUser(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	return a.changeUser(w, r, q, a.deps.Access.Delete)
}

// maxLife is the longest lifetime of a token that expires.
const maxLife = 10 * 365 * 24 * time.Hour

// CreateToken makes a token. No other answer ever shows it.
func (a *API) CreateToken(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	life, p := q.Duration("expires", 0, time.Second, maxLife)
	if p != nil {
		return p
	}
	user, ctx, cancel, p := a.userOf(r, q)
	if p != nil {
		return p
	}
	defer cancel()
	token, missing, err := a.deps.Access.AddToken(ctx, user, life)
	if err != nil {
		return a.userFailure(err)
	}
	held := a.held(w, missing)
	return web.WriteJSON(w, held.status(http.StatusCreated), struct {
		Token string `json:"token"`
		ID    string `json:"id"`
		holdersJSON
	}{token, access.TokenID(token), held})
}

// Revoke revokes one token, or all tokens of a user where the path names none.
func (a *API) Revoke(w http.ResponseWriter, r *http.Request, q web.Query) *web.Problem {
	return a.changeUser(w, r, q, func(ctx context.Context, user string) ([]ring.NodeID, error) {
		return a.deps.Access.Revoke(ctx, user, r.PathValue("token"))
	})
}

// changeUser makes a change, and answers with the nodes that have stored it.
func (a *API) changeUser(w http.ResponseWriter, r *http.Request, q web.Query, change func(context.Context, string) ([]ring.NodeID, error)) *web.Problem {
	user, ctx, cancel, p := a.userOf(r, q)
	if p != nil {
		return p
	}
	defer cancel()
	missing, err := change(ctx, user)
	if err != nil {
		return a.userFailure(err)
	}
	held := a.held(w, missing)
	return web.WriteJSON(w, held.status(http.StatusOK), held)
}

// userOf reads the user of the path, and returns a context with the request's timeout. The caller calls cancel.
func (a *API) userOf(r *http.Request, q web.Query) (user string, ctx context.Context, cancel context.CancelFunc, p *web.Problem) {
	timeout, p := q.Timeout(a.deps.DefaultTimeout)
	if p != nil {
		return "", nil, nil, p
	}
	user, err := url.PathUnescape(r.PathValue("user"))
	if err != nil {
		return "", nil, nil, web.BadParameter("user", "the path cannot be read: "+err.Error())
	}
	ctx, cancel = a.deps.Timeouts.Working(r.Context(), timeout)
	return user, ctx, cancel, nil
}

// held sorts the members into those that have stored a change and those that have not.
func (a *API) held(w http.ResponseWriter, missing []ring.NodeID) holdersJSON {
	j := holdersJSON{Nodes: []string{}}
	for _, m := range a.deps.Epochs().Members() {
		if slices.Contains(missing, m.ID) {
			j.Missing = append(j.Missing, a.deps.NameOf(m.ID))
		} else {
			j.Nodes = append(j.Nodes, a.deps.NameOf(m.ID))
		}
	}
	if len(j.Missing) > 0 {
		w.Header().Set(web.HeaderMissing, strings.Join(j.Missing, ", "))
	}
	return j
}

// status is 202 while the change is missing somewhere.
func (j holdersJSON) status(complete int) int {
	if len(j.Missing) > 0 {
		return http.StatusAccepted
	}
	return complete
}

func (a *API) userFailure(err error) *web.Problem {
	switch {
	case errors.Is(err, access.ErrInvalid):
		return web.BadRequest(err.Error())
	case errors.Is(err, access.ErrNoUser), errors.Is(err, access.ErrNoToken):
		return web.NewProblem(http.StatusNotFound, "absent", err.Error())
	case errors.Is(err, access.ErrExists):
		return web.NewProblem(http.StatusConflict, "user-exists", err.Error()+"; choose another name, or change that user's rights")
	case errors.Is(err, access.ErrTooMany):
		return web.NewProblem(http.StatusConflict, "too-many-users", err.Error())
	}
	return a.bucketFailure(err)
}
