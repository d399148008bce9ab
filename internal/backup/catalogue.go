package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/stuck"
)

// catalogue reads the buckets with their properties, and the users.
func (s *saver) catalogue(ctx context.Context) (Catalogue, error) {
	cat := Catalogue{Format: format, Cluster: s.Cluster, Region: s.region, Begun: time.Now().UTC(), Prefix: []byte(s.Prefix), Chosen: s.Buckets, Buckets: []Bucket{}}
	listed, missing, err := s.client.BucketProperties(ctx)
	// If all chosen buckets are listed, the others do not matter. The listing of a bucket's keys checks its own quorum.
	allFound := len(s.Buckets) > 0 && !slices.ContainsFunc(s.Buckets, func(name string) bool { return listed[name] == nil })
	switch {
	case err != nil:
		return cat, fmt.Errorf("listing the buckets: %w", err)
	case len(missing) > 0 && !allFound:
		return cat, fmt.Errorf("%s did not answer, so buckets or keys may be missing; start them, or remove them if they are lost; "+
			"--bucket still saves a bucket that has a quorum", strings.Join(missing, ", "))
	}
	for _, name := range s.Buckets {
		if listed[name] == nil {
			return cat, fmt.Errorf("--bucket: there is no bucket %q that you may read; dunlin bucket ls lists them", name)
		}
	}
	defaults, err := s.client.Bucket(rand.Text()).Properties(ctx) // no such bucket exists
	if status(err) == http.StatusForbidden {
		defaults, err = client.Properties{"r": s.majority, "w": s.majority, "conflict": "siblings"}, nil
	}
	if err != nil {
		return cat, fmt.Errorf("reading the default properties: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		if len(s.Buckets) == 0 || slices.Contains(s.Buckets, name) {
			cat.Buckets = append(cat.Buckets, Bucket{name, differing(listed[name], defaults)})
		}
	}
	if len(s.Buckets) == 0 {
		cat.Users, err = s.users(ctx)
	}
	return cat, err
}

// differing returns the properties of p that have another value in base.
func differing(p, base client.Properties) client.Properties {
	out := client.Properties{}
	for name, value := range p {
		if name != "bucket" && name != "n_of_reads" && fmt.Sprint(value) != fmt.Sprint(base[name]) {
			out[name] = value
		}
	}
	return out
}

func (s *saver) users(ctx context.Context) ([]client.User, error) {
	users, err := s.client.UsersWithHashes(ctx)
	if status(err) == http.StatusBadRequest {
		if users, err = s.client.Users(ctx); len(users) > 0 {
			s.Note("users are saved without their tokens, because the node runs an older program")
		}
	}
	switch status(err) {
	case http.StatusForbidden:
		s.Note("only the buckets that you may read are saved, and no users; for all, use the token of an admin")
		return nil, nil
	case http.StatusUnauthorized, http.StatusNotFound:
		s.Note("users are not saved; if there are any, use the token of an admin")
		return nil, nil
	}
	return users, err
}

// status returns the HTTP status of a refusal, and 0 for any other error.
func status(err error) int {
	if p, ok := errors.AsType[*client.Problem](err); ok {
		return p.Status
	}
	return 0
}

// restoreUsers makes the users that do not exist. It leaves the others alone, so that it revives none of their tokens.
func (r *restorer) restoreUsers(ctx context.Context, users []client.User) error {
	if len(users) == 0 {
		r.Note("the backup holds no users")
	}
	for _, u := range users {
		switch _, err := r.client.RestoreUser(ctx, u); {
		case err == nil:
			r.result.Users++
		case errors.Is(err, client.ErrUserExists):
			r.Note(fmt.Sprintf("user %s exists and is left as it is", u.Name))
		default:
			return fmt.Errorf("user %s: %w", u.Name, err)
		}
	}
	return nil
}

// restoreProperties gives an empty bucket its properties. Numbers of replicas that the cluster cannot have are left out.
func (r *restorer) restoreProperties(ctx context.Context, name string, want client.Properties) error {
	b := r.client.Bucket(name)
	for _, replicas := range []bool{true, false} {
		change := client.Properties{}
		for property, value := range want {
			if replicas == (property == "r" || property == "w" || property == "n") {
				change[property] = value
			}
		}
		err := SetProperties(ctx, r.client, b, change)
		if code := status(err); replicas && code >= 400 && code < 500 {
			r.Note(fmt.Sprintf("bucket %s is left without %s: %v", name, Describe(change), err))
		} else if err != nil {
			return fmt.Errorf("bucket %s: setting %s: %w", name, Describe(change), err)
		}
	}
	return nil
}

// SetProperties sets properties, and waits until all live nodes use them. A node that did not would store values of another kind.
func SetProperties(ctx context.Context, c *client.Client, b *client.Bucket, p client.Properties) error {
	if len(p) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	var waiting stuck.Detector
	for changing := false; ; {
		everywhere, err := b.SetProperties(ctx, p)
		if err == nil && (p["n"] != nil || p["consistency"] != nil) { // changes of the layout are made one at a time
			t, unknown := c.Transfers(ctx)
			changing = unknown == nil && t.Changing
			err = waiting.Change(ctx, c, t)
		}
		if err != nil || everywhere && !changing {
			return err
		}
		if err := sleep(ctx, 200*time.Millisecond); err != nil {
			return fmt.Errorf("not all nodes have confirmed it; dunlin status shows them: %w", err)
		}
	}
}

// Describe returns properties as name=value, sorted by name.
func Describe(p client.Properties) string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(p)) {
		words = append(words, fmt.Sprintf("%s=%v", name, p[name]))
	}
	return strings.Join(words, " ")
}
