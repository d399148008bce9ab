package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// ErrIncomplete says that a backup is written and can be restored, but has a Shortfall.
var ErrIncomplete = errors.New("the backup is partial")

// Shortfall is what a backup was to save, and could not read. A backup with a Shortfall is incomplete.
type Shortfall struct {
	Unread []string `json:"unread,omitempty"` // buckets of which some or all keys are missing
	Silent []string `json:"silent,omitempty"` // members that may hold buckets which the catalogue lacks
}

// IsZero reports whether nothing is missing.
func (s Shortfall) IsZero() bool { return len(s.Unread)+len(s.Silent) == 0 }

// String says what is missing.
func (s Shortfall) String() string {
	var reasons []string
	if len(s.Unread) == 1 {
		reasons = append(reasons, "bucket "+s.Unread[0]+" could not be read")
	} else if len(s.Unread) > 1 {
		reasons = append(reasons, "buckets "+strings.Join(s.Unread, ", ")+" could not be read")
	}
	if len(s.Silent) > 0 {
		reasons = append(reasons, strings.Join(s.Silent, ", ")+" did not answer, so unlisted buckets may be missing")
	}
	return strings.Join(reasons, "; ")
}

// Err returns nil if nothing is missing, and otherwise an error that wraps ErrIncomplete.
func (s Shortfall) Err() error {
	if s.IsZero() {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrIncomplete, s)
}

// within returns what is missing of some buckets of the catalogue. No buckets stand for the whole cluster.
func (s Shortfall) within(buckets []string) Shortfall {
	if len(buckets) == 0 {
		return s
	}
	return Shortfall{Unread: slices.DeleteFunc(slices.Clone(s.Unread), func(name string) bool { return !slices.Contains(buckets, name) })}
}

// exceeds reports whether s misses something that other does not miss.
func (s Shortfall) exceeds(other Shortfall) bool {
	return slices.ContainsFunc(s.Unread, func(name string) bool { return !slices.Contains(other.Unread, name) }) ||
		slices.ContainsFunc(s.Silent, func(name string) bool { return !slices.Contains(other.Silent, name) })
}

// leaveOut records that the rest of a bucket is missing. If that is so for every bucket, the backup stays unfinished.
func (s *saver) leaveOut(p page) error {
	err := fmt.Errorf("bucket %s: %w", p.bucket, p.err)
	if s.next.Shortfall.Unread = append(s.next.Shortfall.Unread, p.bucket); len(s.next.Shortfall.Unread) == len(s.info.Buckets) {
		return err
	}
	s.Warn(err.Error() + "; the backup goes on without it")
	return nil
}

// readNothing reports whether the backup has a Shortfall and no keys. Such a backup is discarded.
func (s *saver) readNothing() bool { return s.next.Total.Keys == 0 && !s.next.Shortfall.IsZero() }

// commitIncomplete commits a backup with a Shortfall, and returns that as an error. A file steps aside for a fuller one.
func commitIncomplete(ctx context.Context, store Store, info Info) error {
	result := info.Shortfall.Err()
	if f, ok := store.(*File); ok {
		path := f.name
		for i := 1; !supersedes(ctx, info, f.name); i++ {
			f.name = fmt.Sprintf("%s.incomplete-%d", path, i)
			result = fmt.Errorf("%w; %s is kept, and the new backup is %s", info.Shortfall.Err(), path, f.name)
		}
	}
	if err := store.Commit(ctx, info); err != nil {
		return err
	}
	return result
}

// supersedes reports whether an incomplete backup may take a path: no backup is there, or one of the same job that is no fuller.
func supersedes(ctx context.Context, info Info, path string) bool {
	if file, err := os.Stat(path); err != nil || file.Size() == 0 {
		return true // Commit refuses a path that it cannot examine
	}
	f, err := OpenFile(path)
	if err != nil {
		return false
	}
	defer f.Close()
	old, err := f.lastTrailer()
	return err == nil && old.Catalogue != nil && old.Catalogue.scope() == info.scope() &&
		!info.Shortfall.exceeds(old.Shortfall) && info.Keys >= old.Total.Keys
}

// reopen makes an incomplete backup in S3 unfinished, so that the same command completes it. That discards its later parts,
// so every bucket must have its quorum.
func (s *saver) reopen(ctx context.Context, store *S3) error {
	old, err := readHead(ctx, store, store.place)
	if err != nil {
		return err
	}
	if old.scope() != s.now.scope() || old.Region != s.region {
		return errFinished(store.place)
	}
	missing := s.now.Shortfall
	for _, b := range s.now.Buckets {
		if s.probe(ctx, b) != nil {
			missing.Unread = append(missing.Unread, b.Name)
		}
	}
	if !missing.IsZero() {
		return fmt.Errorf("the partial backup %s is kept, because %s; start all members, or name another path", store.place, missing)
	}
	return store.remove(ctx, []string{manifestName})
}
