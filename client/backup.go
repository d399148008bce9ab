package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// BucketProperties returns the properties of each bucket that has properties or keys. If missing names members, buckets
// may be absent because those members did not answer.
func (c *Client) BucketProperties(ctx context.Context) (buckets map[string]Properties, missing []string, err error) {
	var doc struct {
		Buckets []Properties `json:"buckets"`
		Missing []string     `json:"missing"`
	}
	if err := c.getInto(ctx, "/buckets", nil, &doc); err != nil {
		return nil, nil, err
	}
	buckets = map[string]Properties{}
	for _, p := range doc.Buckets {
		buckets[fmt.Sprint(p["bucket"])] = p
	}
	return buckets, doc.Missing, nil
}

// ErrUserExists is matched by the error of RestoreUser for a name that is taken.
var ErrUserExists = errors.New("the user exists")

// UsersWithHashes is Users with Token.SHA256, which RestoreUser needs.
func (c *Client) UsersWithHashes(ctx context.Context) ([]User, error) {
	var doc struct{ Users []User }
	err := c.getInto(ctx, "/access/users", url.Values{"hashes": {"true"}}, &doc)
	return doc.Users, err
}

// RestoreUser is CreateUser, and also gives the user those of its tokens that have a hash and are not revoked.
func (c *Client) RestoreUser(ctx context.Context, u User) (h Holders, err error) {
	type token struct {
		SHA256  string     `json:"sha256"`
		Expires *time.Time `json:"expires"`
	}
	doc := map[string]any{"read": notNil(u.Read), "write": notNil(u.Write), "admin": notNil(u.Admin)}
	var tokens []token
	for _, t := range u.Tokens {
		if t.SHA256 != "" && !t.Revoked {
			tokens = append(tokens, token{t.SHA256, t.Expires})
			doc["tokens"] = tokens
		}
	}
	body, err := json.Marshal(doc)
	if err != nil {
		return h, err
	}
	err = c.changeUser(ctx, &request{method: http.MethodPut, path: userPath(u.Name), query: url.Values{"create": {"true"}}, body: body}, &h)
	if p, ok := errors.AsType[*Problem](err); ok && strings.HasSuffix(p.Type, ":user-exists") {
		err = fmt.Errorf("%w: %w", ErrUserExists, err)
	}
	return h, err
}

// ReportBackup records in the cluster that a complete backup, which began age ago, was made and verified. It needs the
// rights of an admin of all buckets. With a node that runs an older program, the error matches ErrNotFound.
func (c *Client) ReportBackup(ctx context.Context, age time.Duration) error {
	q := url.Values{"age": {max(age, 0).Round(time.Millisecond).String()}}
	_, err := c.do(ctx, &request{method: http.MethodPost, path: "/cluster/backup", query: q, repeat: true})
	return err
}
