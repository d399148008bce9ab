package client

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strconv"
)

// Drop are the parameters of Bucket.Drop.
type Drop struct {
	KeepProperties bool
	Progress       func(deleted int64) // if not nil, called after each request
	// Incomplete is as in DeleteRange.
	Incomplete func(missing []string)
}

// Drop deletes all keys of the bucket, and then resets its properties. It returns how many keys it has deleted. Keys that
// are written meanwhile may stay. After an error, another call deletes the rest.
func (b *Bucket) Drop(ctx context.Context, opt Drop) (deleted int64, err error) {
	q := url.Values{"keep_properties": {strconv.FormatBool(opt.KeepProperties)}}
	return b.deleteAll(ctx, "/buckets/", q, opt.Progress, opt.Incomplete)
}

// DeleteRange are the parameters of Bucket.DeleteRange.
type DeleteRange struct {
	Prefix        string              // only keys that start so; required
	After, Before string              // only keys between these two; empty: no bound
	R, W          string              // as in Read and Write; empty: the bucket's
	Progress      func(deleted int64) // if not nil, called after each request
	// Incomplete is called once, before a return without an error, if keys that were written before the call may stay. missing has the
	// sorted names of the members at fault, and may be empty. Repeat the call when they are back. If Incomplete is nil, the call logs
	// a warning with log/slog.
	Incomplete func(missing []string)
}

// DeleteRange deletes the keys that List shows for the same range, one by one. A key that is written meanwhile may stay. After an
// error, another call deletes the rest. The result counts the deletes that nodes have reported, so it is too low if an answer was lost.
func (b *Bucket) DeleteRange(ctx context.Context, opt DeleteRange) (deleted int64, err error) {
	if opt.Prefix == "" {
		return 0, badParameter("prefix", "Prefix is empty, so nothing was deleted; Drop deletes all keys")
	}
	q := url.Values{"prefix": {opt.Prefix}}
	set(q, "after", opt.After)
	set(q, "before", opt.Before)
	set(q, "r", opt.R)
	set(q, "w", opt.W)
	return b.deleteAll(ctx, "/kv/", q, opt.Progress, opt.Incomplete)
}

// deleteAll repeats a DELETE of many keys until its answer names no next key.
func (b *Bucket) deleteAll(
	ctx context.Context, route string, q url.Values, progress func(int64), incomplete func([]string),
) (deleted int64, err error) {
	if incomplete == nil {
		incomplete = b.warnOfKeysLeft
	}
	var mayStay bool
	var missing []string
	for {
		var doc struct {
			Deleted      int64    `json:"deleted"`
			Next         string   `json:"next"`
			NextEncoding string   `json:"next_encoding"`
			Incomplete   bool     `json:"incomplete"`
			Missing      []string `json:"missing"`
		}
		a, err := b.c.do(ctx, &request{
			method: http.MethodDelete, path: route + url.PathEscape(b.name), query: q, repeat: true, work: 4 * nodeTimeout,
		})
		if err != nil {
			return deleted, err
		}
		if err := json.Unmarshal(a.body, &doc); err != nil {
			return deleted, fmt.Errorf("client: deleting keys of %s: %w", b.name, err)
		}
		if deleted += doc.Deleted; progress != nil {
			progress(deleted)
		}
		next, err := decode(doc.Next, doc.NextEncoding)
		if err != nil {
			return deleted, err
		}
		if doc.Incomplete {
			mayStay, missing = true, append(missing, doc.Missing...)
		}
		if len(next) == 0 {
			break
		}
		q.Set("after", string(next))
	}
	if mayStay {
		slices.Sort(missing)
		incomplete(slices.Compact(missing))
	}
	return deleted, nil
}

func (b *Bucket) warnOfKeysLeft(missing []string) {
	slog.Warn("dunlin: some keys may stay after a delete of many; repeat the call when all members are back",
		"bucket", b.name, "missing", missing)
}
