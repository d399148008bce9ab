package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"
)

// User is a user of a cluster. Read, Write and Admin list buckets, and
// beginnings of their names with a star: "cart-*". Write includes Read, and
// Admin both. "*" is all buckets, and the cluster itself.
type User struct {
	Name   string   `json:"name"`
	Read   []string `json:"read"`
	Write  []string `json:"write"`
	Admin  []string `json:"admin"`
	Tokens []Token  `json:"tokens"`
}

// Token is what a cluster tells about a token.
type Token struct {
	ID      string     `json:"id"`
	Created time.Time  `json:"created"`
	Expires *time.Time `json:"expires"` // nil: never
	Revoked bool       `json:"revoked"`
	SHA256  string     `json:"sha256,omitempty"` // of the token, in hex; only from UsersWithHashes
}

// Holders are the nodes on which a change of a user holds. Missing ones are
// down or have not confirmed it: they learn of it when they next meet another
// node.
type Holders struct {
	Nodes   []string `json:"nodes"`
	Missing []string `json:"missing"`
}

// Users returns all users, sorted by name.
func (c *Client) Users(ctx context.Context) ([]User, error) {
	var doc struct{ Users []User }
	return doc.Users, c.getInto(ctx, "/access/users", nil, &doc)
}

// CreateUser makes a user that does not exist yet. Tokens are ignored.
func (c *Client) CreateUser(ctx context.Context, u User) (Holders, error) {
	return c.putUser(ctx, u, url.Values{"create": {"true"}})
}

// SetUser gives a user these rights instead of those before, or makes it.
// Tokens are ignored.
func (c *Client) SetUser(ctx context.Context, u User) (Holders, error) {
	return c.putUser(ctx, u, nil)
}

func (c *Client) putUser(ctx context.Context, u User, q url.Values) (h Holders, err error) {
	body, err := json.Marshal(map[string][]string{"read": notNil(u.Read), "write": notNil(u.Write), "admin": notNil(u.Admin)})
	if err != nil {
		return h, err
	}
	return h, c.changeUser(ctx, &request{method: http.MethodPut, path: userPath(u.Name), query: q, body: body, repeat: q == nil}, &h)
}

// notNil keeps nil from becoming null.
func notNil(s []string) []string { return append([]string{}, s...) }

// DeleteUser deletes a user and revokes its tokens.
func (c *Client) DeleteUser(ctx context.Context, name string) (h Holders, err error) {
	return h, c.changeUser(ctx, &request{method: http.MethodDelete, path: userPath(name)}, &h)
}

// CreateToken makes a token for a user, good for life; 0: until it is revoked.
// No later call returns it.
func (c *Client) CreateToken(ctx context.Context, user string, life time.Duration) (token string, h Holders, err error) {
	var doc struct {
		Token string `json:"token"`
		Holders
	}
	q := url.Values{}
	if life != 0 {
		q.Set("expires", life.String())
	}
	err = c.changeUser(ctx, &request{method: http.MethodPost, path: userPath(user) + "/tokens", query: q}, &doc)
	return doc.Token, doc.Holders, err
}

// Revoke revokes the token with this id or, if the id is empty, all tokens of
// a user.
func (c *Client) Revoke(ctx context.Context, user, id string) (h Holders, err error) {
	path := userPath(user) + "/tokens"
	if id != "" {
		path += "/" + url.PathEscape(id)
	}
	return h, c.changeUser(ctx, &request{method: http.MethodDelete, path: path, repeat: true}, &h)
}

func userPath(name string) string { return "/access/users/" + url.PathEscape(name) }

func (c *Client) changeUser(ctx context.Context, r *request, out any) error {
	a, err := c.do(ctx, r)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(a.body, out); err != nil {
		return fmt.Errorf("client: %s: %w", r.path, err)
	}
	return nil
}
