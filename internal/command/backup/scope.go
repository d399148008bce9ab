package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Rights say what the maker of a backup could read. Files of release 0.3 do not record them.
type Rights string

const (
	allRights   Rights = ""
	anonymous   Rights = "anonymous"    // all buckets of an open cluster, which does not say whether it has users
	noUsers     Rights = "no-users"     // all buckets
	someBuckets Rights = "some-buckets" // and no users
)

// Partial says why a backup is not all of its cluster. It returns "" for a complete one.
func (c Catalogue) Partial() string {
	var reasons []string
	switch {
	case len(c.Chosen) > 0:
		reasons = append(reasons, "only --bucket "+strings.Join(c.Chosen, ","))
	case c.Rights == someBuckets:
		reasons = append(reasons, "only the buckets that the token may read, and no users")
	case c.Rights == noUsers:
		reasons = append(reasons, "no users, because the token is not that of an admin")
	}
	if len(c.Prefix) > 0 {
		reasons = append(reasons, fmt.Sprintf("only keys that start with %q", c.Prefix))
	}
	if c.Minority {
		reasons = append(reasons, "--r was below a majority, so writes may be missing")
	}
	if !c.Shortfall.IsZero() {
		reasons = append(reasons, c.Shortfall.String())
	}
	return strings.Join(reasons, "; ")
}

// scope is equal for backups that save the same part of the same cluster. Names on a Shelf depend on it.
func (c Catalogue) scope() string {
	return fmt.Sprintf("%q %q %q %q %t", c.Cluster, c.Chosen, c.Prefix, c.Rights, c.Minority)
}

func (c Catalogue) hasAllBuckets() bool { return len(c.Chosen) == 0 && c.Rights != someBuckets }

// selects reports whether --bucket or --prefix has chosen the keys.
func (c Catalogue) selects() bool { return len(c.Chosen) > 0 || len(c.Prefix) > 0 }

// lacks names something that old has saved and c does not save, or returns "".
func (c Catalogue) lacks(old Catalogue) string {
	for _, b := range old.Buckets {
		if !c.hasAllBuckets() && !slices.ContainsFunc(c.Buckets, func(own Bucket) bool { return own.Name == b.Name }) {
			return "bucket " + b.Name
		}
	}
	switch {
	case !bytes.HasPrefix(old.Prefix, c.Prefix):
		return fmt.Sprintf("keys that do not start with %q", c.Prefix)
	case len(old.Users) > 0 && (c.Rights != allRights || len(c.Chosen) > 0):
		return "users"
	case c.Minority && !old.Minority:
		return "the writes that --r may miss"
	}
	return ""
}

// head is what the beginning of a backup shows.
type head struct {
	Catalogue
	place     string
	hasKeys   bool
	unchained bool // as Info.unchained
}

// unchained reports whether the parts do not name their predecessors. Such a backup records neither Rights nor Minority.
func (info *Info) unchained() bool { return info.last.Part > 1 && info.last.Previous == "" }

func (info *Info) head(place string) *head {
	return &head{Catalogue: info.Catalogue, place: place, hasKeys: info.Keys > 0, unchained: info.unchained()}
}

// readHead reads a backup up to its first keys.
func readHead(ctx context.Context, src Source, place string) (*head, error) {
	enough := errors.New("enough")
	info, err := scan(ctx, src, false, func(part) error { return enough })
	if d, ok := errors.AsType[*DamageError](err); ok && d.Part > 1 {
		return &head{Catalogue: info.Catalogue, place: place, hasKeys: true}, nil // the later parts may be whole
	}
	if err != nil && !errors.Is(err, enough) {
		return nil, err
	}
	return info.head(place), nil
}

// warnOfRights reports a backup that is partial although the user did not say so.
func (s *saver) warnOfRights() {
	if !s.Partial && (s.now.Rights == noUsers || s.now.Rights == someBuckets) {
		s.Warn(fmt.Sprintf("the backup is partial (%s), so dunlin status and the alert do not count it; "+
			"use the token of an admin of all buckets, or give --partial to omit this note", s.now.Partial()))
	}
}

var errEmpty = errors.New("give --force to make an empty backup")

// checkEmpty refuses a backup without keys that would displace a guarded one with keys. It warns of other unexpected ones.
func (s *saver) checkEmpty() error {
	switch emptied := s.earlier != nil && s.earlier.hasKeys; {
	case s.readNothing():
		return fmt.Errorf("no key was saved: %s; start all members, or remove those that are lost", s.next.Shortfall)
	case s.next.Total.Keys > 0 || s.Force:
	case emptied && s.guarded:
		return fmt.Errorf("no keys were found, although %s holds some; check --url, restore that backup, or %w", s.earlier.place, errEmpty)
	case s.Prefix != "":
		s.Warn(fmt.Sprintf("no key starts with %q, so the backup is empty; check --prefix", s.Prefix))
	case s.now.Rights == someBuckets && len(s.now.Buckets) == 0:
		s.Warn("the token may read no bucket, so the backup is empty; check its rights")
	case emptied:
		s.Warn(fmt.Sprintf("no keys were found, although the earlier backup %s had some", s.earlier.place))
	}
	return nil
}
