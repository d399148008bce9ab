package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// Catalogue says what a backup holds.
type Catalogue struct {
	Format   int           `json:"dunlin_backup"`
	Cluster  string        `json:"cluster"`
	Region   string        `json:"region,omitempty"` // the region that was read, if the cluster has several and the backup did not hear all
	Begun    time.Time     `json:"begun"`
	Prefix   []byte        `json:"prefix,omitempty"`
	Chosen   []string      `json:"chosen,omitempty"` // the buckets that were asked for; none: all
	Rights   Rights        `json:"rights,omitempty"`
	Minority bool          `json:"minority,omitempty"` // a bucket was read from less than a majority of its replicas
	Buckets  []Bucket      `json:"buckets"`            // sorted by name
	Users    []client.User `json:"users,omitempty"`

	// Shortfall grows during the backup, so the trailers record it.
	Shortfall Shortfall `json:"-"`
}

// Bucket is a bucket with the properties that differ from the defaults of its cluster.
type Bucket struct {
	Name       string            `json:"name"`
	Properties client.Properties `json:"properties"`
}

// catalogue reads the buckets with their properties, and the users.
func (s *saver) catalogue(ctx context.Context) (Catalogue, error) {
	cat := Catalogue{Format: format, Cluster: s.Cluster, Region: s.region, Begun: time.Now().UTC(), Prefix: []byte(s.Prefix), Chosen: s.Buckets, Buckets: []Bucket{}}
	listed, missing, err := s.listBuckets(ctx)
	if err != nil {
		return cat, err
	}
	for _, name := range s.Buckets {
		if listed[name] == nil && len(missing) > 0 {
			return cat, fmt.Errorf("--bucket: %q was not found, and %s did not answer; check the name, or start all members",
				name, strings.Join(missing, ", "))
		} else if listed[name] == nil {
			return cat, fmt.Errorf("--bucket: there is no bucket %q that you may read; dunlin bucket ls lists them", name)
		}
	}
	defaults, err := s.client.Bucket(rand.Text()).Properties(ctx) // no such bucket exists
	if status(err) == http.StatusForbidden {
		if len(s.Buckets) == 0 {
			cat.Rights = someBuckets
		}
		defaults, err = client.Properties{"r": s.majority, "w": s.majority, "conflict": "siblings"}, nil
	}
	if err != nil {
		return cat, fmt.Errorf("reading the default properties: %w", err)
	}
	cat.Shortfall.Silent = missing // even one member can hide a bucket, if that has n=1 and no other property
	regions, err := s.regions(ctx)
	if err != nil {
		return cat, err
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		if len(s.Buckets) == 0 || slices.Contains(s.Buckets, name) {
			cat.Buckets = append(cat.Buckets, Bucket{name, differing(listed[name], defaults)})
			cat.Minority = cat.Minority || isMinority(s.R, listed[name], regions)
		}
	}
	switch {
	case cat.Rights == someBuckets && len(cat.Buckets) > 0: // such a token learns the cluster's id only through a bucket
		if id, err := s.client.Bucket(cat.Buckets[0].Name).ClusterID(ctx); err == nil {
			cat.Cluster = id
		}
	case cat.Rights == allRights && len(s.Buckets) == 0:
		cat.Users, cat.Rights, err = s.users(ctx)
	}
	return cat, err
}

// isMinority reports whether a read with r can miss a write that a majority of the bucket's replicas has. Each region has n.
func isMinority(r string, bucket client.Properties, regions int) bool {
	heard, err := strconv.Atoi(strings.Replace(strings.ToLower(r), "one", "1", 1))
	n, _ := strconv.Atoi(fmt.Sprint(bucket["n"]))
	return err == nil && heard <= n*regions/2 && bucket["consistency"] != "strong"
}

// listBuckets returns the properties of the buckets, and the members without which some keys lack a quorum.
// It waits for those members for up to Patience.
func (s *saver) listBuckets(ctx context.Context) (listed map[string]client.Properties, missing []string, err error) {
	for end, first := time.Now().Add(s.Patience), true; ; first = false {
		listed, missing, err = s.client.BucketProperties(ctx)
		// If all chosen buckets are listed, the others do not matter. The listing of a bucket's keys checks its own quorum.
		allFound := len(s.Buckets) > 0 && !slices.ContainsFunc(s.Buckets, func(name string) bool { return listed[name] == nil })
		switch {
		case err != nil:
			return nil, nil, fmt.Errorf("listing the buckets: %w", err)
		case len(missing) == 0 || allFound:
			return listed, nil, nil
		case !time.Now().Before(end):
			s.waited.Store(true)
			return listed, missing, nil
		case first:
			s.Note(fmt.Sprintf("%s did not answer; waiting for up to %s", strings.Join(missing, ", "), s.Patience))
		}
		if err := sleep(ctx, time.Second); err != nil {
			return nil, nil, err
		}
	}
}

// needsEveryReplica reports whether a majority of a bucket's replicas is all of them.
func needsEveryReplica(bucket client.Properties) bool {
	return bucket["n"] == 1.0 || bucket["n"] == 2.0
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

func (s *saver) users(ctx context.Context) ([]client.User, Rights, error) {
	users, err := s.client.UsersWithHashes(ctx)
	if status(err) == http.StatusBadRequest {
		if users, err = s.client.Users(ctx); len(users) > 0 {
			s.Note("users are saved without their tokens, because the node runs an older program")
		}
	}
	switch status(err) {
	case http.StatusForbidden:
		return nil, noUsers, nil
	case http.StatusUnauthorized, http.StatusNotFound:
		s.Note("users are not saved; if there are any, use the token of an admin")
		return nil, anonymous, nil
	}
	return users, allRights, err
}

// status returns the HTTP status of a refusal, and 0 for any other error.
func status(err error) int {
	if p, ok := errors.AsType[*client.Problem](err); ok {
		return p.Status
	}
	return 0
}
