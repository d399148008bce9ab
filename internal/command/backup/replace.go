package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
)

// checkReplaced refuses to replace the backup at path by one of another cluster. If neither --bucket nor --prefix has made
// the old backup, it also refuses one that saves less.
// The caller holds the lock of the unfinished file, so no other job replaces the backup meanwhile.
func (s *saver) checkReplaced(ctx context.Context, path string) error {
	if info, err := os.Stat(path); s.Force || errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil
	}
	const advice = "name another file, or give --force to replace it"
	old, err := salvageHead(ctx, path)
	switch {
	case errors.Is(err, errNoWholePart):
		s.Note(path + " has no whole part, so the new backup replaces it")
		return nil
	case err != nil:
		return fmt.Errorf("%s is kept, because it is not known what it holds: %v; %s", path, err, advice)
	case !s.sameCluster(old):
		return fmt.Errorf("%s is kept, because it is the backup of another cluster; check --url, %s", path, advice)
	}
	s.earlier, s.replaces, s.guarded = old, true, !old.selects()
	if old.unchained {
		old.Minority = s.now.Minority // the same job has probably made it
	}
	old.Buckets = slices.DeleteFunc(old.Buckets, func(b Bucket) bool { return s.covers(ctx, b.Name) })
	if lost := s.now.lacks(old.Catalogue); lost != "" && s.guarded {
		return fmt.Errorf("%s is kept, because the new backup would lack %s; %s", path, lost, advice)
	} else if lost != "" {
		s.Note(fmt.Sprintf("the new backup replaces %s, and lacks %s", path, lost))
	}
	return nil
}

// salvageHead is readHead for a file. If the first part is damaged, the other parts supply the catalogue.
func salvageHead(ctx context.Context, path string) (*head, error) {
	f, err := OpenFile(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if h, err := readHead(ctx, f, path); !isDamage(err) {
		return h, err
	}
	info, err := scan(ctx, f, true, nil)
	if err == nil && info.Format == 0 {
		err = info.Damages[0] // no part repeats the catalogue
	}
	return info.head(path), err
}

// sameCluster reports whether a backup is of this cluster. An unchained one lacks the id that a token learns through a bucket.
func (s *saver) sameCluster(h *head) bool {
	return h.Cluster == s.now.Cluster || h.unchained && h.Cluster == s.Cluster
}

// covers reports whether a token for some buckets may read this one. If the new backup lacks that bucket, it was dropped.
func (s *saver) covers(ctx context.Context, bucket string) bool {
	if s.now.Rights != someBuckets {
		return false
	}
	_, err := s.client.Bucket(bucket).Properties(ctx)
	return err == nil
}
