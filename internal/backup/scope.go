package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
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
	return strings.Join(reasons, "; ")
}

// scope is equal for backups that save the same part of the same cluster. Names on a Shelf depend on it.
func (c Catalogue) scope() string {
	return fmt.Sprintf("%q %q %q %q %t", c.Cluster, c.Chosen, c.Prefix, c.Rights, c.Minority)
}

func (c Catalogue) hasAllBuckets() bool { return len(c.Chosen) == 0 && c.Rights != someBuckets }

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
	place   string
	hasKeys bool
}

// readHead reads a backup up to its first keys.
func readHead(ctx context.Context, src Source, place string) (*head, error) {
	enough := errors.New("enough")
	info, err := scan(ctx, src, false, func(part) error { return enough })
	if d, ok := errors.AsType[*DamageError](err); ok && d.Part > 1 {
		return &head{info.Catalogue, place, true}, nil // the later parts may be whole
	}
	if err != nil && !errors.Is(err, enough) {
		return nil, err
	}
	return &head{info.Catalogue, place, info.Keys > 0}, nil
}

// checkRights refuses a backup that is partial although the user did not say so.
func (s *saver) checkRights() error {
	if !s.Partial && (s.now.Rights == noUsers || s.now.Rights == someBuckets) {
		return fmt.Errorf("the backup would be partial (%s); use the token of an admin of all buckets, or give --bucket or --partial",
			s.now.Partial())
	}
	return nil
}

// checkReplaced refuses to replace the backup at path by one of another cluster, or by one that saves less.
// The caller holds the lock of the unfinished file, so no other job replaces the backup meanwhile.
func (s *saver) checkReplaced(ctx context.Context, path string) error {
	if info, err := os.Stat(path); s.Force || errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil
	}
	f, err := OpenFile(path)
	if err != nil {
		return err
	}
	defer f.Close()
	const advice = "name another file, or give --force to replace it"
	if s.earlier, err = readHead(ctx, f, path); err != nil {
		return fmt.Errorf("%s is kept, because it is not known what it holds: %v; %s", path, err, advice)
	}
	if s.earlier.Cluster != s.now.Cluster {
		return fmt.Errorf("%s is kept, because it is the backup of another cluster; check --url, %s", path, advice)
	}
	if lost := s.now.lacks(s.earlier.Catalogue); lost != "" {
		return fmt.Errorf("%s is kept, because the new backup would lack %s; %s", path, lost, advice)
	}
	return nil
}

var errEmpty = errors.New("give --force to make an empty backup")

// checkEmpty refuses a backup without keys that an option has selected, or that follows one with keys.
func (s *saver) checkEmpty() error {
	switch {
	case s.next.Total.Keys > 0 || s.Force:
		return nil
	case s.Prefix != "":
		return fmt.Errorf("no key starts with %q; check --prefix, or %w", s.Prefix, errEmpty)
	case s.now.Rights == someBuckets && len(s.now.Buckets) == 0:
		return fmt.Errorf("the token may read no bucket; use another token, or %w", errEmpty)
	case s.earlier != nil && s.earlier.hasKeys:
		return fmt.Errorf("no keys were found, although %s holds some; check --url, restore that backup, or %w", s.earlier.place, errEmpty)
	}
	return nil
}
