package backup

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
)

const (
	pageTimeout = 30 * time.Second
	// Each page costs each node a look at every partition. So a page without values has the most keys that a node allows.
	valuesPage, keysPage = 4000, 10_000

	// The client repeats a request until its deadline, so a probe begins with a short one, and doubles it.
	firstProbe, longestProbe = 500 * time.Millisecond, 8 * time.Second
)

// page is a part of the listing of a bucket.
type page struct {
	bucket  string
	entries []client.Entry
	next    string // the key after which the next page begins; empty: the bucket ends
	err     error  // why the rest of the bucket cannot be read
}

// list yields the keys after the position from, page by page. It is safe for concurrent use.
func (s *saver) list(ctx context.Context, from trailer, values bool, yield func(page) error) error {
	for _, b := range s.info.Buckets {
		opt := s.listing(b)
		if opt.Values = values; !values {
			opt.Limit = keysPage
		}
		if b.Name < from.Bucket {
			continue
		} else if b.Name == from.Bucket {
			opt.After = string(from.After)
		}
		var err error
		if s.waited.Load() {
			err = noQuorum(s.probe(ctx, b))
		}
		for more := true; more; {
			p := page{bucket: b.Name, err: err}
			if err == nil {
				p.entries, p.next, p.err = s.readPage(ctx, b.Name, opt)
			}
			if p.err != nil {
				if !s.sparesOthers(ctx, p) {
					return fmt.Errorf("bucket %s: %w", b.Name, p.err)
				}
				s.waited.Store(true)
			}
			if err := yield(p); err != nil {
				return err
			}
			opt.After, more = p.next, p.next != ""
		}
	}
	return nil
}

func (s *saver) listing(b Bucket) client.List {
	opt := client.List{Prefix: s.Prefix, R: s.R, Limit: valuesPage, Timeout: pageTimeout}
	if b.Properties["consistency"] == "strong" {
		opt.R = "" // it has one way to be read
	}
	return opt
}

// readPage returns a page that enough replicas have shown. The client repeats only failures, so readPage repeats degraded pages.
func (s *saver) readPage(ctx context.Context, bucket string, opt client.List) (entries []client.Entry, next string, err error) {
	for end := time.Now().Add(s.Patience); ; {
		switch p, err := s.client.Bucket(bucket).List(ctx, opt); {
		case err != nil:
			return nil, "", err
		case !p.Degraded && !slices.ContainsFunc(p.Entries, func(e client.Entry) bool { return e.Degraded }):
			return p.Entries, p.Next, nil
		case s.waited.Load() || !time.Now().Before(end):
			return nil, "", errors.New("too few replicas answer")
		}
		if err := sleep(ctx, time.Second); err != nil {
			return nil, "", err
		}
	}
}

// probe lists one key of a bucket. It does not wait for a quorum that is lost.
func (s *saver) probe(ctx context.Context, b Bucket) error {
	opt := s.listing(b)
	opt.Limit = 1
	for wait := firstProbe; ; wait *= 2 {
		brief, cancel := context.WithTimeout(ctx, wait)
		_, err := s.client.Bucket(b.Name).List(brief, opt)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || noQuorum(err) != nil || wait >= longestProbe {
			return err
		}
	}
}

// noQuorum returns the answer in err which says that too few replicas are alive, or nil.
func noQuorum(err error) error {
	if p, ok := errors.AsType[*client.Problem](err); ok && strings.HasSuffix(p.Type, ":quorum-unavailable") {
		return p
	}
	return nil
}

// sparesOthers reports whether other buckets may be readable after a failed page: the request was right, and a node still answers.
func (s *saver) sparesOthers(ctx context.Context, failed page) bool {
	if code := status(failed.err); code > 0 && code < http.StatusInternalServerError {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, longestProbe)
	defer cancel()
	_, err := s.client.Bucket(failed.bucket).Properties(ctx)
	return err == nil
}
