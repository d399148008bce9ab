package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/bulk"
)

// Existing says what a restore does with the keys that a bucket has.
type Existing string

// The choices for existing keys.
const (
	Refuse  Existing = "refuse" // write nothing
	Keep    Existing = "keep"   // write only absent keys
	Replace Existing = "replace"
)

// RestoreOptions describe a restore.
type RestoreOptions struct {
	Buckets     []string // none: all
	Prefix      string
	Into        string // another name for the one bucket
	Existing    Existing
	Users       bool
	SkipDamaged bool
	VerifyAll   bool  // read all written keys back, instead of one in a hundred
	Rate        int64 // bytes of values a second; 0: no limit
	Observer

	// Failed receives each key that was refused, or that reads back with another value.
	Failed func(bucket, key string, err error)
}

// Restored is the result of a restore.
type Restored struct {
	Totals                // that were written
	Buckets, Users        int
	Kept, Expired, Failed int64 // keys
	Checked               int64 // keys that were read back
	Damages               []error
	Begun                 bool // writing has begun
}

// restorer is one run of Restore.
type restorer struct {
	RestoreOptions
	client   *client.Client
	into     map[string]string // the name in the cluster of each bucket that is restored
	strong   map[string]bool   // by the name in the cluster
	majority string            // r and w in the buckets that are not strong
	writer   *bulk.Writer
	pace     pacer
	done     Totals // given to the writer

	mu     sync.Mutex // guards result and sample
	result Restored
	sample []bulk.Record // of the present part, to be read back
}

// Restore checks the whole backup, and then writes its properties, keys and users to the cluster. With Keep, it continues
// an earlier restore.
func Restore(ctx context.Context, c *client.Client, src Source, opt RestoreOptions) (Restored, error) {
	r := &restorer{RestoreOptions: opt, client: c, strong: map[string]bool{}}
	var total int64
	info, err := scan(ctx, src, opt.SkipDamaged, func(p part) error {
		return r.records(p, func(bulk.Record) error {
			total++
			return nil
		})
	})
	if err != nil {
		return r.result, err
	}
	r.result.Damages = info.Damages
	if _, r.majority, err = majorityOf(ctx, c); err != nil {
		return r.result, err
	}
	if err := r.prepare(ctx, info.Catalogue); err != nil {
		return r.result, err
	}
	r.Begin(total)
	// The writes get no fixed IDs: a node would take a second restore of a key for a repetition of the first, and ignore it.
	options := bulk.WriterOptions{Existing: bulk.Keep, Empty: opt.Existing == Refuse, NoTTL: true, W: r.majority, Strong: r.strong}
	if opt.Existing == Replace {
		options.Existing = bulk.Replace
	}
	r.writer, r.pace = bulk.NewWriter(ctx, c, options), newPacer(opt.Rate)
	_, err = scan(ctx, src, opt.SkipDamaged, func(p part) error {
		if p.Backup != info.last.Backup {
			return errors.New("the backup was replaced during the restore")
		}
		return r.restorePart(ctx, p)
	})
	if closeErr := r.writer.Close(); err == nil {
		err = closeErr
	}
	if err == nil && opt.Users {
		err = r.restoreUsers(ctx, info.Users)
	}
	return r.result, err
}

// records yields the chosen records of a part.
func (r *restorer) records(p part, yield func(bulk.Record) error) error {
	if len(r.Buckets) > 0 && !slices.Contains(r.Buckets, p.Bucket) {
		return nil
	}
	for line := range bytes.Lines(p.lines) {
		record, err := parseObject(line)
		if err != nil {
			return fmt.Errorf("part %d has a line that is no object: %w", p.Part, err)
		}
		if strings.HasPrefix(record.Key, r.Prefix) {
			if err := yield(record); err != nil {
				return err
			}
		}
	}
	return nil
}

// choose returns the buckets to restore.
func (r *restorer) choose(cat Catalogue) (chosen []Bucket, err error) {
	r.into = map[string]string{}
	for _, b := range cat.Buckets {
		if len(r.Buckets) == 0 || slices.Contains(r.Buckets, b.Name) {
			chosen, r.into[b.Name] = append(chosen, b), b.Name
		}
	}
	for _, name := range r.Buckets {
		if r.into[name] == "" {
			return nil, fmt.Errorf("--bucket: the backup has no bucket %q; dunlin backup verify lists its buckets", name)
		}
	}
	if r.Into != "" {
		if len(chosen) != 1 {
			return nil, fmt.Errorf("--into names one bucket, and %d are to be restored; choose one with --bucket", len(chosen))
		}
		r.into[chosen[0].Name] = r.Into
	}
	return chosen, nil
}

// prepare checks all buckets, and then sets the properties of the empty ones.
func (r *restorer) prepare(ctx context.Context, cat Catalogue) error {
	chosen, err := r.choose(cat)
	if err != nil {
		return err
	}
	prefix := r.Prefix
	if strings.HasPrefix(string(cat.Prefix), prefix) {
		prefix = string(cat.Prefix)
	}
	inUse := map[string]bool{}
	for _, b := range chosen {
		name := r.into[b.Name]
		inUse[name], err = r.holdsKeys(ctx, name, "")
		inTheWay := inUse[name] && r.Existing == Refuse
		if inTheWay && prefix != "" {
			inTheWay, err = r.holdsKeys(ctx, name, prefix)
		}
		if err != nil {
			return fmt.Errorf("bucket %s: %w", name, err)
		}
		if inTheWay {
			return fmt.Errorf("bucket %s holds keys already; give --into NAME, or --existing keep or replace", name)
		}
	}
	r.result.Begun, r.result.Buckets = true, len(chosen)
	for _, b := range chosen {
		name := r.into[b.Name]
		have, err := r.client.Bucket(name).Properties(ctx)
		if err != nil {
			return fmt.Errorf("bucket %s: %w", name, err)
		}
		if lacking := differing(b.Properties, have); len(lacking) > 0 && inUse[name] {
			r.Note(fmt.Sprintf("bucket %s holds keys and keeps its properties; the backup has %s", name, Describe(lacking)))
		} else if err := r.restoreProperties(ctx, name, lacking); err != nil {
			return err
		}
		if have["consistency"] == "strong" || !inUse[name] && b.Properties["consistency"] == "strong" {
			r.strong[name] = true
			r.Note(fmt.Sprintf("bucket %s is strong: restored keys get new versions and fences", name))
		}
	}
	return nil
}

func (r *restorer) holdsKeys(ctx context.Context, bucket, prefix string) (bool, error) {
	b, opt := r.client.Bucket(bucket), client.List{Prefix: prefix, R: r.majority, Timeout: pageTimeout}
	if p, err := b.Properties(ctx); err == nil && p["consistency"] == "strong" { // else the listing reports what is wrong
		opt.R = ""
	}
	for _, err := range b.All(ctx, opt) {
		return err == nil, err
	}
	return false, nil
}

// restorePart writes the records of a part, and reads a sample of them back.
func (r *restorer) restorePart(ctx context.Context, p part) error {
	err := r.records(p, func(record bulk.Record) error {
		record.Bucket = r.into[record.Bucket]
		record.Done = func(res bulk.Result) error {
			r.count(record, res)
			return nil
		}
		r.done.Keys++
		r.done.Bytes += bulk.ValueBytes(record.Values)
		if err := r.writer.Write(ctx, record); err != nil {
			return err
		}
		r.Progress(r.done)
		return r.pace.wait(ctx, r.done.Bytes)
	})
	if err == nil {
		err = r.writer.Flush()
	}
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(16)
	for _, record := range r.sample {
		group.Go(func() error { return r.readBack(ctx, record) })
	}
	r.sample = nil
	return group.Wait()
}

func (r *restorer) count(record bulk.Record, res bulk.Result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch res.Outcome {
	case bulk.Stored:
		r.result.Keys++
		r.result.Bytes += res.Bytes
		// A bucket with other properties than the backup's may drop siblings without an error, so they are always read back.
		if r.VerifyAll || len(record.Values) > 1 || len(r.sample) == 0 || rand.N(100) == 0 {
			r.sample = append(r.sample, record)
		}
	case bulk.Unchanged:
		r.result.Kept++
	case bulk.Expired:
		r.result.Expired++
	case bulk.Refused:
		r.result.Failed++
		r.Failed(record.Bucket, record.Key, res.Err)
	}
}

// readBack checks that a key holds each value of the record that has not expired.
func (r *restorer) readBack(ctx context.Context, record bulk.Record) error {
	opt := client.Read{R: r.majority}
	if r.strong[record.Bucket] {
		opt.R = ""
	}
	o, err := r.client.Bucket(record.Bucket).Get(ctx, record.Key, opt)
	if errors.Is(err, client.ErrNotFound) {
		o, err = &client.Object{}, nil
	}
	if err != nil {
		return fmt.Errorf("reading %s/%q back: %w", record.Bucket, record.Key, err)
	}
	lacks := slices.ContainsFunc(record.Values, func(v bulk.Value) bool {
		live := v.Expires.IsZero() || time.Until(v.Expires) > time.Minute // clocks differ
		return live && !slices.ContainsFunc(o.Siblings, v.Equals)
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.result.Checked++; lacks {
		r.result.Failed++
		r.Failed(record.Bucket, record.Key, errors.New("it reads back otherwise; a client has written it, or the bucket keeps fewer values"))
	}
	return nil
}
